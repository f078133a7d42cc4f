"""What a check is, and what it gets."""

import contextlib
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from expectations import Failure
from job import Job
from node import USER, Node


@dataclass
class Setting:
    """The machines of one check, and what must be undone after it."""

    nodes: list[Node]
    package: Path
    before: Path | None
    jobs: list[Job] = field(default_factory=list)
    undoing: list[tuple[Node, str]] = field(default_factory=list)

    def cluster(self, has_network: bool = True) -> Node:
        """Makes a cluster of the machines unless they are one, and returns the first, which is the only voter."""
        first = self.nodes[0]
        first.install(self.package)
        first.found_cluster()
        for node in self.nodes[1:]:
            node.join(first, self.package)
        first.run(f"godwit network {'enable' if has_network else 'disable'}")
        return first

    def submit(self, name: str, mode: str = "count", user: str = USER, **keys: Any) -> Job:
        job = Job(self.nodes, name, user)
        self.jobs.append(job)
        job.submit(mode, keys)
        return job

    def afterwards(self, node: Node, script: str) -> None:
        self.undoing.append((node, script))

    def clean_up(self) -> None:
        for node, script in reversed(self.undoing):
            with contextlib.suppress(Failure):
                node.run(script)
        for job in self.jobs:
            job.remove()


@dataclass(frozen=True)
class Check:
    group: str
    machines: tuple[int, ...]
    body: Callable[[Setting], None]
    # Such a check runs alone, and boots its machines itself.
    is_alone: bool = False

    @property
    def name(self) -> str:
        return f"{self.group}/{self.body.__name__.replace('_', '-')}"

    @property
    def promise(self) -> str:
        return (self.body.__doc__ or "").splitlines()[0]
