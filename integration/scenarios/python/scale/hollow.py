"""Processes of hollow workers, and their record of every start, freeze, thaw and end."""

import collections
import json
import os
import subprocess
from dataclasses import dataclass
from typing import BinaryIO, NamedTuple

from cluster import Cluster
from expectations import eventually, expect
from scale.workers import VOTERS

WORKERS_PER_PROCESS = 2500
WORKERS_PER_SITE = 100
VCPUS = 16


class Event(NamedTuple):
    nanoseconds: int
    node: str
    kind: str
    job: str
    incarnation: str
    name: str


@dataclass
class Group:
    """One process."""

    process: subprocess.Popen[bytes]
    output: BinaryIO
    nodes: list[str]
    unread: bytes = b""
    is_ready: bool = False


def overlaps(events: list[Event]) -> list[str]:
    """Describes each moment at which a job began to run while another container of it ran."""
    running: dict[str, set[tuple[str, str]]] = collections.defaultdict(set)
    found = []
    for event in sorted(events):
        containers = running[event.job]
        if event.kind in ("start", "thaw"):
            if containers:
                found.append(f"{event} beside {containers}")
            containers.add((event.node, event.incarnation))
        else:
            containers.discard((event.node, event.incarnation))
    return found


class Fleet:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.groups: list[Group] = []
        self.events: list[Event] = []
        self._counts: collections.Counter[tuple[str, str]] = collections.Counter()
        self._next_number = 0

    @property
    def size(self) -> int:
        return sum(len(group.nodes) for group in self.groups)

    def grow(self, size: int, sampling_seconds: float) -> None:
        expect(all(group.is_ready for group in self.groups), "earlier hollow workers have not joined")
        while self.size < size:
            self.add(min(size - self.size, WORKERS_PER_PROCESS), sampling_seconds)

    def add(self, count: int, sampling_seconds: float, prefix: list[str] | None = None, **settings: object) -> Group:
        """Starts a process, and waits until its workers have joined. `prefix` is a command that runs it."""
        numbers = range(self._next_number, self._next_number + count)
        self._next_number += count
        folder = self.cluster.folder / f"hollow-{numbers[0]}"
        folder.mkdir()
        defaults = {
            "authority": str(self.cluster.folder / "ca"),
            "folder": str(folder / "checkpoints"),
            "seeds": [f"{self.cluster.nodes[name].address}:7420" for name in VOTERS],
            "host": "10.1.0.250",
            "first": numbers[0],
            "count": count,
            "sites": [f"site{number}" for number in numbers[::WORKERS_PER_SITE]],
            "vcpus": VCPUS,
            "partitionTimeoutSeconds": 30,
            "samplingSeconds": sampling_seconds,
            "joinsAtOnce": 4 + count // 100,
            "logLevel": "warning",
        }
        command = [*(prefix or []), os.environ["GODWIT_INTEGRATION"], "hollow", json.dumps(defaults | settings)]
        with (folder / "events").open("ab") as output, (folder / "log").open("ab") as log:
            process = subprocess.Popen(command, stdout=output, stderr=log, start_new_session=True)
        group = Group(process, (folder / "events").open("rb"), [f"hollow-{number}" for number in numbers])
        self.groups.append(group)
        eventually(f"the join of {count} hollow workers", lambda: self.read() or group.is_ready, 120 + count / 2)
        return group

    def stop(self, group: Group) -> None:
        self.read()
        self.groups.remove(group)
        group.process.kill()
        group.process.wait()

    def read(self) -> None:
        for group in self.groups:
            if group.process.poll() is not None:
                raise RuntimeError(f"hollow workers ended with {group.process.returncode}; see {group.output.name}")
            *lines, group.unread = (group.unread + group.output.read()).split(b"\n")
            for line in lines:
                if line == b"ready":
                    group.is_ready = True
                    continue
                time, *words = line.decode().split()
                event = Event(int(time), *words)
                self.events.append(event)
                self._counts[event.kind, ""] += 1
                self._counts[event.kind, event.name.partition("-")[0]] += 1

    def count(self, kind: str, batch: str = "") -> int:
        """The number of such events of all jobs, or of those named BATCH-…."""
        self.read()
        return self._counts[kind, batch]

    def expect_no_overlap(self) -> None:
        self.read()
        found = overlaps(self.events)
        expect(not found, f"{len(found)} jobs ran twice at once: {found[:3]}")
