"""A run that is disturbed at random moments of its progress, and its outcome."""

import contextlib
import enum
import os
import random
import signal
import textwrap
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from cluster import Cluster, is_running
from expectations import Failure, Late, eventually, expect
from programs.cases import Case
from programs.folders import differences
from programs.job import TIMEOUT, Job, send
from programs.neighbour import Neighbour
from programs.run import Run, reference

SEED = int(os.environ.get("GODWIT_SEED") or random.randrange(10**6))
# A node refuses a third migration, and lets a third checkpoint wait.
slots = threading.Semaphore(2)


class Outcome(enum.StrEnum):
    IDENTICAL = "identical"
    # The job has `onConflict: continue`, and only the log that it shares differs, which a warning names.
    ACCEPTED = "accepted"
    IN_DOUBT = "IN DOUBT"
    WRONG = "WRONG"
    FAILED = "FAILED"
    STUCK = "STUCK"
    # The program ended before its checkpoint or migration, or was just opening a connection. That proves nothing.
    MISSED = "missed"


class Plan(NamedTuple):
    case: Case
    place: str
    fault: str

    def __str__(self) -> str:
        return f"{self.case.name}/{self.place}/{self.fault}"


class Trial:
    run: Run

    def __init__(self, cluster: Cluster, plan: Plan, seconds: float, attempt: int) -> None:
        """The program is slowed down to take `seconds`, so that it gets little further while a command is under way."""
        self.cluster = cluster
        self.plan = plan
        self.seconds = seconds * 2 ** (attempt - 1)
        draw = random.Random(f"{SEED} {plan}")
        self.first_moment = draw.uniform(0.1, 0.7 / attempt)
        # Of the work that is left after the checkpoint.
        self.second_moment = draw.uniform(0.2, 1)
        # A paused job keeps its moment however busy the agent is, but a running one is the usual case.
        self.pauses = attempt > 1 or draw.random() < 0.5
        self.neighbour: Neighbour | None = None
        self.outcome: Outcome | None = None
        self.must_continue = False
        self.fault_times: list[float] = []
        self.summary: dict[str, Any] = {}
        self.migration: dict[str, Any] = {}
        self.differences: dict[str, str] = {}
        self.events: list[str] = []

    def perform(self, *steps: Callable[["Trial"], None]) -> None:
        """Does nothing once the trial has an outcome."""
        if self.outcome:
            return
        try:
            for step in steps:
                step(self)
        except (Failure, OSError) as failure:
            self.outcome = Outcome.STUCK if isinstance(failure, Late) else Outcome.FAILED
            if "just as the checkpoint began" in str(failure):
                self.outcome = Outcome.MISSED
            self.events.append(str(failure))
            for job in self.jobs():
                job.cancel()

    def jobs(self) -> list[Job]:
        """Those that were submitted before a step failed."""
        return [owner.job for owner in (getattr(self, "run", None), self.neighbour) if hasattr(owner, "job")]

    def prepare(self) -> None:
        self.reference = reference(self.cluster, self.plan.case)
        self.run = Run(self.cluster, self.plan.case, self.plan.place)
        if self.plan.case.has_neighbour:
            self.neighbour = Neighbour(self.run.place)

    def start(self, **keys: Any) -> None:
        if not self.plan.case.gauge:
            keys["resources"] = {"cpuLimit": max(0.01, round(self.reference.work / self.seconds, 2))}
        if self.plan.case.has_neighbour:
            # A log that two jobs share cannot be put back.
            keys["checkpoint"] = {"interval": "6h", "onConflict": "continue"}
        self.run.submit(self.seconds, **keys)
        self.reach(self.first_moment)
        user = self.run.job.container().root.parent.stat().st_uid
        expect(user == self.run.place.owner, f"the job runs as the user {user}")

    def reach(self, moment: float) -> None:
        work = moment * self.reference.work
        self.run.job.watch(f"{moment:.0%} of the work", lambda: self.run.work() >= work or self.run.times())

    def record(self, event: str) -> None:
        self.events.append(f"{event} at {self.run.work() / self.reference.work:.0%}")

    @contextlib.contextmanager
    def turn(self, event: str) -> Iterator[None]:
        """Waits for a slot, with the job paused if none is free."""
        self.must_continue = True
        is_paused = self.pauses or not slots.acquire(blocking=False)
        if is_paused:
            self.run.job.command("pause")
            slots.acquire()
        try:
            if is_paused and not self.pauses:
                self.run.job.command("resume")
            self.record(f"paused {event}" if self.pauses else event)
            yield
        finally:
            slots.release()
        if self.pauses:
            self.run.job.command("resume")

    def checkpoint(self) -> None:
        with self.turn("checkpoint"):
            self.run.job.command("checkpoint")
        done = self.run.work() / self.reference.work
        self.reach(done + self.second_moment * max(0.1, 1 - done))

    def hold(self) -> None:
        for container in self.run.job.containers():
            container.signal_all(signal.SIGSTOP)

    def await_copies(self) -> None:
        show = ("checkpoint", "show", self.run.job.name)
        eventually("a safe checkpoint", lambda: self.cluster.ask(*show).get("isSafe"), TIMEOUT, pause=2)

    def kill(self) -> None:
        self.record("killed")
        process = self.run.job.container().process
        self.fault_times.append(time.time())
        send(signal.SIGKILL, [process])
        eventually("the end of the container", lambda: not is_running(process), pause=0.01)

    def lose_power(self) -> None:
        """The held job runs again for a moment, so that it ends in the middle of its work together with its tracker."""
        containers = self.run.job.containers()
        trackers = self.run.job.trackers()
        for container in containers:
            container.signal_all(signal.SIGCONT)
        time.sleep(0.05)
        self.record("lost")
        self.fault_times.append(time.time())
        processes = [*(container.process for container in containers), *trackers]
        send(signal.SIGSTOP, trackers)
        for container in containers:
            container.signal_all(signal.SIGSTOP)
        send(signal.SIGKILL, processes)
        eventually("the end of the containers", lambda: not any(map(is_running, processes)), pause=0.01)

    def migrate(self) -> None:
        job = self.run.job
        source = job.container().node
        with self.turn("migration"):
            self.migration = self.cluster.ask("job", "migrate", job.members[0])
        # The command also waits for the memory, and the program may end meanwhile.
        arrived = job.watch("the new container", job.container)
        expect(arrived.node != source, f"it is still on {source}")
        self.fault_times.append(arrived.started())

    def speed_up(self) -> None:
        if not self.plan.case.gauge:
            resize = ("job", "resize", self.run.name, "--cpu-limit", 2)
            self.run.job.watch("a container", self.run.job.container)
            # If it is refused because the job is still being restored, the trial only takes longer.
            self.cluster.attempt(*resize)

    def judge(self) -> None:
        try:
            began, ended = self.run.job.watch("the end of the program", self.run.times)
        except Failure:
            self.summary = self.run.job.summary()
            if self.summary.get("stateReason", {}).get("code") != "resultInDoubt":
                raise
            self.outcome = Outcome.IN_DOUBT
            return
        self.summary = self.run.complete()
        if self.neighbour:
            self.neighbour.check_and_remove()
        self.differences = differences(self.run.files(), self.reference.files)
        if self.differences:
            is_accepted = list(self.differences) == ["shared.log"] and "/shared.log" in self.warnings()
            self.outcome = Outcome.ACCEPTED if is_accepted else Outcome.WRONG
        else:
            expect(not self.must_continue or began < self.fault_times[0], "the program began anew")
            self.outcome = Outcome.IDENTICAL if ended > self.fault_times[-1] else Outcome.MISSED
            self.run.place.remove()

    def warnings(self) -> str:
        return " ".join(self.summary.get("warnings", []))

    def evidence(self) -> str:
        lines = [*self.events, *[f"{name}: {text}" for name, text in self.differences.items()][:8]]
        lines.append(f"warnings: {self.warnings() or 'none'}")
        for job in self.jobs()[:1]:
            lines += [f"files: {self.run.place.folder}", job.history()]
        return f"{self.plan}: {self.outcome}\n" + textwrap.indent("\n".join(lines), "    ")
