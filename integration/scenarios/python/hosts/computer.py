"""The computers of the administrator and the users of a cluster that is made from a file."""

import contextlib
import json
import os
import signal
import subprocess
import tarfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from expectations import Failure, Late, expect, expect_equal


class Computer:
    """Runs `godwit` with a home folder of its own; `within` is a command that enters the machines' network."""

    def __init__(self, program: Path, home: Path, within: Sequence[str] = (), seconds: float = 240) -> None:
        self.program, self.home, self.within, self.seconds = program, home, within, seconds
        home.mkdir(parents=True)
        self.environment = {"HOME": str(home), "PATH": os.environ["PATH"]}
        self.file = home / "cluster.yaml"

    def describe(self, document: dict[str, Any]) -> None:
        """Writes the cluster file."""
        self.file.write_text(json.dumps(document, indent=2, default=str))

    def _command(self, words: Sequence[object]) -> list[str]:
        return [*self.within, str(self.program), *map(str, words)]

    def attempt(self, *words: object, text: str = "") -> subprocess.CompletedProcess[str]:
        try:
            return subprocess.run(
                self._command(words),
                input=text,
                env=self.environment,
                capture_output=True,
                text=True,
                timeout=self.seconds,
                check=False,
            )
        except subprocess.TimeoutExpired as error:
            raise Late(f"godwit {words} did not end: {error.stderr}") from None

    def succeed(self, *words: object, text: str = "") -> subprocess.CompletedProcess[str]:
        done = self.attempt(*words, text=text)
        expect(done.returncode == 0, f"godwit {words} exited with {done.returncode}: {done.stdout}{done.stderr}")
        return done

    def godwit(self, *words: object, text: str = "") -> str:
        return self.succeed(*words, text=text).stdout.strip()

    def refused(self, *words: object, because: str) -> None:
        done = self.attempt(*words)
        is_refused = done.returncode == 1 and because in " ".join(done.stderr.split())
        expect(is_refused, f"godwit {words} exited with {done.returncode}, without {because!r}: {done.stderr}")

    def members(self) -> dict[str, str]:
        """The site of each active node."""
        members = json.loads(self.godwit("cluster", "members", "--output", "json"))["members"]
        return {member["node"]: member["site"] for member in members if member["state"] == "active"}

    def kill_at(self, *words: object, step: str | tuple[str, ...], delay: float, with_ssh: bool) -> bool:
        """Kills a command so long after one of these steps has begun, and returns False if it has ended by then."""
        limited = ["timeout", "--foreground", str(self.seconds), *self._command(words)]
        pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.DEVNULL, "stderr": subprocess.PIPE}
        with subprocess.Popen(limited, env=self.environment, text=True, **pipes) as process:
            said = ""
            for line in process.stderr:
                said += line
                if line.partition("] ")[2].startswith(step):
                    time.sleep(delay)
                    programs = children(process.pid)
                    for victim in programs + [ssh for program in programs for ssh in children(program) if with_ssh]:
                        with contextlib.suppress(ProcessLookupError):
                            os.kill(victim, signal.SIGKILL)
                    return bool(programs)
            if process.wait() != 0:
                raise Failure(f"godwit {words} exited with {process.returncode}: {said}")
        return False

    def invite(self, name: str) -> "Computer":
        """Returns the computer of a new user."""
        user = Computer(self.program, self.home.with_name(f"{self.home.name}-{name}"), self.within, self.seconds)
        user.godwit("join", "-", text=self.godwit("user", "invite", name))
        return user

    def submit(self, name: str, node: str, script: str, **keys: Any) -> None:
        image = self.home / "busybox.tar"
        if not image.exists():
            with tarfile.open(image, "w", dereference=True) as archive:
                for program in ("sh", "sleep"):
                    archive.add("/bin/busybox", program)
        job = {"name": name, "image": {"rootfsArchive": str(image)}, "command": ["/sh", "-ec", script]}
        self.godwit("job", "submit", "-", text=json.dumps(job | {"constraints": {"node": node}} | keys))

    def run(self, name: str, node: str, script: str, **keys: Any) -> str:
        """Returns what a job prints."""
        self.submit(name, node, script, **keys)
        self.godwit("job", "wait", name)
        return self.godwit("job", "logs", name)

    def expect_result(self, node: str) -> None:
        expect_equal(f"the output of a job on {node}", self.run(f"on-{node}", node, "echo $((6 * 7))"), "42")


def children(process: int) -> list[int]:
    found: list[int] = []
    for file in Path(f"/proc/{process}/task").glob("*/children"):
        with contextlib.suppress(OSError):
            found += map(int, file.read_text().split())
    return found
