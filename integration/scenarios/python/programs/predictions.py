"""PredictedDeadlines: what `godwit-sim estimates` measures, with real programs beside a greedy neighbour."""

import itertools
import random
import subprocess
import time
from dataclasses import dataclass
from functools import cache
from typing import Any

from cluster import Cluster
from expectations import Late, expect, expect_equal, expect_in_time, note
from programs.places import Place

# Each writes the file `result`. A step of a job runs one of them once.
PROGRAMS = {
    "gzip": "seq 600000 | gzip -9n | sha256sum >result",
    "awk": "awk 'BEGIN { for (i = 0; i < 4000000; i++) s += i % 7; print s }' >result",
    "sort": "seq 400000 | LC_ALL=C sort --parallel=1 -S 64M -k1.3 | sha256sum >result",
}
PROGRESS = {"pattern": r"step (\d+)/(\d+)"}


@dataclass
class Run:
    """What `job explain` says of a job."""

    explained: dict[str, Any]

    @property
    def job(self) -> dict[str, Any]:
        return self.explained["job"]

    def events(self, kind: str) -> list[dict[str, Any]]:
        return [event for event in self.explained["decisions"] if event["kind"] == kind]

    def reserved(self) -> float:
        """The vCPU seconds that were allocated to it."""
        samples = self.explained["samples"]
        times = [self.job["startedUnixSeconds"], *(sample["timeUnixSeconds"] for sample in samples)]
        spans = zip(samples, itertools.pairwise(times), strict=True)
        return sum(sample.get("allocationVcpus", 0) * (end - start) for sample, (start, end) in spans)


@cache
def place(cluster: Cluster) -> Place:
    return Place(cluster, "volume", "predictions")


@cache
def reference(cluster: Cluster, program: str) -> tuple[float, str]:
    """The seconds and the result of one step outside a container."""
    began = time.monotonic()
    subprocess.run(["bash", "-ec", f"for i in 1 2 3; do {PROGRAMS[program]}; done"], cwd=cluster.folder, check=True)
    return (time.monotonic() - began) / 3, (cluster.folder / "result").read_text()


def loop(steps: object, step: str) -> str:
    return f'n={steps}; for ((i = 1; i <= n; i++)); do {step}; echo "step $i/$n"; done'


def submit(cluster: Cluster, name: str, script: str, **keys: Any) -> None:
    cluster.submit(name, command=["bash", "-ec", script], **place(cluster).keys, **keys)


def finished(cluster: Cluster, name: str) -> Run:
    cluster.godwit("job", "wait", name)
    return Run(cluster.ask("job", "explain", name, "--all"))


def start_neighbour(cluster: Cluster, name: str) -> None:
    """Its weight leaves a job without a guarantee about half a vCPU."""
    cpus = round(cluster.ask("node", "show")["node"]["capacityVcpus"])
    script = f"for i in $(seq {2 * cpus}); do sha256sum /dev/zero & done; wait"
    submit(cluster, name, script, resources={"cpus": cpus}, weight=2 * cpus - 1)


def compute(cluster: Cluster, name: str, program: str, seconds: float, **keys: Any) -> Run:
    """Runs a program for about so many seconds, which its job file does not show, and checks its result."""
    step, result = reference(cluster, program)
    folder = place(cluster).folder
    (folder / "steps").write_text(str(max(1, round(seconds / step))))
    (folder / "result").unlink(missing_ok=True)
    submit(cluster, name, loop("$(cat steps)", PROGRAMS[program]), **keys)
    run = finished(cluster, name)
    expect_equal(f"the result of {name}", (folder / "result").read_text(), result)
    return run


def expect_punctual(runs: list[Run]) -> None:
    missed = [run.job["name"] for run in runs if run.job["endedUnixSeconds"] > run.job["deadlineUnixSeconds"]]
    alarms = [event["sentence"] for run in runs for event in run.events("deadlineAtRisk")]
    note(f"{len(missed)} of {len(runs)} deadlines missed, {len(alarms)} alarms")
    if missed or alarms:
        raise Late(f"missed: {missed}; alarms: {alarms}")


