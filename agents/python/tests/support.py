"""A scripted server, and a test case that has a folder and no login of the real user."""

import contextlib
import http.server
import json
import os
import ssl
import tempfile
import threading
import unittest
import urllib.parse
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock


@dataclass
class Request:
    verb: str
    path: str
    query: dict[str, list[str]]
    headers: dict[str, str]
    body: bytes


# A dictionary is sent as JSON, and bytes as they are; then the connection is closed.
Answer = dict[str, Any] | bytes


def reply(body: bytes, status: int = 200, headers: str = "") -> bytes:
    return f"HTTP/1.1 {status} -\r\n{headers}Content-Length: {len(body)}\r\n\r\n".encode() + body


def problem(status: int, detail: str) -> bytes:
    body = json.dumps({"status": status, "detail": detail}).encode()
    return reply(body, status, "Content-Type: application/problem+json\r\n")


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)
        self.folder = Path(self.stack.enter_context(tempfile.TemporaryDirectory())).resolve()
        config = str(self.folder / "config")
        variables = {"XDG_CONFIG_HOME": config, "LOCALAPPDATA": config, "PATH": os.environ["PATH"]}
        self.stack.enter_context(mock.patch.dict(os.environ, variables, clear=True))
        # Retries need not wait.
        self.stack.enter_context(mock.patch("random.uniform", return_value=0))
        self.warnings: list[str] = []
        logger = self.stack.enter_context(mock.patch("godwit._errors.logging")).getLogger()
        logger.warning = lambda _, text: self.warnings.append(text)
        self.requests: list[Request] = []

    def write(self, files: dict[str, str], below: str = "project") -> Path:
        for name, text in files.items():
            (path := self.folder / below / name).parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(text.encode())
        return self.folder / below

    def serve(self, answer: Callable[[Request], Answer], tls: ssl.SSLContext | None = None) -> str:
        """Returns the address."""
        requests = self.requests

        class Handler(http.server.BaseHTTPRequestHandler):
            def handle_any(self) -> None:
                path, _, query = self.path.removeprefix("/api/v1").partition("?")
                if int(self.headers.get("Content-Length", 0)) > 1 << 24:
                    self.wfile.write(problem(413, "too large"))
                    return
                body = self.rfile.read(size := int(self.headers.get("Content-Length", 0)))
                if len(body) < size:
                    return
                headers = {name.lower(): value for name, value in self.headers.items()}
                request = Request(self.command, urllib.parse.unquote(path), urllib.parse.parse_qs(query), headers, body)
                requests.append(request)
                result = answer(request)
                with contextlib.suppress(ConnectionError):
                    self.wfile.write(result if isinstance(result, bytes) else reply(json.dumps(result).encode()))

            do_GET = do_POST = do_PUT = do_DELETE = handle_any

        server = self.stack.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.005], daemon=True).start()
        self.stack.callback(server.shutdown)
        return f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"

    def script(self, *answers: Answer) -> str:
        """Serves these answers, one for each request."""
        left = list(answers)
        return self.serve(lambda _: left.pop(0) if left else problem(400, "one request too many"))
