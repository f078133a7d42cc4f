"""A gang that runs `workloads/ring-checksum.c`, and the trace by which it is judged."""

import contextlib
import itertools
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from cluster import Cluster
from expectations import Failure, eventually, expect, note
from gangs.gang import Gang, allow_checkpoints, mpi_program, shared

MEMBERS = 3


class Step(NamedTuple):
    """A line of the trace; a program that began anew has another token."""

    token: str
    number: int
    checksum: str
    time: float


class Ring(Gang):
    def __init__(self, cluster: Cluster, name: str, steps: int = 10**9, pause: float = 0.05, **keys: Any) -> None:
        allow_checkpoints(cluster)
        self.folder: Path = shared(cluster) / name
        self.faults: list[str] = []
        self.folder.mkdir()
        self.folder.chmod(0o777)
        (self.folder / "trace").touch()
        (self.folder / "trace").chmod(0o666)
        command = ("mpirun", mpi_program(cluster, "ring-checksum"), f"/shared/{name}", steps, int(pause * 1e6))
        super().__init__(cluster, name, *command, **{"launch": "mpi", "nodes": MEMBERS} | keys)

    @contextlib.contextmanager
    def explaining(self) -> Iterator[None]:
        """Prints what happened to the job if a check fails."""
        try:
            yield
        except Failure:
            history = self.cluster.attempt("job", "explain", self.name, "--all").stdout
            note(f"faults: {self.faults}\n{history[-5000:]}\n{self.logs()[-2000:]}")
            raise

    def trace(self) -> list[Step]:
        lines = (line.split() for line in (self.folder / "trace").read_text().split("\n")[:-1])
        return [Step(token, int(number), checksum, float(moment)) for token, number, checksum, moment in lines]

    def await_progress(self) -> None:
        """Waits for three more steps, each of which needs all ranks."""
        count = len(self.trace())
        eventually(f"progress of {self.name}", lambda: len(self.trace()) >= count + 3, 90, pause=0.05)

    def attempt(self) -> int:
        return self.summary()["incarnation"]

    def await_attempt(self, after: int) -> None:
        eventually(f"another attempt of {self.name}", lambda: self.attempt() > after, 90, pause=0.5)

    def await_copies(self) -> None:
        """Waits for a checkpoint that survives the loss of any node."""
        eventually("a safe checkpoint", lambda: self.cluster.ask("checkpoint", "show", self.name).get("isSafe"), 90)

    def standstill(self, since: int) -> float:
        """The longest time between two steps, from a line of the trace on."""
        return max(b.time - a.time for a, b in itertools.pairwise(self.trace()[since - 1 :]))

    def expect_no_repeat(self, since: int) -> None:
        for a, b in itertools.pairwise(self.trace()[since - 1 :]):
            expect(b.number == a.number + 1, f"work was lost: step {b.number} follows step {a.number}")

    def finish(self) -> list[Step]:
        (self.folder / "finish").touch()
        self.await_state("completed")
        expect(len({step.token for step in self.trace()}) == 1, f"{self.name} has begun anew")
        return self.trace()


def expect_undisturbed_results(cluster: Cluster, steps: list[Step]) -> None:
    """Compares the checksum of every step, also a repeated one, with that of a run without faults and checkpoints."""
    count = max(step.number for step in steps)
    reference = Ring(cluster, f"reference-{int(time.time())}", count, pause=0.002, checkpoint={"recovery": "fail"})
    reference.await_state("completed", 180)
    checksums = {step.number: step.checksum for step in reference.trace()}
    for step in steps:
        expect(step.checksum == checksums[step.number], f"{step} differs from {checksums[step.number]}")
