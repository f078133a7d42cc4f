"""Mirrored jobs in a cluster with three voters."""

from expectations import eventually, expect
from mirror_site import Site
from world import World


def another_leader(world: World) -> None:
    """The leader dies while one job runs and one is pending; the next leader learns of their ends."""
    site = Site(world, voters=True)
    running = site.submit(f"#!/bin/sh\n{site.count('running')}\n{site.gate('running')}\necho done\n")
    site.await_state(running, "running")
    held = site.submit(f"#!/bin/sh\n#SBATCH --hold\n{site.count('held')}\n")
    number = eventually("the pending job", lambda: site.slurm.jobs("pending"))[0]["id"]
    world.kill_leader()
    site.open("running")
    world.login.run("scontrol", "release", number)
    for job, name in ((running, "running"), (held, "held")):
        site.await_state(job, "completed", 120)
        site.expect_runs(name, 1)
    expect("done" in site.log(running) and len(site.slurm.jobs("all")) == 2, f"Slurm has {site.slurm.jobs('all')}")


CHECKS = [another_leader]
