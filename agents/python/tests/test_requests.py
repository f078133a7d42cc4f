"""Retries, and where the token may go."""

import contextlib
import io
import json
import os
import ssl
import subprocess
import sys
import time
from unittest import mock

from support import Case, problem, reply

from godwit import APIError, Client, Error, Unreachable, _cli, _run, _settings

JOB = {"id": "1a", "name": "train"}
TOKEN = {"secret": "godwit_new", "token": {"id": "7", "user": "ada", "role": "submit", "expiresUnixSeconds": 4e9}}


class RequestTests(Case):
    def test_a_retry_has_the_same_key_and_body(self) -> None:
        client = Client(self.script(b"", problem(503, "no leader"), reply(b"{}")[:-1], JOB, JOB), "secret")
        client.submit({"name": "train"}, attachments={"data": self.write({"a": "words"}) / "a"})
        client.submit({"name": "train"})
        keys = [request.headers["idempotency-key"] for request in self.requests]
        self.assertEqual(keys[:4], keys[:1] * 4)
        self.assertNotEqual(keys[4], keys[0])
        self.assertEqual(self.requests[0].body, self.requests[3].body)

    def test_retries_end(self) -> None:
        with self.assertRaises(Unreachable):
            Client(self.serve(lambda _: b""), "secret", retry_seconds=0.05).request("GET", "/status")

    def test_a_refusal_is_not_repeated_and_cannot_drive_the_terminal(self) -> None:
        with self.assertRaisesRegex(APIError, r"^no \\x1b\[2J$"):
            Client(self.script(problem(409, "no \x1b[2J")), "secret").request("GET", "/status")

    def test_a_refusal_in_the_middle_of_a_body_is_shown(self) -> None:
        with self.assertRaisesRegex(APIError, "too large"):
            Client(self.script(), "secret", retry_seconds=0).volume("home").put("a", bytes(1 << 25))

    def test_a_stream_gives_its_last_event_or_its_problem(self) -> None:
        streams = (
            b':\n\ndata: {"version": 2}\n\n:\n\nevent: end\ndata: {}\n\n',
            b'event: problem\ndata: {"detail": "full"}\n\n',
        )
        client = Client(self.script(*(reply(one, 200, "Content-Type: text/event-stream\r\n") for one in streams)), "a")
        self.assertEqual(client.request("POST", "/volumes/home/save", {"dataset": "a"}), {"version": 2})
        with self.assertRaisesRegex(APIError, "full"):
            client.request("POST", "/volumes/home/save", {"dataset": "a"})

    def test_a_file_keeps_its_name_in_a_folder_of_a_volume(self) -> None:
        volume = Client(self.script({}), "secret").volume("home")
        volume.put("inputs/", self.write({"a.csv": ""}) / "a.csv")
        self.assertEqual(self.requests[0].path, "/volumes/home/files/inputs/a.csv")
        with self.assertRaisesRegex(Error, "is a folder"):
            volume.put("inputs/", b"")

    def test_a_redirect_is_not_followed(self) -> None:
        elsewhere = self.script({})
        client = Client(self.script(reply(b"", 302, f"Location: {elsewhere}/\r\n")), "secret")
        with self.assertRaisesRegex(APIError, "redirect"):
            client.request("GET", "/status")
        self.assertEqual(len(self.requests), 1)

    def test_plain_http_is_only_for_the_loopback(self) -> None:
        for url in (
            "http://example.invalid",
            "http://127.0.0.1.invalid",
            "http://localhost@a.invalid",
            "ftp://a",
            "https://[a",
        ):
            with self.subTest(url), self.assertRaises(Error):
                Client(url, "secret")
        self.assertEqual(Client("a.invalid/godwit/api/v1/", "secret").url, "https://a.invalid/godwit")

    def test_plain_http_takes_no_proxy(self) -> None:
        os.environ["http_proxy"] = self.script({"by": "proxy"})
        self.assertEqual(Client(self.script({"by": "server"}), "secret").request("GET", "/status"), {"by": "server"})

    def test_a_damaged_token_is_not_quoted(self) -> None:
        with self.assertRaises(Error) as caught:
            Client("http://localhost", "sec\nret")
        self.assertNotIn("sec", str(caught.exception))

    def test_a_private_ca_must_be_named(self) -> None:
        command = (
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=web -keyout key -out ca"
        )
        subprocess.run(
            [*command.split(), "-addext", "subjectAltName=IP:127.0.0.1"],
            cwd=self.folder,
            capture_output=True,
            check=True,
        )
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.folder / "ca", self.folder / "key")
        url = self.serve(lambda _: JOB, tls)
        with self.assertRaisesRegex(Error, "--ca-file"):
            Client(url, "secret").request("GET", "/status")
        self.assertEqual(Client(url, "secret", ca_file=self.folder / "ca").request("GET", "/status"), JOB)


