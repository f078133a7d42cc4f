"""Following a log over many connections."""

import base64
import io
import json
import random
from unittest import mock

from support import Answer, Case, Request

from godwit import APIError, Client, LogLine
from godwit._console import print_log

HEAD = b"HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n"
END = b"event: end\ndata: {}\n\n"
MOVED = b'event: problem\ndata: {"status": 503, "detail": "the job has moved"}\n\n'
JOB = {"job": {"id": "1a", "name": "train", "state": "running"}}


def event(text: object, time: float, **more: object) -> bytes:
    line = {"text": base64.b64encode(str(text).encode()).decode(), "timeUnixSeconds": time, **more}
    return f"data: {json.dumps({'lines': [line]})}\n\n".encode()


class LogTests(Case):
    def followed(self, streams: list[bytes], tail: int = 0) -> list[str]:
        def answer(request: Request) -> Answer:
            return HEAD + streams.pop(0) if request.path.endswith("/logs") else JOB

        job = Client(self.serve(answer), "secret").job("train")
        return [line.text.strip() for line in job.logs(follow=True, tail=tail)]

    def test_each_line_comes_once_wherever_the_stream_breaks(self) -> None:
        for seed in range(10):
            chance = random.Random(seed)
            # Times repeat, and step back once, as after a migration to a node whose clock is late.
            times = [100 + index // 3 if index < 20 else 90.5 + index // 3 for index in range(40)]
            whole = b"".join(event(index, time, member=chance.randrange(2)) for index, time in enumerate(times))
            streams = [whole[: chance.randrange(len(whole))] for _ in range(6)]
            streams = [chance.choice([cut, cut[: cut.rfind(b"\n\n") + 1] + b"\n" + MOVED]) for cut in streams]
            streams = [stream for stream in streams if len(stream) > 100]
            with self.subTest(seed):
                self.assertEqual(self.followed([*streams, whole + END]), list(map(str, range(40))))
        self.assertEqual(self.warnings, [])

    def test_a_tail_goes_on_without_the_earlier_lines(self) -> None:
        lines = [event(index, time) for index, time in enumerate([1, 2, 2, 3, 4])]
        self.assertEqual(self.followed([lines[2], b"".join(lines[:4]), b"".join(lines) + END], tail=1), ["2", "3", "4"])
        self.assertEqual(self.warnings, [])

    def test_a_rotated_log_gets_a_warning(self) -> None:
        self.assertEqual(self.followed([event("a", 1), event("z", 9) + END]), ["a", "z"])
        self.assertIn("missing", self.warnings[0])

    def test_a_refusal_ends_it(self) -> None:
        with self.assertRaisesRegex(APIError, "moved"):
            self.followed([MOVED.replace(b"503", b"403")])

    def test_a_terminal_gets_text_and_a_pipe_every_byte(self) -> None:
        data = "é\x1b[2J\r".encode() + b"\xff\n"
        for is_terminal, expected in [(True, b"\xe9\\x1b[2J\r?\n"), (False, data)]:
            stream = io.TextIOWrapper(written := io.BytesIO(), "cp1252", "replace", newline="")
            with mock.patch("sys.stdout", stream), mock.patch.object(stream, "isatty", return_value=is_terminal):
                print_log([LogLine(data[:1], False, 0, None), LogLine(data[1:], False, 0, None)], raw=False)
            self.assertEqual(written.getvalue(), expected)
