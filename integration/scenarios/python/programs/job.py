"""A job that is watched through the kernel, which is exact and costs far less than the command line."""

import contextlib
import json
import os
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, TypeVar

from cluster import Cluster, is_running
from expectations import Failure, Late, eventually, expect

T = TypeVar("T")
FINAL = ("completed", "failed", "cancelled")
TIMEOUT = int(os.environ.get("GODWIT_TIMEOUT", "300"))


def send(signal: int, processes: Iterable[int]) -> None:
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process, signal)


class Container:
    def __init__(self, node: str, process: int) -> None:
        self.node = node
        self.process = process
        self.root = Path(f"/proc/{process}/root")
        lines = [line.split(":", 2) for line in Path(f"/proc/{process}/cgroup").read_text().splitlines()]
        _, controller, path = next((line for line in lines if "cpuacct" in line[1]), lines[-1])
        self.cgroup = Path(f"/sys/fs/cgroup/{controller}{path}")

    def started(self) -> float:
        ticks = int(Path(f"/proc/{self.process}/stat").read_text().rpartition(")")[2].split()[19])
        return time.time() - time.clock_gettime(time.CLOCK_BOOTTIME) + ticks / os.sysconf("SC_CLK_TCK")

    def cpu_seconds(self) -> float:
        if (usage := self.cgroup / "cpuacct.usage").exists():
            return int(usage.read_text()) / 1e9
        return int((self.cgroup / "cpu.stat").read_text().split()[1]) / 1e6

    def signal_all(self, number: int) -> None:
        send(number, map(int, (self.cgroup / "cgroup.procs").read_text().split()))


class Job:
    def __init__(self, cluster: Cluster, name: str, members: int = 1) -> None:
        """Of a job that has been submitted."""
        self.cluster = cluster
        self.name = name
        self.members = [name] if members == 1 else [f"{name}[{number}]" for number in range(members)]
        # A gang has no members before it is placed.
        shown = eventually(f"the start of {name}", lambda: [cluster.ask("job", "show", one) for one in self.members])
        self.ids = [one["job"]["id"] for one in shown]

    @classmethod
    def submit(cls, cluster: Cluster, name: str, script: str, keys: dict[str, Any]) -> "Job":
        document = {"name": name, "command": ["bash", "-ec", script], "checkpoint": {"interval": "6h"}} | keys
        cluster.godwit("job", "submit", "-", text=json.dumps(document))
        return cls(cluster, name, keys.get("nodes", 1))

    def command(self, verb: str, *words: object) -> str:
        return self.cluster.godwit("job", verb, self.name, *words)

    def summary(self) -> dict[str, Any]:
        return self.cluster.ask("job", "show", self.name)["job"]

    def container(self, member: int = 0) -> Container:
        """The newest one that runs."""
        files = self.cluster.folder.glob(f"north*/state/containers/{self.ids[member]}-*/init")
        for file in sorted(files, key=lambda file: file.parent.name, reverse=True):
            for process in map(int, file.read_text().split()[1:2]):
                found = Container(file.parents[3].name, process) if is_running(process) else None
                if found and file.parent.name in found.cgroup.parts:
                    return found
        raise ProcessLookupError(f"{self.members[member]} has no container")

    def containers(self) -> list[Container]:
        return [self.container(member) for member in range(len(self.members))]

    def trackers(self) -> list[int]:
        """The processes beside its containers that record which files these write."""
        found = []
        for folder in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                line = (folder / "cmdline").read_text(errors="replace")
                if f"\0track-files\0{self.cluster.folder}/" in line and any(f"/{one}-" in line for one in self.ids):
                    found.append(int(folder.name))
        return found

    def watch(self, what: str, attempt: Callable[[], T]) -> T:
        """Waits for something in its container or its files. Fails soon if the job ends instead."""

        def quietly() -> T | None:
            with contextlib.suppress(OSError):
                return attempt()

        summary = {}
        for _ in range(TIMEOUT // 10):
            with contextlib.suppress(Late):
                return eventually(what, quietly, 10, pause=0.1)
            summary = self.summary()
            expect(summary["state"] not in FINAL, f"it is {summary['state']}: {summary.get('message')}")
        raise Late(f"{what} did not happen; it is {summary.get('state')}: {summary.get('message')}")

    def await_completion(self) -> dict[str, Any]:
        return self.cluster.ask("job", "wait", self.name)

    def history(self) -> str:
        try:
            return self.command("explain", "--all") + "\n".join(self.log().splitlines()[-12:])
        except Failure as failure:
            return str(failure)

    def log(self) -> str:
        done = self.cluster.attempt("job", "logs", self.members[0])
        return done.stdout + done.stderr

    def cancel(self) -> None:
        with contextlib.suppress(Late):
            self.cluster.attempt("job", "cancel", self.name, "--grace", "1ms")
