"""OpenSSH's clients with the configuration that Godwit prints, and jobs for them."""

import contextlib
import functools
import os
import re
import select
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import USER, Cluster
from expectations import Late, eventually, expect


@functools.cache
def image(cluster: Cluster, *programs: str) -> dict[str, str]:
    """Static BusyBox and `web`. Without further programs it has no C library, and it never has an /etc/passwd."""
    root = cluster.folder / "-".join(["image", *(Path(program).name for program in programs)])
    for folder in ("bin", "tmp", "work"):
        (root / folder).mkdir(parents=True)
        (root / folder).chmod(0o755 if folder == "bin" else 0o1777)
    shutil.copy(cluster.root / "web", root)
    shutil.copy("/bin/busybox", root / "bin")
    for name in set(subprocess.check_output(["/bin/busybox", "--list"], text=True).split()) - {"busybox"}:
        (root / "bin" / name).symlink_to("busybox")
    for program in programs:
        for path in (program, *re.findall(r"/\S+", subprocess.check_output(["ldd", program], text=True))):
            (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, root / path[1:])
    return cluster.image(root)


def start(cluster: Cluster, name: str, **keys: Any) -> None:
    """Runs a job that serves HTTP on port 8080."""
    variables = {"PORT": "8080"} | keys.pop("env", {})
    cluster.submit(name, "serve", **{"image": image(cluster), "env": variables, "resources": {"cpus": 0.5}} | keys)
    await_running(cluster, name)


def await_running(cluster: Cluster, name: str) -> None:
    eventually(f"the start of {name}", lambda: name in cluster.admin("job", "list", "--state", "running"), pause=0.05)


class Session:
    """A running ssh."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self.process = process

    def type(self, text: str) -> None:
        self.process.stdin.write(text.encode())
        self.process.stdin.flush()

    def run(self, line: str) -> str:
        """Has the remote shell run a line, and returns what was printed meanwhile."""
        self.type(f"{line}\necho fin$((1+1))\n")
        said, end = b"", time.monotonic() + 40
        while b"fin2" not in said:
            if not select.select([self.process.stdout], [], [], max(0, end - time.monotonic()))[0]:
                raise Late(f"no answer to `{line}`: {said!r}")
            said += (piece := os.read(self.process.stdout.fileno(), 4096))
            expect(piece, f"ssh has ended during `{line}`: {said!r}")
        return said.decode()

    def last_words(self) -> str:
        self.process.wait(60)
        return self.process.stdout.read().decode()


class Laptop:
    """A user's machine. `lines` is ssh's configuration, by default that of the Linux CLI."""

    def __init__(self, cluster: Cluster, user: str = USER, lines: str = "", **variables: str) -> None:
        self.variables = cluster.environment(user) | variables
        self.config: Path = cluster.folder / f"ssh-{user}{'-own' if lines else ''}"
        self.config.write_text(lines or cluster.godwit("ssh", "config", user=user))

    def run(self, program: str, *words: object, data: bytes = b"", status: int = 0) -> bytes:
        """Returns standard output, or standard error if `status` is a failure."""
        options = ["-e", f"ssh -F {self.config}"] if program == "rsync" else ["-F", self.config]
        command = [str(word) for word in (program, *options, *words)]
        done = subprocess.run(command, input=data, env=self.variables, capture_output=True, timeout=90, check=False)
        expect(done.returncode == status, f"{command} exited with {done.returncode}: {done.stderr!r}")
        expect(status or not done.stderr, f"{command} complained: {done.stderr!r}")
        return done.stderr if status else done.stdout

    def ssh(self, name: str, command: str, status: int = 0) -> str:
        return self.run("ssh", f"{name}.godwit", command, status=status).decode().strip()

    @contextlib.contextmanager
    def session(self, name: str, *options: str) -> Iterator[Session]:
        """A shell on a terminal."""
        command = ["ssh", "-F", self.config, "-tt", *options, f"{name}.godwit"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        with subprocess.Popen(command, env=self.variables | {"TERM": "vt220"}, **pipes) as process:
            try:
                session = Session(process)
                session.run("stty -echo")
                yield session
            finally:
                process.kill()
