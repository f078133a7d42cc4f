"""Estimates: one node of one vCPU."""

import json
import shutil
from typing import Any

from cluster import ADMINISTRATOR, USER, Cluster
from expectations import eventually, expect, expect_equal


def document(cluster: Cluster, name: str, seconds: float, **objective: str) -> str:
    job = {"name": name, "image": cluster.image(), "command": ["/web", "burn", "1", str(seconds)]}
    return json.dumps(job | {"objective": objective})


def plan(cluster: Cluster, text: str, user: str = USER) -> dict[str, Any]:
    return json.loads(cluster.godwit("job", "plan", "-", "--output", "json", text=text, user=user))


def await_end(cluster: Cluster, name: str) -> dict[str, Any]:
    eventually(f"the end of {name}", lambda: cluster.ask("job", "show", name)["job"]["state"] == "completed", 120)
    return cluster.ask("job", "show", name)["job"]


def history(cluster: Cluster, name: str) -> str:
    return " ".join(cluster.godwit("job", "explain", name).split())


def earlier_runs(cluster: Cluster) -> None:
    """The first run has no guarantee; the next is admitted with the CPU time of the first, also after a restart."""
    cluster.submit("fit-1", "burn", 1, 4, objective={"deadline": "5m"})
    expect("Nothing is guaranteed yet" in history(cluster, "fit-1"), history(cluster, "fit-1"))
    await_end(cluster, "fit-1")
    cluster.ingress.kill()
    cluster.ingress.start()
    text = document(cluster, "fit", 4, deadline="25s")
    reply = eventually("a plan", lambda: plan(cluster, text))
    seconds = reply["work"][0]["cpuSeconds"]
    expect(seconds["low"] < 4 < seconds["high"] < 8, f"the estimate of 4 s is {seconds}")
    expect("from 1 earlier run" in reply["admission"]["reason"], str(reply))
    expect(not plan(cluster, text, ADMINISTRATOR).get("work"), "another user gets the estimate")
    refusal = cluster.godwit("job", "submit", "-", text=document(cluster, "fit", 4, deadline="3s"), status=4)
    expect("1 earlier run" in refusal and "Allow more time" in refusal, refusal)
    warned = cluster.attempt("job", "plan", "-", text=document(cluster, "fit", 4, deadline="5m", cpuTime="1s"))
    expect("objective.cpuTime" in warned.stderr, f"there is no warning: {warned.stderr}")
    cluster.submit("greedy", "burn", 8, weight=100)
    cluster.submit("fit-2", "burn", 1, 4, objective={"deadline": "25s"})
    expect_equal("the verdict", cluster.ask("job", "show", "fit-2")["admission"]["verdict"], "VERDICT_FEASIBLE")
    expect_equal("the deadline", await_end(cluster, "fit-2")["condition"], "met")
    cluster.godwit("job", "cancel", "greedy")


def progress(cluster: Cluster) -> None:
    """A first run is admitted while it runs, from the steps that it prints."""
    shutil.copy("/bin/busybox", cluster.root)
    script = "for i in $(/busybox seq 60); do /web burn 1 0.25; echo step $i/60; done"
    cluster.submit(
        "steps",
        command=["/busybox", "sh", "-c", script],
        objective={"deadline": "5m"},
        progress={"pattern": r"step (\d+)/(\d+)"},
    )
    expect_equal("the deadline", await_end(cluster, "steps")["condition"], "met")
    for wanted in ("from the job's progress", "now guaranteed"):
        expect(wanted in history(cluster, "steps"), history(cluster, "steps"))


def siblings(cluster: Cluster) -> None:
    """An array gets its estimate from its first tasks."""
    cluster.submit("scans", "burn", 1, 1, array="1-8", objective={"deadline": "10m"})
    await_end(cluster, "scans")
    expect("Estimated CPU time per task" in history(cluster, "scans"), history(cluster, "scans"))


def flag(cluster: Cluster) -> None:
    """Two runs of one command share their history, although `godwit run` gives them different names."""
    cluster.godwit("run", "--deadline", "5m", cluster.image()["rootfsArchive"], "/web", "burn", 1, 3)
    refusal = cluster.attempt("run", "--deadline", "2s", cluster.image()["rootfsArchive"], "/web", "burn", 1, 3)
    expect(refusal.returncode != 0, "3 s of work are accepted for a deadline of 2 s")
    expect("1 earlier run" in " ".join(refusal.stderr.split()), refusal.stderr)


def waiting(cluster: Cluster) -> None:
    """A job or array that uses almost no CPU is not admitted for less than the time for which it waits."""
    shutil.copy("/bin/busybox", cluster.root)
    command = ["/busybox", "sleep", "8"]
    cluster.submit("fetch", command=command)
    await_end(cluster, "fetch")
    job = {"name": "fetch", "image": cluster.image(), "command": command}
    refusal = cluster.godwit("job", "submit", "-", text=json.dumps(job | {"objective": {"deadline": "6s"}}), status=4)
    expect("expected to wait" in refusal, refusal)
    for keys, verdict in (({}, "FEASIBLE"), ({"array": 2}, "FEASIBLE"), ({"array": 10}, "BEST_EFFORT")):
        admission = plan(cluster, json.dumps(job | keys | {"objective": {"deadline": "60s"}}))["admission"]
        expect_equal(f"the verdict with {keys}", admission["verdict"], f"VERDICT_{verdict}")
        expect(admission["reason"].count("1 earlier run") == 1, admission["reason"])


CHECKS = (earlier_runs, progress, siblings, flag, waiting)
