"""Real git repositories on a real git server, whose commits build a small web server."""

import contextlib
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from cluster import Cluster, Node
from expectations import eventually
from triggers.peers import Server

PASSWORD = "git-test-password"
LOGIN = f"tester:{PASSWORD}"
HERE = Path(__file__).resolve().parent


class GitServer(Server):
    """Runs on a machine without an agent, or on a node."""

    def __init__(self, cluster: Cluster, name: str, port: int = 8000, node: Node | None = None) -> None:
        super().__init__(node or "north4", cluster.folder / f"{name}-git")
        self.cluster = cluster
        self.address = f"{node.address if node else '10.1.0.4'}:{port}"
        self.url = f"http://{self.address}"
        self.arguments: list[object] = [self.address, LOGIN]

    def use_https(self) -> Path:
        """Returns the server's self-signed certificate."""
        pem = self.folder / "server.pem"
        names = ["-subj", "/CN=git", "-addext", f"subjectAltName=IP:{self.address.partition(':')[0]}"]
        self.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", pem, "-out", pem, *names)
        self.url = f"https://{self.address}"
        self.arguments.append(pem)
        return pem

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with self.serving(sys.executable, "-B", HERE / "git_server.py", *self.arguments):
            eventually("the git server", lambda: self.curl("/moved/ready", "--include", "--insecure"))
            yield

    def requests(self) -> list[str]:
        return [line for line in (self.folder / "log").read_text().splitlines() if "/moved/ready" not in line]


class Repository:
    def __init__(self, server: GitServer, name: str, context: str = ".") -> None:
        self.folder, self.url = server.folder / name, f"{server.url}/{name}"
        self.context = self.folder / context
        self.context.mkdir(parents=True)
        self.git("init", "--initial-branch=main")
        check = server.cluster.folder / "check"
        if not check.exists():
            subprocess.run(["cc", "-O1", "-static", "-o", check, HERE / "check.c"], check=True)
        for program in (check, server.cluster.root / "web"):
            shutil.copy(program, self.context)
        # A build starts its test through the image's shell.
        (self.context / "bin").mkdir()
        shutil.copy("/bin/busybox", self.context / "bin/sh")

    def git(self, *words: str, text: str = "") -> str:
        variables = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
        command = ["git", "-c", "user.name=Tester", "-c", "user.email=tester@example.org", *words]
        done = subprocess.run(
            command, cwd=self.folder, env=variables, input=text, text=True, capture_output=True, check=True
        )
        return done.stdout.strip()

    def commit(self, version: str, *marks: str) -> str:
        """The page shows `version`; `marks` are `broken` and `slow`, which the test looks for."""
        (self.context / "Dockerfile").write_text(f"FROM scratch\nCOPY . /\nENV VERSION={version}\n")
        for mark in ("broken", "slow"):
            (self.context / mark).unlink(missing_ok=True)
        for mark in marks:
            (self.context / mark).touch()
        self.git("add", "--all")
        self.git("commit", "--message", version)
        return self.git("rev-parse", "HEAD")