class CommandTests(Case):
    def test_options_of_run_become_keys(self) -> None:
        words = "run --project . --entrypoint sh --time-limit 2h --account lab --dataset a@3 --dataset b:/in -- x.sh"
        datasets = [{"name": "a@3", "to": "/data/a"}, {"name": "b", "to": "/in"}]
        self.assertEqual(
            _run.document(_cli.parse(words.split())),
            {"command": ["sh", "x.sh"], "datasets": datasets, "timeLimit": "2h", "account": "lab"},
        )

    def test_all_gpus_are_the_working_ones_of_one_node(self) -> None:
        nodes = [{"state": "alive", "gpus": [{}, {}, {"fault": "hot"}]}, {"state": "lost", "gpus": [{}] * 8}]
        client = Client(self.script({"nodes": nodes}, {}), "secret")
        self.assertEqual(_run.most_gpus(client), 2)
        with self.assertRaisesRegex(Error, "give a number"):
            _run.most_gpus(client)

    def test_remedies_of_run_name_its_options(self) -> None:
        text = _run.naming_flags("Raise `resources.memory`, `timeLimit` or `resources.disk` of the account.")
        self.assertEqual(text, "Raise `--memory`, `--time-limit` or `resources.disk` of the account.")

    def test_the_former_flag_of_fetch_works(self) -> None:
        self.assertTrue(_cli.parse(["job", "fetch", "a", "--replace"]).replace)


class LoginTests(Case):
    def godwit(self, *words: str, status: int = 0) -> str:
        said = io.StringIO()
        with contextlib.redirect_stdout(said), contextlib.redirect_stderr(said), mock.patch("sys.argv", ["", *words]):
            self.assertEqual(_cli.main(), status, said.getvalue())
        return said.getvalue()

    def test_a_second_join_has_the_same_secret_until_one_succeeds(self) -> None:
        url = self.script(problem(500, "lost"), TOKEN)
        self.godwit("join", "--url", url, "godwit1-a", status=1)
        self.assertNotIn("godwit_new", self.godwit("join", "--url", url, "godwit1-a"))
        self.assertEqual(self.requests[0].body, self.requests[1].body)
        self.assertNotIn(json.loads(self.requests[0].body)["retrySecret"], _settings.login_file().read_text())
        self.assertIn("--replace", self.godwit("join", "godwit1-b", status=1))

    def test_the_saved_token_is_private_and_goes_only_to_its_server(self) -> None:
        self.godwit("join", "--url", self.script(TOKEN, {}), "godwit1-a")
        Client().request("GET", "/status")
        self.assertEqual(self.requests[-1].headers["authorization"], "Bearer godwit_new")
        with self.assertRaisesRegex(Error, "not logged in"):
            Client(self.script({}))
        if sys.platform != "win32":
            self.assertEqual(_settings.login_file().stat().st_mode & 0o777, 0o600)
            _settings.login_file().chmod(0o644)
            with self.assertRaisesRegex(Error, "chmod 600"):
                Client()

    def test_a_token_warns_before_it_expires(self) -> None:
        _settings.save(
            _settings.Login("http://localhost", "a", user="ada", kind="invitation", expires=time.time() + 864_000)
        )
        Client()
        self.assertRegex(self.warnings[0], "10 days.*invite ada --existing")

    def test_logout_keeps_a_token_that_it_could_not_revoke(self) -> None:
        self.godwit("join", "--url", self.script(TOKEN, problem(500, "lost"), {}), "godwit1-a")
        self.assertIn("--force", self.godwit("logout", status=1))
        self.assertIn("still valid", self.godwit("logout", "--force", status=1))
        self.godwit("logout", "--force")
        self.assertEqual(_settings.load().token, "")
