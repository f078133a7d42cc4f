"""SmallTaskBenchmark: an ordinary user's rate of small tasks beside an administrator's, with the cluster network."""

import statistics

from cluster import ADMINISTRATOR, USER, Cluster
from expectations import eventually, expect_equal, expect_in_time, note
from isolation.tenants import Job
from tasks.arrays import await_no_containers

ROUNDS = 3
GOAL = 0.8


def array_seconds(cluster: Cluster, user: str, count: int, kibibytes: int, *, reuse: bool) -> float:
    """From the submission to the end of an array whose tasks print so much."""
    tasks = {"indices": f"1-{count}", "reuse": reuse}
    array = Job(cluster, user, "timed", "/tenant", "print", kibibytes, array=tasks, resources={"cpus": 1})
    # The record has the moment; asking often would take a processor from the tasks.
    eventually("the end of the array", lambda: "endedUnixSeconds" in array.summary(), 600, 2)
    summary = array.summary()
    expect_equal("the number of completed tasks", summary["counts"].get("done"), count)
    await_no_containers(cluster)
    return summary["endedUnixSeconds"] - summary["submittedUnixSeconds"]


def compare(cluster: Cluster, count: int, kibibytes: int = 0, *, reuse: bool = True) -> None:
    users = (ADMINISTRATOR, USER)
    # These runs unpack the image on every node.
    for user in users:
        array_seconds(cluster, user, 20, kibibytes, reuse=reuse)
    pairs = [[array_seconds(cluster, user, count, kibibytes, reuse=reuse) for user in users] for _ in range(ROUNDS)]
    plain, isolated = (statistics.median(times) for times in zip(*pairs, strict=True))
    rates = f"administrator {count / plain:.0f}/s, user {count / isolated:.0f}/s"
    note(f"{count} tasks: {rates}, ratio {plain / isolated:.2f}")
    if reuse:
        expect_in_time("the user's array", isolated, plain / GOAL)


def reused(cluster: Cluster) -> None:
    """Tasks that do nothing, with `reuse`."""
    compare(cluster, 5000)


def printing(cluster: Cluster) -> None:
    """Tasks that print a line, which counts against the user's limit on logs."""
    compare(cluster, 5000, 1)


def separate(cluster: Cluster) -> None:
    """Tasks with a container each, for which there is no goal."""
    compare(cluster, 100, reuse=False)


CHECKS = (reused, printing, separate)
