"""The command's output."""

import codecs
import os
import sys
import time
from collections.abc import Iterable

from ._errors import printable
from ._jobs import LogLine


def say(text: object) -> None:
    print(f"godwit: {printable(text)}", file=sys.stderr, flush=True)


def discard_output() -> None:
    """For a closed pipe, which Python would otherwise report again when it flushes at its exit."""
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def print_log(lines: Iterable[LogLine], *, raw: bool, all_to_stderr: bool = False) -> None:
    """A pipe gets every byte. A terminal gets text in its own encoding, without the control characters but CR."""
    decoders = {is_stderr: codecs.getincrementaldecoder("utf-8")("replace") for is_stderr in (False, True)}
    for line in lines:
        stream = sys.stderr if line.is_stderr or all_to_stderr else sys.stdout
        data = line.data if line.member is None else b"[%d] %s\n" % (line.member, line.data.removesuffix(b"\n"))
        if stream.isatty() and not raw:
            stream.write("\r".join(map(printable, decoders[line.is_stderr].decode(data).split("\r"))))
        else:
            stream.buffer.write(data)
        stream.flush()


def print_table(rows: list[list[str]]) -> None:
    cells = [[" ".join(printable(cell).split()) for cell in row] for row in rows]
    widths = [max(map(len, column)) for column in zip(*cells, strict=True)]
    for row in cells:
        print("  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip())


def local_time(seconds: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M", time.localtime(seconds)) if seconds else "-"


def show_progress(done: int, total: int) -> None:
    if total >= 1 << 20 and sys.stderr.isatty():
        end = "\n" if done >= total else ""
        print(f"\rgodwit: {done >> 20} of {total >> 20} MiB", end=end, file=sys.stderr, flush=True)
