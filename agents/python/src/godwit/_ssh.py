"""`godwit ssh`: ssh's ProxyCommand, over a WebSocket (RFC 6455)."""

import argparse
import base64
import contextlib
import http.client
import os
import select
import shlex
import socket
import ssl
import struct
import subprocess
import sys
import threading
import urllib.parse
import urllib.request
from collections.abc import Callable
from typing import TypeVar

from . import _settings
from ._console import say
from ._errors import Error, Unreachable
from ._http import BLOCK, TIMEOUT_SECONDS, Connection, segment

T = TypeVar("T")
TEXT, BINARY, CLOSE, PING, PONG = 1, 2, 8, 9, 10
NORMAL_CLOSE = struct.pack("!H", 1000)

CONFIG = """
# Godwit's jobs and workspaces. TLS identifies the cluster and you, so ssh needs no keys for them.
Host *.godwit
    ProxyCommand {}
    StrictHostKeyChecking no
    UserKnownHostsFile /dev/null
    ServerAliveInterval 0
    LogLevel ERROR
"""


def config(options: argparse.Namespace) -> None:
    # -P keeps Python from importing what lies in the folder in which ssh is started.
    words = [sys.executable, *(["-P"] if sys.version_info >= (3, 11) else []), "-m", "godwit", "ssh", "proxy"]
    if options.url:
        words += ["--url", options.url]
    if options.ca_file:
        words += ["--ca-file", os.path.abspath(options.ca_file)]
    if not "".join(words).isprintable():
        raise Error("ssh's configuration cannot hold a path with a line break; rename the file")
    # Windows starts the command without a shell.
    join, host = (subprocess.list2cmdline, "%h") if sys.platform == "win32" else (shlex.join, "'%h'")
    print(CONFIG.format(f"{join(words).replace('%', '%%')} -- {host}"), end="")


def proxy(options: argparse.Namespace) -> int:
    if sys.stdout.isatty():
        raise Error("this command is for ssh to run; `godwit ssh config` prints the settings")
    login = _settings.credentials(options.url, None, options.ca_file)
    server = UpgradingConnection(login.url, login.token, login.ca)
    stream = server.retrying(lambda: server.upgrade(f"/jobs/{segment(options.name)}/ssh"))
    threading.Thread(target=_forward_input, args=[stream], daemon=True).start()
    while True:
        opcode, payload = stream.receive()
        if opcode == CLOSE:
            return 0 if payload[:2] == NORMAL_CLOSE else 1
        if opcode == TEXT:
            say(payload.decode(errors="replace"))
        elif opcode == PING:
            stream.answer_ping(payload)
        elif opcode == BINARY:
            sys.stdout.buffer.write(payload)
            sys.stdout.buffer.flush()


def _forward_input(stream: "WebSocket") -> None:
    # The other thread reports a lost connection. A buffered read would hold a lock when Python exits.
    with contextlib.suppress(OSError, Error):
        while data := os.read(sys.stdin.fileno(), 1 << 16):
            stream.send(BINARY, data)
    with contextlib.suppress(Error):
        stream.send(CLOSE, NORMAL_CLOSE)


class WebSocket:
    """One thread receives, while another sends."""

    def __init__(self, connected: socket.socket) -> None:
        self._socket = connected
        connected.setblocking(False)
        # OpenSSL allows one call at a time on a connection.
        self._calling, self._sending = threading.Lock(), threading.RLock()

    def receive(self) -> tuple[int, bytes]:
        first, size = self._read(2)
        if size >= 126:
            size = int.from_bytes(self._read(2 if size == 126 else 8), "big")
        if size > BLOCK:
            raise Error(
                "the server sent a WebSocket frame that is too large; is that the address of Godwit's web page?"
            )
        return first & 0xF, self._read(size)

    def send(self, opcode: int, payload: bytes) -> None:
        size, mask = len(payload), os.urandom(4)
        if size < 126:
            head = struct.pack("!BB", 0x80 | opcode, 0x80 | size)
        elif size < 1 << 16:
            head = struct.pack("!BBH", 0x80 | opcode, 0x80 | 126, size)
        else:
            head = struct.pack("!BBQ", 0x80 | opcode, 0x80 | 127, size)
        masked = int.from_bytes(payload, "big") ^ int.from_bytes((mask * (size // 4 + 1))[:size], "big")
        rest = head + mask + masked.to_bytes(size, "big")
        with self._sending:
            while rest:
                rest = rest[self._call(self._socket.send, rest, is_write=True) :]

    def answer_ping(self, payload: bytes) -> None:
        """Does not wait for a blocked sender, which may itself wait until this thread has read more."""
        if self._sending.acquire(blocking=False):
            try:
                self.send(PONG, payload)
            finally:
                self._sending.release()

    def _read(self, size: int) -> bytes:
        data = b""
        while len(data) < size:
            if not (piece := self._call(self._socket.recv, size - len(data), is_write=False)):
                raise Unreachable("the connection to the web server was lost; connect again")
            data += piece
        return data

    def _call(self, function: Callable[..., T], argument: object, *, is_write: bool) -> T:
        while True:
            try:
                with self._calling:
                    return function(argument)
            except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
                sockets = ([], [self._socket]) if is_write else ([self._socket], [])
                # The server sends pings, so a long silence means that it is gone.
                if not any(select.select(*sockets, [], None if is_write else TIMEOUT_SECONDS)):
                    raise Unreachable("the web server does not answer any more; connect again") from None
            except OSError as error:
                raise Unreachable(f"the connection to the web server was lost: {error}") from error


class UpgradingConnection(Connection):
    """urllib cannot hand a connection over, so this uses http.client."""

    def upgrade(self, path: str) -> WebSocket:
        address = urllib.parse.urlsplit(self.url)
        headers = {
            "Authorization": f"Bearer {self._token}",
            "User-Agent": "godwit-python",
            "Connection": "Upgrade",
            "Upgrade": "websocket",
            "Sec-WebSocket-Version": "13",
            "Sec-WebSocket-Key": base64.b64encode(os.urandom(16)).decode(),
        }
        with self._network():
            connection = self._connect(address)
            connection.request("GET", f"{address.path}/api/v1{path}", headers=headers)
            response = http.client.HTTPResponse(connection.sock)
            # A buffer would take the first frames along with the headers.
            response.fp = connection.sock.makefile("rb", buffering=0)  # type: ignore[assignment]
            response.begin()
            if response.status != http.HTTPStatus.SWITCHING_PROTOCOLS:
                raise self._refusal(response)
        return WebSocket(connection.sock)

    def _connect(self, address: urllib.parse.SplitResult) -> http.client.HTTPConnection:
        if address.scheme == "http":
            return http.client.HTTPConnection(address.netloc, timeout=TIMEOUT_SECONDS)
        setting = None if urllib.request.proxy_bypass(address.netloc) else urllib.request.getproxies().get("https")
        if not setting:
            return http.client.HTTPSConnection(address.netloc, timeout=TIMEOUT_SECONDS, context=self._context)
        via = urllib.parse.urlsplit(setting if "://" in setting else f"http://{setting}")
        user, _, host = via.netloc.rpartition("@")
        password = {"Proxy-Authorization": f"Basic {base64.b64encode(urllib.parse.unquote_to_bytes(user)).decode()}"}
        connection = http.client.HTTPSConnection(host, timeout=TIMEOUT_SECONDS, context=self._context)
        connection.set_tunnel(address.netloc, headers=password if user else {})
        return connection
