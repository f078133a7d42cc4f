"""Changes the current folder in one of many ways, which a rollback must undo exactly.

`file_operations.py KIND` prints "ready", waits for SIGUSR1, makes its change, prints "changed" and waits again.
`file_operations.py prepare` makes the files that the program finds, and `list` prints the kinds.
"""

import contextlib
import ctypes
import mmap
import os
import random
import shutil
import signal
import sqlite3
import struct
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

LIBC = ctypes.CDLL(None)
OPENAT2, AT_FDCWD, AT_SYMLINK_FOLLOW = 437, -100, 0x400
LARGE = 20 << 20
Steps = Iterator[None]


def write(path: str | bytes, text: str, mode: str = "w") -> None:
    with open(path, mode) as file:
        file.write(text)


def prepare() -> None:
    os.makedirs("old/deep/er")
    for name, text in {"a": "a\n" * 9, "b": "b\n", "big": "0" * (1 << 20), "deep/er/c": "c\n"}.items():
        write(f"old/{name}", text)


def increment(path: str) -> None:
    with open(path, "a+") as file:
        file.seek(0)
        text = file.read()
        file.truncate(0)
        file.write(str(int(text[0]) + 1) + text[1:])


def replace_appending(path: str) -> None:
    with open(path, "a") as file:
        file.truncate(0)
        file.write("z" * 2000)


def mapped() -> Steps:
    with open("mine", "r+b") as file:
        memory = mmap.mmap(file.fileno(), 0)
    yield
    memory[:3] = b"abc"
    yield


def database(journal: str) -> Steps:
    connection = sqlite3.connect("db", isolation_level=None)
    connection.executescript(f"pragma journal_mode={journal}; create table t(x); insert into t values(1)")
    yield
    connection.execute("update t set x=x+1")
    yield


def cut_open_file(size: int, text: str, padding: int = 0) -> Steps:
    with open("mine", "a") as file:
        file.write("x" * padding)
        file.flush()
        yield
        file.truncate(size)
        file.write(text)
        file.flush()
        yield


def counter(size: int, inputs: int) -> Steps:
    write("state", "0" + "x" * size)
    os.mkdir("in")
    for number in range(inputs):
        write(f"in/{number}", "i")
    yield
    for number in range(inputs):
        Path(f"in/{number}").read_text()
    increment("state")
    yield


def rotate() -> Steps:
    with open("log", "a", buffering=1) as file:
        file.write("a\n")
        yield
    os.rename("log", "log.1")
    write("log", "b\n", "a")
    yield


def keep_time() -> None:
    status = os.stat("old/a")
    write("old/a", "X", "r+")
    os.utime("old/a", ns=(status.st_atime_ns, status.st_mtime_ns))


def link_unnamed_file() -> None:
    file = os.open(".", os.O_TMPFILE | os.O_WRONLY)
    os.write(file, b"t")
    LIBC.linkat(AT_FDCWD, b"/proc/self/fd/%d" % file, AT_FDCWD, b"linked", AT_SYMLINK_FOLLOW)


def open_with_openat2() -> None:
    how = struct.pack("QQQ", os.O_WRONLY | os.O_TRUNC, 0, 0)
    os.write(LIBC.syscall(OPENAT2, AT_FDCWD, b"old/a", how, ctypes.c_size_t(len(how))), b"new")


def in_brief_children() -> None:
    for number in range(20):
        if os.fork() == 0:
            os.mkdir(f"child{number}")
            os._exit(0)
        os.wait()


def burst() -> None:
    """Changes a few names faster than their events are read, so that the kernel merges them. Many attempts fail."""
    choose = random.Random(os.environ.get("SEED", "1")).choice
    names = ["a", "b", "old", "deep", "mydir"]
    actions = [
        *[os.rename] * 4,
        lambda path, _: os.mkdir(path),
        lambda path, _: os.rmdir(path),
        lambda path, _: os.remove(path),
        lambda path, _: os.symlink("/nowhere/x", path),
        lambda path, _: os.chmod(path, choose([0o700, 0o750])),
        lambda path, other: os.link(path, other, follow_symlinks=False),
        lambda path, other: write(path, other, choose(["w", "a"])),
    ]
    for _ in range(choose([100, 300, 1000])):
        paths = ["/".join(choose(names) for _ in range(choose([1, 2, 2, 3]))) for _ in range(2)]
        with contextlib.suppress(OSError):
            choose(actions)(*paths)


def rename(*names: str) -> None:
    for source, target in zip(names[::2], names[1::2], strict=True):
        os.rename(source, target)


def shell(script: str) -> None:
    subprocess.run(script, shell=True, check=True)


def once(*actions: Callable[[], object]) -> Steps:
    yield
    for action in actions:
        action()
    yield


KINDS = {
    "mmap": mapped(),
    "sqlite": database("delete"),
    "sqlite-wal": database("wal"),
    "append-truncate": cut_open_file(5, ""),
    "append-rewrite": cut_open_file(0, "z" * 2000),
    "append-rewrite-large": cut_open_file(0, "z" * 2000, LARGE),
    "append-rewrite-old": once(lambda: replace_appending("old/a")),
    "a-plus": once(lambda: increment("mine")),
    "a-plus-old": once(lambda: increment("old/big")),
    "a-plus-large": counter(LARGE, 0),
    "a-plus-many": counter(10000, 1100),
    "rotate": rotate(),
    "truncate-path": once(lambda: os.truncate("old/a", 2)),
    "remove-tree": once(lambda: shutil.rmtree("old")),
    "remove-unread": once(lambda: os.remove("old/deep/er/c")),
    "rename-folder": once(lambda: rename("old", "new"), lambda: write("new/a", "more", "a")),
    "replace-folder": once(lambda: shell("mv old old.1; mkdir old; echo 1 >old/a; mv mydir old; rm old.1/b")),
    "invert-folders": once(lambda: rename("old/deep", "t", "old", "t/er/old", "t", "old")),
    "swap": once(lambda: rename("old/a", "t", "old/b", "old/a", "t", "old/b")),
    "hard-link": once(lambda: os.link("old/a", "second"), lambda: write("second", "more", "a")),
    "relink": once(lambda: os.remove("mylink"), lambda: os.symlink("old/a", "mylink")),
    "chmod": once(lambda: os.chmod("old/a", 0o600), lambda: os.chmod("mydir", 0o700)),
    "sed": once(lambda: shell("sed -i s/a/aa/ old/a")),
    "folder-to-file": once(lambda: shutil.rmtree("mydir"), lambda: write("mydir", "now a file")),
    "keep-time": once(keep_time),
    "unnamed-file": once(link_unnamed_file),
    "tar": once(lambda: shell("tar cf t.tar old; echo x >>old/a; tar xf t.tar; mkfifo pipe; mkdir -p e/f/g")),
    "odd-names": once(lambda: write("a\nb \x1b[2J", "x"), lambda: write(b"caf\xe9", "x")),
    "openat2": once(open_with_openat2),
    "brief-children": once(in_brief_children),
    "burst": once(burst),
}


def main(kind: str) -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
    write("mine", "0123456789" * 10000)
    os.mkdir("mydir")
    write("mydir/x", "x")
    os.symlink("mine", "mylink")
    for word in ("ready", "changed"):
        next(KINDS[kind])
        print(word, flush=True)
        signal.sigwait([signal.SIGUSR1])


if __name__ == "__main__":
    if sys.argv[1] == "prepare":
        prepare()
    elif sys.argv[1] == "list":
        print(*KINDS)
    else:
        main(sys.argv[1])
