"""People who log in with the command line, each with a home folder of their own."""

import atexit
import contextlib
import functools
import http.client
import json
import os
import subprocess
import time
import urllib.parse
from typing import Any

from cluster import LATE, Cluster, is_running
from expectations import Failure, Late, expect
from login.provider import Provider

# The scenario has a network of its own, so these ports are free.
REDIRECT_PORT = 8400
WEB = "http://127.0.0.1:8401/"


@functools.cache
def provider_of(cluster: Cluster) -> Provider:
    """Starts the provider, and configures the cluster to use it."""
    redirects = [f"http://{host}:{REDIRECT_PORT}/callback" for host in ("127.0.0.1", "localhost")]
    redirects.append(f"{WEB}api/v1/login/callback")
    provider = Provider(cluster.folder / "provider", cluster.ingress.address, redirects)
    atexit.register(provider.stop)
    client = ["--client-id", "godwit", "--scopes", "", "--redirect-port", REDIRECT_PORT]
    cluster.admin(
        "access", "login", "set", "lab", "--issuer", provider.issuer, "--ca-file", provider.certificate, *client
    )
    cluster.admin("account", "set", "physics")
    cluster.admin("access", "login", "map", "lab", "physics", "--account", "physics")
    cluster.admin("access", "login", "map", "lab", "operators", "--role", "admin")
    return provider


class Person:
    def __init__(self, cluster: Cluster, name: str, *groups: str) -> None:
        self.cluster, self.name, self.user = cluster, name, f"{name}-lab"
        self.provider = provider_of(cluster)
        self.provider.set_user(name, *groups)
        self.environment = {"HOME": str(cluster.folder / "home" / name), "PATH": os.environ["PATH"]}
        # When the browser was sent back by the provider.
        self.answered = 0.0

    def log_in(self, *options: str, status: int = 0) -> str:
        """Returns what the command printed; the first login uses the line that the administrator hands out."""
        if not os.path.exists(self.environment["HOME"]):
            words = self.cluster.admin("access", "login", "show").splitlines()[-1].split()[2:]
            words[words.index("--agent") + 1] = self.cluster.environment()["GODWIT_AGENT"]
            options = (*words, *options)
        command = [self.cluster.programs / "godwit", "login", "--no-open", *options]
        pipes: dict[str, Any] = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        with subprocess.Popen(command, env=self.environment, **pipes) as process:
            try:
                said = ""
                for line in process.stdout or []:
                    said += line
                    if line.startswith("https://"):
                        self._follow(self.provider.confirm(self.name, line.strip()))
                return self._checked(subprocess.CompletedProcess(command, process.wait(), said, ""), status)
            finally:
                process.kill()

    def _follow(self, address: str) -> None:
        parts = urllib.parse.urlsplit(address)
        if parts.port != REDIRECT_PORT:
            return
        for target, status in [("/callback?state=other&code=other", 404), (f"{parts.path}?{parts.query}", 200)]:
            self.answered = time.monotonic()
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", REDIRECT_PORT, timeout=30)) as connection:
                connection.request("GET", target)
                expect(connection.getresponse().status == status, f"{target} did not get {status}")

    def godwit(self, *words: object, text: str = "", status: int = 0) -> str:
        command = [str(word) for word in (self.cluster.programs / "godwit", *words)]
        done = subprocess.run(
            command, input=text, env=self.environment, capture_output=True, text=True, timeout=90, check=False
        )
        return self._checked(done, status)

    def ask(self, *words: object) -> dict[str, Any]:
        return json.loads(self.godwit(*words, "--output", "json"))

    def expect_refused_everywhere(self) -> bool:
        for node in self.cluster.nodes.values():
            if is_running(node.process):
                self.godwit("job", "list", "--agent", node.address, status=6)
        return True

    def _checked(self, done: subprocess.CompletedProcess[str], status: int) -> str:
        if done.returncode != status:
            kind = Late if done.returncode in LATE else Failure
            raise kind(f"{done.args[1:]} of {self.name} exited with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout + (done.stderr if status else "")
