"""Jobs with `resources.maxMemory` on two nodes of 3 GiB; north1 is the only voter."""

import time

from cluster import Cluster, resident_megabytes
from expectations import eventually, expect, expect_equal
from memory.grower import Grower

LEADER, WORKER = "north1", "north2"
THERE = {"node": WORKER}


def fill(cluster: Cluster, node: str, free: int = 64) -> Grower:
    """Reserves all but `free` MiB of a node, until the job is released."""
    job = Grower(cluster, f"fill-{node}", 1, 0, "signal", memory=3072 - free, maximum=None, constraints={"node": node})
    job.await_start()
    return job


def in_place(cluster: Cluster) -> None:
    """A program that fills 2 GiB as fast as it can grows from 64 MiB in its first container."""
    job = Grower(cluster, "burst", 2048, 0)
    expect_equal("its container", job.expect_undisturbed()["incarnation"], 1)
    expect(1024 < job.limit() <= 3072, f"its limit is {job.limit()} MiB")
    expect("memory limit was raised" in " ".join(job.command("explain").split()), job.history())


def page_cache(cluster: Cluster) -> None:
    """Writing and reading a large file raises no limit."""
    job = Grower(cluster, "reader", 200, 0, "file")
    expect_equal("its state", job.await_end()["state"], "completed")
    expect_equal("its limit", job.limit(), 64)


def migrates(cluster: Cluster) -> None:
    """A job on a full node continues on another one."""
    job = Grower(cluster, "mover", 200, 1000, "signal")
    source = job.await_start()
    fill(cluster, source)
    job.release()
    expect(job.expect_undisturbed()["node"] != source, "it has stayed on the full node")
    expect("stops with a checkpoint" not in job.history(), job.history())


def waits(cluster: Cluster) -> None:
    """A job that no node has memory for gives up its own, and resumes from a checkpoint when there is enough."""
    filler = fill(cluster, WORKER)
    job = Grower(cluster, "waiter", 200, 1000, constraints=THERE)
    eventually("its checkpoint", lambda: "to wait for more memory" in job.history())
    eventually("the end of its process", lambda: job.process() is None)
    filler.release()
    job.expect_undisturbed()


def competing(cluster: Cluster) -> None:
    """Jobs that outgrow their nodes at the same time all complete, and repeat no work."""
    for node in cluster.nodes:
        # Growth leaves 307 MiB of these to the system.
        fill(cluster, node, free=640)
    jobs = [Grower(cluster, f"rival-{size}", size, 500, "signal") for size in range(150, 310, 20)]
    for job in jobs:
        job.await_start()
    for job in jobs:
        job.release()
    for job in jobs:
        job.expect_undisturbed()
    expect(any("to wait for more memory" in job.history() for job in jobs), "no job had to wait")


def restarts(cluster: Cluster) -> None:
    """A job without checkpoints is held near its limit for a minute, and then restarts with more."""
    filler = fill(cluster, WORKER)
    job = Grower(cluster, "repeater", 400, 2000, constraints=THERE, checkpoint={"recovery": "restart"})
    eventually("its wait", lambda: "frozen" in job.summary()["message"])
    # Longer than a hold that no agent renews.
    time.sleep(35)
    used = resident_megabytes([eventually("its process", job.process)])
    expect(used < 150, f"it uses {used:.0f} MB of a full node")
    eventually("its restart", lambda: "restarts with more memory" in job.history(), seconds=60)
    filler.release()
    expect_equal("its state", job.await_end()["state"], "completed")
    expect_equal("its starts", job.count("start"), 2)


def paused(cluster: Cluster) -> None:
    """More memory does not thaw a job that was paused while it waited."""
    filler = fill(cluster, WORKER)
    job = Grower(cluster, "sleeper", 100, 1000, constraints=THERE, checkpoint={"recovery": "restart"})
    eventually("its wait", lambda: "frozen" in job.summary()["message"])
    job.command("pause")
    steps = job.count("step")
    filler.release()
    eventually("a higher limit", lambda: job.limit() > 64)
    time.sleep(3)
    expect_equal("its steps", job.count("step"), steps)
    job.command("resume")
    job.expect_undisturbed()


def bounds(cluster: Cluster) -> None:
    """A job fails at its `maxMemory` and at its account's quota, and is told which it was."""
    cluster.admin("account", "set", "small", "--memory", "200MiB", "--add-member", "ada")
    jobs = {
        "resources.maxMemory": Grower(cluster, "capped", 400, 2000, maximum=200),
        "quota of account 'small'": Grower(cluster, "poor", 400, 2000, owner="ada"),
    }
    for words, job in jobs.items():
        summary = job.await_end()
        expect(words in summary["message"], summary["message"])
        expect_equal("its starts and results", [job.count("start"), job.count("intact")], [1, 0])
        expect(job.limit() <= 200, f"its limit is {job.limit()} MiB")


def completes_without_leader(cluster: Cluster, node: str) -> None:
    job = Grower(cluster, f"on-{node}", 200, 500, "signal", constraints={"node": node}, onPartition="continue")
    job.await_start()
    # The agent's next sample lets the hold expire.
    time.sleep(3)
    cluster.nodes[LEADER].kill()
    job.release()
    eventually("the end of its program", lambda: job.process() is None, seconds=60)
    cluster.nodes[LEADER].start()
    job.expect_undisturbed()


def leader_away(cluster: Cluster) -> None:
    """A job that outgrows its limit completes while there is no leader."""
    completes_without_leader(cluster, WORKER)


def agent_away(cluster: Cluster) -> None:
    """A job that outgrows its limit completes while its node has no agent."""
    # On the only voter, so that nobody declares the node lost meanwhile.
    completes_without_leader(cluster, LEADER)


def quota_without_agent(cluster: Cluster) -> None:
    """A job with a memory quota stays frozen while its node has no agent, and grows afterwards."""
    cluster.admin("account", "set", "small", "--memory", "1GiB", "--add-member", "ada")
    job = Grower(
        cluster, "held", 400, 2000, "signal", owner="ada", constraints={"node": LEADER}, onPartition="continue"
    )
    job.await_start()
    time.sleep(3)
    cluster.nodes[LEADER].kill()
    job.release()
    time.sleep(40)
    process = job.process()
    used = resident_megabytes([process]) if process else None
    cluster.nodes[LEADER].start()
    expect(used is not None and used < 150, f"it ran on above its limit, and uses {used} MB")
    job.expect_undisturbed()


CHECKS = [
    in_place,
    page_cache,
    migrates,
    waits,
    competing,
    restarts,
    paused,
    bounds,
    leader_away,
    agent_away,
    quota_without_agent,
]
