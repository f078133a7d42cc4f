"""Clients of `workloads/web.c`: single requests, a steady load, and a WebSocket. None of them ever retries."""

import collections
import http.client
import json
import queue
import select
import socket
import ssl
import threading
import time
from dataclasses import dataclass, field
from typing import Any, Self

from expectations import Failure, eventually, expect

TIMEOUT_SECONDS = 40


@dataclass
class Answer:
    """`status` is 0 if there was no answer; `body` then has the error."""

    sent: float
    seconds: float
    status: int
    body: dict[str, Any] = field(default_factory=dict)


@dataclass(frozen=True)
class Endpoint:
    address: str
    port: int
    host: str
    # The CA's certificate, for HTTPS.
    trust: str | None = None

    def ask(self, path: str = "/", method: str = "GET", over: http.client.HTTPConnection | None = None) -> Answer:
        connection = over or self.connection()
        sent = time.monotonic()
        try:
            if self.trust and not connection.sock:
                connection.connect()
                context = ssl.create_default_context(cafile=self.trust)
                connection.sock = context.wrap_socket(connection.sock, server_hostname=self.host)
            connection.request(method, path, headers={"Host": self.host})
            response = connection.getresponse()
            status, text = response.status, response.read()
            body = json.loads(text) if text.startswith(b"{") else {"error": f"status {status}"}
        except (OSError, http.client.HTTPException) as error:
            status, body = 0, {"error": repr(error)}
        if not over or status == 0:
            connection.close()
        return Answer(sent, time.monotonic() - sent, status, body)

    def get(self, path: str = "/") -> dict[str, Any]:
        answer = self.ask(path)
        expect(answer.status == 200, f"{self.host}:{self.port}{path}: {answer}")
        return answer.body

    def connection(self) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(self.address, self.port, timeout=TIMEOUT_SECONDS)


class Load:
    """Sends `rate` requests a second over kept-alive connections, however slowly they are answered."""

    def __init__(self, endpoint: Endpoint, path: str = "/", method: str = "GET", rate: float = 50) -> None:
        self.endpoint, self.path, self.method, self.rate = endpoint, path, method, rate
        self.answers: list[Answer] = []
        self._idle: queue.LifoQueue[http.client.HTTPConnection] = queue.LifoQueue()
        self.expired = 0
        self._ended = threading.Event()
        self._pacer = threading.Thread(target=self._pace)

    def __enter__(self) -> Self:
        self._pacer.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        self._pacer.join()

    def _pace(self) -> None:
        requests: list[threading.Thread] = []
        due = time.monotonic()
        while not self._ended.wait(max(0, due - time.monotonic())):
            due += 1 / self.rate
            requests = [request for request in requests if request.is_alive()]
            requests.append(threading.Thread(target=self._send))
            requests[-1].start()
        for request in requests:
            request.join()
        while not self._idle.empty():
            self._idle.get().close()

    def _send(self) -> None:
        try:
            connection = self._idle.get_nowait()
        except queue.Empty:
            connection = self.endpoint.connection()
        # As browsers do, send nothing on an idle connection that the proxy has already closed.
        if connection.sock and select.select([connection.sock], [], [], 0)[0]:
            self.expired += 1
            connection.close()
        answer = self.endpoint.ask(self.path, self.method, connection)
        self.answers.append(answer)
        self._idle.put(connection)

    def since(self, moment: float) -> list[Answer]:
        return [answer for answer in self.answers[:] if answer.sent >= moment]

    def next(self, count: int) -> list[Answer]:
        """Waits for the answers to so many requests that are sent from now on."""
        now = time.monotonic()
        eventually(f"{count} answers", lambda: len(self.since(now)) >= count, pause=0.05)
        return self.since(now)

    @property
    def lost(self) -> list[Answer]:
        return [answer for answer in self.answers if answer.status != 200]

    def __str__(self) -> str:
        longest = max((answer.seconds for answer in self.answers), default=0)
        causes = collections.Counter(answer.body.get("error", answer.status) for answer in self.lost)
        why = f" {dict(causes)}" if causes else ""
        return f"{len(self.lost)} of {len(self.answers)} {self.method}s lost{why}, the slowest took {longest:.2f} s"

    def expect_no_loss(self) -> None:
        expect(self.answers and not self.lost, str(self))


def values(answers: list[Answer], key: str) -> set[str]:
    return {answer.body[key] for answer in answers if answer.status == 200}


class WebSocket:
    """One connection that stays open. Proxies do not look into it, so it carries lines instead of frames."""

    def __init__(self, endpoint: Endpoint) -> None:
        self._socket = socket.create_connection((endpoint.address, endpoint.port), TIMEOUT_SECONDS)
        self._lines = self._socket.makefile()
        self._socket.sendall(
            f"GET / HTTP/1.1\r\nHost: {endpoint.host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
            "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n".encode()
        )
        status = self._lines.readline()
        expect(" 101 " in status, f"the WebSocket handshake was answered with {status!r}")
        while self._lines.readline().strip():
            pass

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._lines.close()
        self._socket.close()

    def get(self) -> dict[str, Any]:
        try:
            self._socket.sendall(b"?\n")
            return json.loads(self._lines.readline())
        except (OSError, ValueError) as error:
            raise Failure(f"the WebSocket was cut: {error!r}") from error
