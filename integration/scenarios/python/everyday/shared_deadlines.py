"""Deadlines of arrays, workflows and runs: one node of one vCPU."""

import json
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from cluster import Cluster
from expectations import eventually, expect, expect_equal


def burner(cluster: Cluster, name: str, **keys: Any) -> dict[str, Any]:
    """A job that uses 2 s of CPU time."""
    return {"name": name, "image": cluster.image(), "command": ["/web", "burn", "1", "2"]} | keys


def submit(cluster: Cluster, document: dict[str, Any]) -> None:
    cluster.godwit("job", "submit", "-", text=json.dumps(document))


def show(cluster: Cluster, name: str) -> dict[str, Any]:
    return cluster.ask("job", "show", name)["job"]


def is_admitted(cluster: Cluster, name: str) -> bool:
    return cluster.ask("job", "show", name)["admission"]["verdict"] == "VERDICT_FEASIBLE"


def expect_done(cluster: Cluster, name: str, by: float) -> None:
    eventually(f"the end of {name}", lambda: show(cluster, name)["state"] == "completed", by - time.time() + 10)
    job = show(cluster, name)
    expect(job["endedUnixSeconds"] <= by, f"{name} is late: {job}")
    expect_equal("the condition", job["condition"], "met")


@contextmanager
def full_node(cluster: Cluster) -> Iterator[None]:
    """Endless tasks hold the node's vCPU, so no other task starts without a guarantee."""
    cluster.submit("greedy", "burn", 8, array=3, weight=100)
    try:
        eventually("a greedy task", lambda: show(cluster, "greedy").get("startedUnixSeconds"))
        yield
    finally:
        cluster.godwit("job", "cancel", "greedy")
        eventually("the end of the greedy tasks", lambda: show(cluster, "greedy")["state"] == "cancelled")


def array(cluster: Cluster) -> None:
    """A late array gets a warning, and an admitted one is on time as a whole, also if its agent restarts."""
    with full_node(cluster):
        late = burner(cluster, "late", array=8, objective={"cpuTime": "2s", "deadline": "10s"})
        for verb in ("plan", "submit"):
            result = cluster.attempt("job", verb, "-", text=json.dumps(late))
            expect_equal(f"the status of {verb}", result.returncode, 0)
            expect("may miss its deadline" in result.stderr, result.stderr)
        cluster.godwit("job", "cancel", "late")
        submit(cluster, burner(cluster, "scans", array=8, objective={"cpuTime": "2s", "deadline": "60s"}))
        deadline = time.time() + 60
        cluster.ingress.kill()
        cluster.ingress.start()
        expect_done(cluster, "scans", deadline)


def time_of_day(cluster: Cluster) -> None:
    """An array with only a time of day is admitted after its first tasks."""
    deadline = (time.time() // 60 + 3) * 60
    clock = time.strftime("%H:%M", time.localtime(deadline))
    submit(cluster, burner(cluster, "slides", array=8, objective={"deadline": clock}))
    expect(abs(show(cluster, "slides")["deadlineUnixSeconds"] - deadline) < 5, str(show(cluster, "slides")))
    eventually("the admission", lambda: is_admitted(cluster, "slides"))
    expect_done(cluster, "slides", deadline)


def scheduled_workflow(cluster: Cluster) -> None:
    """A workflow with a deadline alone learns from its first run, and the second is on time on a full node."""
    jobs = [burner(cluster, "fetch"), burner(cluster, "scan", array=3, after=["fetch"])]
    schedule = "R/2100-01-01T00:00Z/P1D"
    submit(cluster, {"workflow": "etl", "schedule": schedule, "objective": {"deadline": "60s"}, "jobs": jobs})
    cluster.godwit("job", "trigger", "etl")
    expect_done(cluster, "etl[1]", time.time() + 60)
    with full_node(cluster):
        cluster.godwit("job", "trigger", "etl")
        expect_done(cluster, "etl[2]", time.time() + 60)
    cluster.godwit("job", "cancel", "etl")


def update(cluster: Cluster) -> None:
    """A waiting array and a running job meet the deadlines that they get later."""
    with full_node(cluster):
        submit(cluster, burner(cluster, "later", array=4, objective={"cpuTime": "2s", "deadline": "1d"}))
        cluster.submit("slow", "burn", 1, 8)
        eventually("the start", lambda: show(cluster, "slow")["state"] == "running")
        cluster.godwit("job", "update", "slow", "--deadline", "2s", "--cpu-time", "8s", status=4)
        cluster.godwit("job", "update", "slow", "--deadline", "25s", "--cpu-time", "8s")
        expect_done(cluster, "slow", time.time() + 25)
        expect(not show(cluster, "later").get("startedUnixSeconds"), "a distant deadline has displaced other tasks")
        cluster.godwit("job", "update", "later", "--deadline", "30s")
        expect_done(cluster, "later", time.time() + 30)


CHECKS = (array, time_of_day, scheduled_workflow, update)
