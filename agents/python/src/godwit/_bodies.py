"""Bodies of requests that hold local files."""

import os
import secrets
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from ._errors import Error
from ._http import BLOCK, Body

StrPath = str | os.PathLike[str]


class FileChanged(Error):
    """A file was changed while it was being sent."""


@dataclass
class Range:
    """A part of a file."""

    path: Path
    start: int
    size: int

    def chunks(self) -> Iterator[bytes]:
        # An OSError would be taken for a lost connection.
        try:
            with self.path.open("rb") as file:
                file.seek(self.start)
                left = self.size
                while left:
                    if not (chunk := file.read(min(left, BLOCK))):
                        raise FileChanged(f"{self.path} changed while it was sent; try again")
                    left -= len(chunk)
                    yield chunk
        except OSError as error:
            raise FileChanged(f"cannot read {self.path}: {error.strerror}") from error


def part(content: bytes | StrPath) -> bytes | Range:
    if isinstance(content, bytes):
        return content
    path = Path(content)
    if not path.is_file():
        raise Error(f"{path} is not a file")
    return Range(path, 0, path.stat().st_size)


def joined(parts: list[bytes | Range], media_type: str = "application/octet-stream") -> Body:
    def chunks() -> Iterator[bytes]:
        pending = bytearray()
        for item in parts:
            for chunk in item.chunks() if isinstance(item, Range) else [item]:
                pending += chunk
                if len(pending) >= BLOCK:
                    # The socket's timeout is for a whole chunk, so a slow link needs small ones.
                    yield from (bytes(pending[at : at + 65536]) for at in range(0, len(pending), 65536))
                    pending.clear()
        yield bytes(pending)

    return Body(sum(item.size if isinstance(item, Range) else len(item) for item in parts), chunks, media_type)


def form(files: list[tuple[str, str, bytes | StrPath]]) -> Body:
    """A form of fields, file names and contents."""
    boundary = secrets.token_hex(16)
    parts: list[bytes | Range] = []
    for field, name, content in files:
        if not name.isprintable() or '"' in name or "\\" in name:
            raise Error(f"the name {name!r} cannot be sent in a form; use one without quotes and backslashes")
        head = f'--{boundary}\r\nContent-Disposition: form-data; name="{field}"; filename="{name}"\r\n\r\n'
        parts += [head.encode(), part(content), b"\r\n"]
    return joined([*parts, f"--{boundary}--\r\n".encode()], f"multipart/form-data; boundary={boundary}")
