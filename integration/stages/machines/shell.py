"""A shell that stays open on a machine. Under emulation a new ssh session costs many times what most commands do."""

import contextlib
import os
import select
import shlex
import subprocess
import time
from collections.abc import Callable

from expectations import expect


class Shell:
    def __init__(self, ssh: list[str]) -> None:
        self.process = subprocess.Popen(
            [*ssh, "exec bash"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0
        )

    def run(self, script: str, seconds: float, while_waiting: Callable[[], None]) -> tuple[int, str, str]:
        """Returns status, output and error output. After a failure the shell is of no further use."""
        line = (
            f"(set -e; eval {shlex.quote(script)}) </dev/null 2>/run/errors.$$; status=$?; "
            "read -rd '' errors </run/errors.$$; printf '\\0%d\\0%s\\0' $status \"$errors\"\n"
        )
        end, answer = time.monotonic() + seconds, b""
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(line.encode())
        while answer.count(b"\0") < 3:
            while not select.select([self.process.stdout], [], [], 1)[0]:
                while_waiting()
                expect(time.monotonic() < end, f"no end within {seconds:g} s")
            more = os.read(self.process.stdout.fileno(), 1 << 16)
            expect(more, "the connection has ended")
            answer += more
        output, status, errors, _ = answer.decode(errors="replace").split("\0")
        return int(status), output.strip(), errors.strip()

    def close(self) -> None:
        self.process.kill()
        self.process.wait(timeout=30)
