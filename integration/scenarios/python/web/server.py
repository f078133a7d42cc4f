"""godwit-web on a scenario's cluster, and a client of its API."""

import contextlib
import http.client
import json
import socket
import ssl
import subprocess
import time
import urllib.parse
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from cluster import Cluster
from expectations import Late, eventually, expect
from paths import REPOSITORY

PAGES = REPOSITORY / "agents/web"


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


@dataclass
class Reply:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def json(self) -> dict[str, Any]:
        return json.loads(self.body)


@dataclass
class Client:
    """`url` is the page's address, with a slash at its end."""

    url: str
    headers: dict[str, str] = field(default_factory=dict)
    trusted: Path | None = None

    def with_token(self, token: str) -> "Client":
        return Client(self.url, {"Authorization": f"Bearer {token}"}, self.trusted)

    def signed_in(self, link: str) -> "Client":
        """Does what the page does with a one-time link."""
        reply = self.request("POST", "session", {"token": link.split("#token=")[1]})
        expect(reply.status == 200, f"signing in failed: {reply.body!r}")
        cookie = reply.headers["Set-Cookie"].split(";")[0]
        return Client(self.url, {"Cookie": cookie, "Godwit-Session-Key": reply.json()["sessionKey"]}, self.trusted)

    def connect(self) -> http.client.HTTPConnection:
        address = urllib.parse.urlsplit(self.url).netloc
        if self.url.startswith("http:"):
            return http.client.HTTPConnection(address, timeout=60)
        return http.client.HTTPSConnection(address, timeout=60, context=ssl.create_default_context(cafile=self.trusted))

    @contextlib.contextmanager
    def open(self, verb: str, path: str, body: Any = None, **headers: str) -> Iterator[http.client.HTTPResponse]:
        """`path` starts below api/v1 unless it begins with a slash; a dictionary is sent as JSON."""
        target = path if path.startswith("/") else f"{urllib.parse.urlsplit(self.url).path}api/v1/{path}"
        extra = {name.replace("_", "-"): value for name, value in headers.items()}
        with contextlib.closing(self.connect()) as connection:
            connection.request(verb, target, json.dumps(body) if isinstance(body, dict) else body, self.headers | extra)
            with connection.getresponse() as response:
                yield response

    def request(self, verb: str, path: str, body: Any = None, **headers: str) -> Reply:
        with self.open(verb, path, body, **headers) as response:
            return Reply(response.status, response.headers, response.read())

    def ask(self, verb: str, path: str, body: Any = None, status: int = 200, **headers: str) -> dict[str, Any]:
        reply = self.request(verb, path, body, **headers)
        expect(reply.status == status, f"{verb} {path} gave {reply.status}, not {status}: {reply.body[:600]!r}")
        if status >= 400:
            expect(reply.headers["Content-Type"] == "application/problem+json", f"{verb} {path} gave no problem")
        return reply.json()


def events(response: http.client.HTTPResponse) -> Iterator[tuple[str, dict[str, Any]]]:
    """The names and data of server-sent events."""
    expect(response.status == 200, f"the stream has status {response.status}")
    name, end = "message", time.monotonic() + 45
    for line in response:
        # Comments keep the socket's own timeout from ever passing.
        if time.monotonic() > end:
            raise Late("the stream did not bring what was awaited")
        if line.startswith(b"event: "):
            name = line[7:].decode().strip()
        elif line.startswith(b"data: "):
            yield name, json.loads(line[6:])
            name = "message"


def create_token(cluster: Cluster, user: str = "ada", *options: str) -> dict[str, Any]:
    """The reply, with `secret` and `token`."""
    return json.loads(cluster.godwit("token", "create", *options, "--output", "json", user=user))


def make_certificate(path: Path) -> Path:
    """Writes a key and a self-signed certificate for 127.0.0.1 into one file."""
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=web", "-keyout", "-"]
    path.write_bytes(
        subprocess.check_output([*command, "-addext", "subjectAltName=IP:127.0.0.1"], stderr=subprocess.PIPE)
    )
    return path


@contextlib.contextmanager
def running(command: list[Any], **options: Any) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen([str(word) for word in command], text=True, **options) as process:
        try:
            yield process
        finally:
            process.terminate()


def await_port(port: int) -> None:
    def is_open() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    eventually(f"a listener on port {port}", is_open, pause=0.02)


@contextlib.contextmanager
def private_server(cluster: Cluster, user: str = "ada", *options: object) -> Iterator[Iterator[str]]:
    """Runs `godwit web`, and gives the one-time links that it prints."""
    command = [cluster.programs / "godwit", "web", "--no-open", "--port", 0, "--pages", PAGES, *options]
    with running(command, env=cluster.environment(user), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        yield (line.strip() for line in process.stdout or [])


@contextlib.contextmanager
def shared_server(
    cluster: Cluster, *options: object, port: int = 0, url: str = "", agents: str = ""
) -> Iterator[Client]:
    """Runs godwit-web for everybody, and gives a client without a credential."""
    port, agents = port or free_port(), agents or cluster.environment()["GODWIT_AGENT"]
    url = url or f"http://127.0.0.1:{port}/"
    command = [cluster.programs / "godwit-web", "--url", url, "--listen", f"127.0.0.1:{port}", "--pages", PAGES]
    command += ["--ca", cluster.folder / "ca/ca.crt", "--agent", agents, *options]
    uploads = cluster.folder / "uploads"
    uploads.mkdir(exist_ok=True)
    variables = {"TMPDIR": str(uploads), "PATH": "/usr/bin:/bin", "OF_THE_SERVER": "server-only"}
    variables["STATE_DIRECTORY"] = str(cluster.folder / "web-state")
    with (cluster.folder / "web.log").open("a") as log, running(command, env=variables, stderr=log):
        await_port(port)
        yield Client(url)