def expect_frugal(runs: list[Run]) -> None:
    ratio = sum(run.reserved() for run in runs) / sum(run.job["consumedCpuSeconds"] for run in runs)
    note(f"{ratio:.2f} vCPU seconds reserved per CPU second used")
    if ratio > 1.3:
        raise Late(f"{ratio:.2f} times the CPU time used was reserved")


def history(cluster: Cluster) -> None:
    """From its third run on, a job that takes 15 to 20 s meets a bare deadline, with little CPU reserved in vain."""
    lengths = random.Random(1)

    def run_each(number: int) -> list[Run]:
        objective = {"deadline": "32s"}
        return [
            compute(cluster, f"{name}-{number}", name, lengths.uniform(15, 20), objective=objective)
            for name in PROGRAMS
        ]

    run_each(1)
    run_each(2)
    start_neighbour(cluster, "beside-history")
    # A virtual machine can lose half of its speed for a while, and then no allocation saves a single thread.
    runs = [run for run in run_each(3) + run_each(4) if run.job["consumedCpuSeconds"] < 26]
    if len(runs) < 4:
        raise Late(f"only {len(runs)} of 6 runs took about their usual CPU time")
    expect_punctual(runs)
    expect_frugal(runs)


def progress(cluster: Cluster) -> None:
    """The first run of a job that prints its progress meets a bare deadline."""
    for program in PROGRAMS:
        reference(cluster, program)
    start_neighbour(cluster, "beside-progress")
    keys = {"objective": {"deadline": "52s"}, "progress": PROGRESS}
    runs = [compute(cluster, f"first-{program}", program, 30, **keys) for program in PROGRAMS]
    expect_punctual(runs)
    expect_frugal(runs)


def late_jobs(cluster: Cluster) -> None:
    """A job that waits, hangs, has one thread or outlasts its run time is at risk, and says why, before half time."""
    spin = "while ((SECONDS < 62)); do :; done"
    cases = {
        "waits": (loop(62, "sleep 1"), {"cpuTime": "3s"}, {}, "measured speed"),
        "slow": (loop(75, "sleep 1"), {}, {"progress": PROGRESS}, "I/O"),
        "hangs": (loop(35, "sleep $((i == 8 ? 30 : 1))"), {}, {"progress": PROGRESS}, "no progress"),
        "serial": (spin, {"cpuTime": "80s"}, {"resources": {"cpus": 2}}, "one thread"),
        "timed": (
            loop(75, "sleep 1"),
            {"runTime": "10s"},
            {"progress": PROGRESS, "resources": {"cpus": 0.1}},
            "measured speed",
        ),
    }
    for name, (script, work, keys, _) in reversed(cases.items()):
        submit(cluster, name, script, objective={"deadline": "60s"} | work, **keys)
    for name, (_, _, _, cause) in cases.items():
        run = finished(cluster, name)
        alarms = run.events("deadlineAtRisk")
        expect(alarms, f"{name} was never at risk: {run.explained['decisions']}")
        delay = alarms[0]["timeUnixSeconds"] - run.job["submittedUnixSeconds"]
        note(f"{name}, after {delay:.0f} of 60 s: {alarms[0]['sentence']}")
        expect_in_time(f"the warning of {name}", delay, 30)
        said = " ".join(event["sentence"] for event in alarms + run.events("warned"))
        expect(cause in said, f"the history of {name} does not say '{cause}': {said}")


def waiting_jobs(cluster: Cluster) -> None:
    """A job that only waits raises no alarm if its run time or progress shows that it will be in time."""
    submit(cluster, "run-time", "sleep 25", objective={"runTime": "30s", "deadline": "5m"}, resources={"cpus": 0.5})
    submit(cluster, "generous", loop(25, "sleep 1"), objective={"cpuTime": "30s", "deadline": "45s"}, progress=PROGRESS)
    runs = [finished(cluster, name) for name in ("run-time", "generous")]
    expect_punctual(runs)


CHECKS = (history, progress, late_jobs, waiting_jobs)
