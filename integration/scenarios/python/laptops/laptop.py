"""A person's machine: the Python package in a new virtual environment, and a web server with the cluster's own CA."""

import atexit
import contextlib
import functools
import shutil
import subprocess
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import LATE, Cluster
from expectations import Failure, Late
from paths import REPOSITORY
from web.server import free_port, shared_server


@functools.cache
def tools() -> Path:
    return Path(subprocess.check_output([REPOSITORY / "integration/stages/python/install"], text=True).strip())


def pip(python: Path, *words: object) -> None:
    options = ["--isolated", "--quiet", "--disable-pip-version-check", "--no-cache-dir", "--python", python]
    offline = ["--no-index", "--find-links", tools() / "wheels"]
    subprocess.run([tools() / "bin/pip", *map(str, [*options, *words, *offline])], check=True)


def new_environment(folder: Path) -> Path:
    """Returns its Python."""
    subprocess.run(["/usr/bin/python3", "-m", "venv", "--without-pip", folder], check=True)
    return folder / "bin/python"


@functools.cache
def installed(cluster: Cluster) -> Path:
    """Builds the wheel from a copy of the package, installs it, and returns the folder of the commands."""
    source = shutil.copytree(REPOSITORY / "agents/python", cluster.folder / "source")
    pip(tools() / "bin/python", "wheel", "--no-build-isolation", "--no-deps", "--wheel-dir", cluster.folder, source)
    shutil.rmtree(source)
    python = new_environment(cluster.folder / "environment")
    pip(python, "install", f"{next(cluster.folder.glob('godwit-*.whl'))}[executor]")
    return python.parent


class Server:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.port, self.ca = cluster, free_port(), cluster.folder / "ca/ca.crt"
        self.url, self._running = f"https://127.0.0.1:{self.port}", contextlib.ExitStack()
        command = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        command += ["-subj", "/CN=web", "-keyout", "-", "-CA", self.ca, "-CAkey", self.ca.with_suffix(".key")]
        command += ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
        (cluster.folder / "web.pem").write_bytes(subprocess.check_output(command, stderr=subprocess.DEVNULL))
        atexit.register(self._running.close)
        self.restart()

    def restart(self) -> None:
        self._running.close()
        certificate = ("--certificate", self.cluster.folder / "web.pem")
        self._running.enter_context(shared_server(self.cluster, *certificate, port=self.port, url=self.url))


server_of = functools.cache(Server)


class Laptop:
    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.server, self.commands = cluster, server_of(cluster), installed(cluster)
        self.home = self.folder = cluster.folder / "laptops" / name
        self.home.mkdir(parents=True, exist_ok=True)
        self.address = ("--url", self.server.url, "--ca-file", self.server.ca)

    def project(self, name: str, files: dict[str, str]) -> Path:
        """Writes files into a folder, in which further commands run."""
        self.folder = self.home / name
        for path, text in files.items():
            (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / path).write_text(textwrap.dedent(text))
        return self.folder

    @contextlib.contextmanager
    def start(self, program: str, *words: object) -> Iterator[subprocess.Popen[str]]:
        pipes: dict[str, Any] = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        variables = {"HOME": str(self.home), "PATH": str(self.commands)}
        command = [self.commands / program, *map(str, words)]
        with subprocess.Popen(command, cwd=self.folder, env=variables, text=True, **pipes) as process:
            try:
                yield process
            finally:
                process.kill()

    def finish(self, process: subprocess.Popen[str], text: str = "", status: int = 0) -> tuple[str, str]:
        """Returns the rest of standard output and of standard error."""
        output, errors = process.communicate(text, timeout=400)
        if process.returncode != status:
            kind = Late if process.returncode in LATE else Failure
            raise kind(f"{process.args} exited with {process.returncode}, not {status}: {output}{errors}")
        return output, errors

    def godwit(self, *words: object, text: str = "", status: int = 0) -> str:
        """Returns all that was printed."""
        with self.start("godwit", *words) as process:
            return "".join(self.finish(process, text, status))

    def python(self, program: str, *words: object) -> str:
        with self.start("python", "-B", "-", *words) as process:
            return self.finish(process, textwrap.dedent(program))[0]


@functools.cache
def laptop_of(cluster: Cluster, user: str = "grace") -> Laptop:
    """That of a user who has accepted an invitation."""
    laptop = Laptop(cluster, user)
    laptop.godwit("join", *laptop.address, text=cluster.admin("user", "invite", user))
    return laptop
