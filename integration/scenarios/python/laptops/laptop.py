"""A person's home on the workstation, with the Python package, and a web server with the cluster's own CA."""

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
from projects.workstation import workstation_of
from web.server import free_port, shared_server


@functools.cache
def tools() -> Path:
    return Path(subprocess.check_output([REPOSITORY / "integration/stages/python/install"], text=True).strip())


def pip(python: Path, *words: object) -> list[str]:
    """The command line of a pip without a network."""
    options = ["--isolated", "--quiet", "--disable-pip-version-check", "--no-cache-dir", "--python", python]
    offline = ["--no-index", "--find-links", tools() / "wheels"]
    return [*map(str, [tools() / "bin/pip", *options, *words, *offline])]


def new_environment(folder: Path) -> Path:
    """Returns its Python."""
    subprocess.run(["/usr/bin/python3", "-m", "venv", "--without-pip", folder], check=True)
    return folder / "bin/python"


@functools.cache
def installed(cluster: Cluster) -> Path:
    """Builds the wheel from a copy of the package, installs it, and returns the folder of the commands."""
    machine, source = workstation_of(cluster), shutil.copytree(REPOSITORY / "agents/python", cluster.folder / "source")
    options = ("--no-build-isolation", "--no-deps", "--wheel-dir", cluster.folder)
    subprocess.run(pip(tools() / "bin/python", "wheel", *options, source), check=True)
    wheel = shutil.copy(next(cluster.folder.glob("godwit-*.whl")), machine.home)
    python = new_environment(machine.home / "environment")
    subprocess.run(machine.inside(machine.home, *pip(python, "install", f"{wheel}[executor]")), check=True)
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
        self._machine = workstation_of(cluster)
        self.home = self.folder = self._machine.home / "laptops" / name
        self.home.mkdir(parents=True, exist_ok=True)
        self.address = ("--url", self.server.url, "--ca-file", self.copy_of(self.server.ca))

    def copy_of(self, file: Path) -> Path:
        """Puts a file into the home."""
        copy = Path(shutil.copy(file, self.home))
        self._machine.hand_over()
        return copy

    def project(self, name: str, files: dict[str, str]) -> Path:
        """Writes files into a folder, in which further commands run."""
        self.folder = self.home / name
        for path, text in files.items():
            (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / path).write_text(textwrap.dedent(text))
        self._machine.hand_over()
        return self.folder

    @contextlib.contextmanager
    def start(self, program: str, *words: object) -> Iterator[subprocess.Popen[str]]:
        pipes: dict[str, Any] = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        command = self._machine.as_user(self.folder, program, *words, HOME=self.home, PATH=self.commands)
        with subprocess.Popen(command, text=True, **pipes) as process:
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
