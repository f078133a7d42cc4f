"""A PostgreSQL client for trusted connections, and a thread that inserts numbered rows with it."""

import contextlib
import itertools
import socket
import struct
import threading
import time
from collections.abc import Iterator
from typing import Self

from expectations import Failure, eventually, expect

PORT = 5432
PROTOCOL = 3 << 16


class Connection:
    def __init__(self, stream: socket.socket) -> None:
        self._stream = stream
        login = b"user\0postgres\0\0"
        self._exchange(struct.pack("!II", 8 + len(login), PROTOCOL) + login)

    def query(self, text: str) -> list[str]:
        """The values of a query with one column. It returns only after the server has committed."""
        return self._exchange(b"Q" + struct.pack("!I", 5 + len(text)) + text.encode() + b"\0")

    def _exchange(self, request: bytes) -> list[str]:
        self._stream.sendall(request)
        values: list[str] = []
        while True:
            kind, length = struct.unpack("!cI", self._read(5))
            body = self._read(length - 4)
            expect(kind != b"E", f"PostgreSQL says {body!r}")
            if kind == b"D":
                values.append(body[6:].decode())
            elif kind == b"Z":
                return values

    def _read(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            part = self._stream.recv(count - len(data))
            expect(part, "the connection was closed")
            data += part
        return data


@contextlib.contextmanager
def connect(address: str) -> Iterator[Connection]:
    try:
        with socket.create_connection((address, PORT), timeout=8) as stream:
            yield Connection(stream)
    except OSError as error:
        raise Failure(f"PostgreSQL does not answer: {error}") from error


def query(address: str, text: str) -> list[str]:
    """Repeats a query until it succeeds."""

    def attempt() -> tuple[list[str]]:
        with connect(address) as connection:
            return (connection.query(text),)

    return eventually(f"`{text}`", attempt, 120)[0]


class Writers:
    """One client keeps its connection, as a pool does. Another reconnects, and so reaches a new instance at once."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.acknowledged: list[int] = []
        self.is_paused = False
        self._numbers = itertools.count()
        self._has_ended = False
        self._threads = [threading.Thread(target=self._write, args=(rows,)) for rows in (10**9, 5)]

    def __enter__(self) -> Self:
        query(self.address, "create table if not exists numbers (n int primary key)")
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._has_ended = True
        for thread in self._threads:
            thread.join()

    def _write(self, rows: int) -> None:
        while not self._has_ended:
            time.sleep(0.1)
            if self.is_paused:
                continue
            with contextlib.suppress(Failure), connect(self.address) as connection:
                for number in itertools.islice(self._numbers, rows):
                    connection.query(f"insert into numbers values ({number})")
                    self.acknowledged.append(number)
                    time.sleep(0.1)
                    if self.is_paused or self._has_ended:
                        break

    def expect_no_loss(self) -> None:
        """Waits for further rows, and then looks for all that were ever acknowledged."""
        count = len(self.acknowledged)
        eventually("further writes", lambda: len(self.acknowledged) >= count + 5, 120)
        wanted = set(self.acknowledged[:])
        (stored,) = query(self.address, "select coalesce(string_agg(n::text, ' '), '') from numbers")
        lost = sorted(wanted - set(map(int, stored.split())))
        expect(not lost, f"{len(lost)} of {len(wanted)} acknowledged rows are lost: {lost[:20]}")
