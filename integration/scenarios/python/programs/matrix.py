"""RecoveredPrograms: every program, in every place, under every fault. `README.md` has the variables."""

import atexit
import functools
import os
import subprocess
from collections.abc import Collection
from pathlib import Path

from cluster import Cluster, Node
from expectations import eventually, expect, expect_in_time, note
from programs.cases import CASES
from programs.faults import PACE, crash, early_crash, inflict, lost_node, migration, perform
from programs.goals import expect_all, is_identical, print_table
from programs.job import Job
from programs.places import PLACES, SOURCES, Place
from programs.trial import Plan, Trial

DEADLINE = 300
finished: list[Trial] = []


def chosen(variable: str, known: Collection[str]) -> list[str]:
    words = os.environ.get(variable, "").split() or list(known)
    expect(set(words) <= set(known), f"{variable} can have: {' '.join(known)}")
    return words


def plans(fault: str, names: Collection[str] = CASES, places: Collection[str] = PLACES) -> list[Plan]:
    return [
        Plan(CASES[name], place, fault)
        for name in chosen("GODWIT_CASES", CASES)
        for place in chosen("GODWIT_PLACES", PLACES)
        if name in names and place in places and not (CASES[name].is_sbatch and place == "volume")
    ]


def crashes(cluster: Cluster) -> None:
    """After a killed container, all files are identical."""
    finished.extend(trials := inflict(cluster, crash, plans("crash")))
    expect_all(trials, is_identical)


def early_crashes(cluster: Cluster) -> None:
    """A job that is killed before its first checkpoint begins anew with the files that it found the first time."""
    names = ("xz", "xz-each", "sqlite-wal", "stdout", "locked")
    finished.extend(trials := inflict(cluster, early_crash, plans("early", names), PACE / 2))
    expect_all(trials, is_identical)


def migrations(cluster: Cluster) -> None:
    """After a migration, all files are identical and there is no warning."""
    finished.extend(trials := inflict(cluster, migration, plans("migration")))
    expect_all(trials, lambda trial: is_identical(trial) and not trial.warnings())


def node_loss(cluster: Cluster) -> None:
    """After a lost node, all files are identical, although the next node cannot read that node's journals."""
    finished.extend(trials := inflict(cluster, lost_node, plans("lost node")))
    expect_all(trials, is_identical)
    gangs = [trial for trial in trials if trial.plan.case.members > 1]
    expect_all(gangs, lambda trial: not trial.warnings())


def transmitted(node: Node) -> int:
    lines = Path(f"/proc/{node.process}/net/dev").read_text().splitlines()
    return next(int(line.split()[9]) for line in lines if line.split()[0] == "eth0:")


def bytes_sent(cluster: Cluster) -> None:
    """A migration of several processes sends at most 1.2 times their memory, as the source's interface counts."""
    sent: dict[Trial, int] = {}

    def one_by_one(_: Cluster, trials: list[Trial]) -> None:
        for trial in trials:
            # By then the workers have started.
            trial.first_moment = 0.6
            trial.pauses = False
            trial.perform(Trial.prepare, Trial.start)
            before = {name: transmitted(node) for name, node in cluster.nodes.items()}
            trial.perform(Trial.migrate, Trial.speed_up, Trial.judge)
            if source := trial.migration.get("from"):
                sent[trial] = transmitted(cluster.nodes[source]) - before[source]

    trials = inflict(cluster, one_by_one, plans("migration", ("joblib", "r-cluster", "make")))
    expect_all(trials, is_identical)
    for trial in trials:
        memory = int(trial.migration["rawBytes"])
        text = f"{trial.plan}: {memory / 2**20:.0f} MiB were sent as {sent[trial] / 2**20:.0f} MiB"
        expect(sent[trial] <= 1.2 * memory, text)
        note(text)


def deadline(cluster: Cluster) -> None:
    """R and GROMACS with a deadline are killed, restored and migrated, and end in time with identical files."""

    def await_restore(trial: Trial) -> None:
        trial.reach(0.1)
        eventually("the restore", lambda: trial.run.job.summary()["state"] == "running")

    def both(_: Cluster, trials: list[Trial]) -> None:
        for trial in trials:
            trial.first_moment = 0.15 + trial.first_moment / 3
            trial.pauses = False
        start = functools.partial(Trial.start, objective={"cpuTime": "3s", "deadline": f"{DEADLINE}s"})
        perform(trials, Trial.prepare, start, Trial.checkpoint, Trial.kill, await_restore, Trial.migrate, Trial.judge)

    trials = inflict(cluster, both, plans("deadline", ("r", "gromacs")), 2 * PACE)
    expect_all(trials, lambda trial: is_identical(trial) and not trial.warnings())
    for trial in trials:
        took = trial.summary["endedUnixSeconds"] - trial.summary["submittedUnixSeconds"]
        expect_in_time(str(trial.plan), took, DEADLINE)
        expect(trial.summary.get("condition") == "met", f"{trial.plan}: {trial.summary}")
        note(f"{trial.plan}: identical after {took:.0f} s of {DEADLINE} s")


def vforks(cluster: Cluster) -> None:
    """A job can be checkpointed although it is nearly always starting a process."""
    place = Place(cluster, "mount", "vforks")
    subprocess.run(["cc", "-o", place.folder / "vforks", SOURCES / "vforks.c"], check=True)
    job = Job.submit(cluster, "vforks", "./vforks", place.keys)
    job.watch("its start", (place.folder / "started").exists)
    for _ in range(3):
        job.command("checkpoint")
    job.cancel()


atexit.register(lambda: finished and print_table(finished))
CHECKS = (crashes, early_crashes, migrations, vforks, bytes_sent, deadline, node_loss)
