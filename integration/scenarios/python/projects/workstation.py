"""A Linux machine of an ordinary user, which shares no folder with the cluster."""

import atexit
import contextlib
import functools
import json
import os
import re
import shutil
import subprocess
import textwrap
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import LATE, NOBODY, USER, Cluster
from expectations import Failure, Late, expect
from images.python_base import serve_python_base
from paths import REPOSITORY

HOME = "/mnt/home"
# In a mount namespace, the home exists only here and the cluster's folder and the checkout are hidden.
SETUP = f"""
    mount -t tmpfs laptop /mnt && mkdir /mnt/bin {HOME} && mount --bind "$1" /mnt/bin &&
        mount -t tmpfs hidden "$2" && mount -t tmpfs hidden "$3"
    echo $? && exec cat
"""


class Workstation:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        command = ["unshare", "--mount", "sh", "-c", SETUP, "sh", cluster.programs, cluster.folder, REPOSITORY]
        self._holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        atexit.register(self._holder.communicate)
        expect(self._holder.stdout and self._holder.stdout.readline() == "0\n", "the workstation has no mounts")
        self._root = f"/proc/{self._holder.pid}/root"
        self.home = Path(self._root + HOME)
        shutil.copy(cluster.folder / f"{USER}.pem", self.home / "identity.pem")

    def project(self, name: str, files: dict[str, str]) -> "Project":
        project = Project(self, name)
        project.write(files)
        return project

    def hand_over(self) -> None:
        """Gives the user what a check has written into the home."""
        subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", self.home], check=True)

    def inside(self, folder: Path, *words: object) -> list[str]:
        """A command line that runs there as root; paths below `home` become those that the machine sees."""
        namespace = ["nsenter", f"--mount=/proc/{self._holder.pid}/ns/mnt", f"--wdns={folder}"]
        return [str(word).replace(self._root, "") for word in (*namespace, *words)]

    def as_user(self, folder: Path, *words: object, **variables: object) -> list[str]:
        user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
        # A scenario that runs in the background inherits ignored signals.
        environment = ["env", "-i", "--default-signal", *(f"{name}={value}" for name, value in variables.items())]
        return self.inside(folder, *user, *environment, *words)

    def command(self, folder: Path, *words: object) -> list[str]:
        """The command line of the Linux CLI."""
        login = {"GODWIT_AGENT": self.cluster.environment()["GODWIT_AGENT"], "GODWIT_IDENTITY": f"{HOME}/identity.pem"}
        return self.as_user(folder, "/mnt/bin/godwit", *words, HOME=HOME, **login)


workstation_of = functools.cache(Workstation)


def python_project(cluster: Cluster, name: str, files: dict[str, str]) -> "Project":
    """A project in a cluster whose nodes get `python:3.12-slim` from a local registry."""
    serve_python_base(cluster)
    return workstation_of(cluster).project(name, files)


class Project:
    def __init__(self, workstation: Workstation, name: str) -> None:
        self.workstation, self.name, self.folder = workstation, name, workstation.home / name
        self.folder.mkdir()

    def write(self, files: dict[str, str]) -> None:
        for path, text in files.items():
            (self.folder / path).parent.mkdir(parents=True, exist_ok=True)
            (self.folder / path).write_text(textwrap.dedent(text))
        self.workstation.hand_over()

    def read(self, path: str) -> str:
        expect((self.folder / path).exists(), f"{path} is missing among {sorted(os.listdir(self.folder))}")
        return (self.folder / path).read_text()

    def add_wheel(self, value: int) -> None:
        """Makes the project require a package `answer`, whose `VALUE` is `value`."""
        name = f"wheels/answer-{value}-py3-none-any.whl"
        (self.folder / "wheels").mkdir(exist_ok=True)
        with zipfile.ZipFile(self.folder / name, "w") as wheel:
            information = f"answer-{value}.dist-info"
            wheel.writestr("answer.py", f"VALUE = {value}\n")
            wheel.writestr(f"{information}/METADATA", f"Metadata-Version: 2.1\nName: answer\nVersion: {value}\n")
            wheel.writestr(f"{information}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
            wheel.writestr(f"{information}/RECORD", "")
        self.write({"requirements.txt": f"--no-index\n--find-links wheels\nanswer=={value}\n"})

    @contextlib.contextmanager
    def start(self, *words: object) -> Iterator["Command"]:
        pipes: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        with subprocess.Popen(self.workstation.command(self.folder, *words), bufsize=0, **pipes) as process:
            try:
                yield Command(process)
            finally:
                process.kill()

    def godwit(self, *words: object, status: int = 0) -> tuple[str, str]:
        with self.start(*words) as command:
            return command.finish(status)

    def run(self, *words: object, status: int = 0) -> tuple[str, str]:
        return self.godwit("run", "--project", ".", *words, status=status)

    def builds(self) -> list[dict[str, Any]]:
        """The jobs that have built, or build, the images of this folder."""
        jobs = json.loads(self.godwit("job", "list", "--all", "--output", "json")[0]).get("jobs", [])
        return [job for job in jobs if job["name"].startswith(f"build-{self.name}-")]


class Command:
    """A running `godwit`."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self.process, self.output, self.errors = process, "", ""

    def await_output(self, text: str) -> None:
        while text not in self.output:
            self.output += self._line(self.process.stdout, text)

    def await_job(self) -> str:
        """Returns the name of the job, once `run` has submitted it."""
        while not (found := re.search(r"job (\S+) goes on", self.errors)):
            self.errors += self._line(self.process.stderr, "the job's name")
        return found[1]

    def _line(self, stream: Any, wanted: str) -> str:
        if line := stream.readline():
            return line.decode()
        raise Failure(f"godwit has ended without {wanted}: {self.finish(None)}")

    def finish(self, status: int | None = 0) -> tuple[str, str]:
        """Returns all of standard output and of standard error."""
        output, errors = self.process.communicate(timeout=600)
        self.output, self.errors = self.output + output.decode(), self.errors + errors.decode()
        if status not in (None, code := self.process.returncode):
            kind = Late if code in LATE else Failure
            raise kind(f"godwit exited with {code}, not {status}: {self.output}{self.errors}")
        return self.output, self.errors
