"""Pilots of a cluster with three voters."""

from expectations import eventually, expect
from pilot_site import PilotSite
from world import World


def another_leader(world: World) -> None:
    """The leader dies while a job runs and a pilot waits in the queue; the next one takes over both."""
    site = PilotSite(world, voters=True)
    site.set_class(time_limit="90s", drain_time="20s")
    first = site.submit(timeLimit="1h")
    site.await_running(first)
    site.slurm.administer("update", "partition=main", "state=down")
    second = site.submit(0.1, 1, timeLimit="20s")
    eventually("a pilot in the queue", lambda: site.slurm.jobs("pending"))
    world.kill_leader()
    site.slurm.administer("update", "partition=main", "state=up")
    world.godwit("job", "wait", second, "--timeout", "100s")
    site.expect_counting(first)
    names = [pilot["name"] for pilot in site.slurm.jobs("all")]
    expect(names[:2] == ["godwit-ada--pilots-1", "godwit-ada--pilots-2"], f"the pilots are {names}")
    site.await_running(first, 2, seconds=150)
    site.expect_counting(first)
    tokens = [pilot["comment"] for pilot in site.slurm.jobs("all")]
    expect(len(set(tokens)) == len(tokens), f"a pilot was submitted twice: {tokens}")


CHECKS = [another_leader]
