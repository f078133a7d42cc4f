"""Mirrored jobs against a real Slurm: each runs exactly once, whatever fails."""

from expectations import eventually, expect
from mirror_site import NODE, Site
from world import World

site: Site


def prepare(world: World) -> None:
    """Starts a Slurm that forgets jobs after ten seconds, and agents with a short lease."""
    global site
    site = Site(world, "cluster.partitionTimeout=10s", slurm="MinJobAge=10")


def replace_sbatch(world: World, ending: str) -> None:
    """The next `sbatch` submits its job, and then does this in place of answering."""
    shim = world.write("shims/sbatch", f'#!/bin/sh\nrm "$0"\n/usr/bin/sbatch "$@" >/dev/null\n{ending}\n', 0o700)
    world.cleanups.append(lambda: shim.unlink(missing_ok=True))


def lost_answer(world: World) -> None:
    """The job is found by its token when `sbatch` reports a timeout."""
    replace_sbatch(world, "echo 'sbatch: error: Socket timed out on send/recv operation' >&2; exit 1")
    job = site.submit(f"#!/bin/sh\n{site.count('lost')}\n{site.gate('lost')}\n")
    site.await_state(job, "running")
    expect(len(site.slurm.jobs()) == 1, f"Slurm has {site.slurm.jobs()}")
    site.open("lost")
    site.await_state(job, "completed")
    site.expect_runs("lost", 1)


def late_submission(world: World) -> None:
    """A submission that reaches Slurm after the agent has repeated it does not run the script."""
    late = f'({site.gate("late")}; /usr/bin/sbatch "$@") >/dev/null 2>&1 &'
    world.write("shims/sbatch", f'#!/bin/sh\nrm "$0"\n{late}\necho "Socket timed out" >&2; exit 1\n', 0o700)
    job = site.submit(f"#!/bin/sh\n{site.count('twice')}\n{site.gate('twice')}\n")
    site.await_state(job, "running", 90)
    site.open("late")
    eventually("the other one's end", lambda: any(job in each["comment"] for each in site.slurm.jobs("failed,cancelled")))
    site.open("twice")
    site.await_state(job, "completed")
    site.expect_runs("twice", 1)


def killed_while_submitting(world: World) -> None:
    """The agent dies inside `sbatch`, and returns after Slurm has run and forgotten the job."""
    replace_sbatch(world, "sleep 600")
    job = site.submit(f"#!/bin/sh\n{site.count('forgotten')}\necho spoke\nexit 5\n")
    eventually("the script's run", (world.user_home / "forgotten.runs").exists)
    site.agent.kill()
    eventually("Slurm's forgetting", lambda: not site.slurm.jobs("all"), 120)
    site.agent.start()
    message = site.await_state(job, "failed", 90)["message"]
    expect("exit code 5" in message and site.log(job).count("spoke") == 1, f"it failed with: {message}")
    site.expect_runs("forgotten", 1)


def lost_node(world: World) -> None:
    """A job outlasts the loss of its node with a whole log, and one that is cancelled meanwhile is ended later."""
    kept = site.submit(f"#!/bin/sh\n{site.count('kept')}\necho before\n{site.gate('kept')}\necho after\n")
    dropped = site.submit("#!/bin/sh\nsleep 600\n")
    eventually("the log", lambda: "before" in site.log(kept))
    site.await_state(dropped, "running")
    site.agent.kill()
    eventually("the node's loss", lambda: f"Node {NODE} " in site.show(kept)["message"], 120)
    world.godwit("job", "cancel", dropped)
    site.await_state(dropped, "cancelled")
    site.agent.start()
    eventually("the cancellation in Slurm", lambda: len(site.slurm.jobs()) == 1, 90)
    eventually("the state from Slurm", lambda: site.show(kept)["message"].endswith("is running."))
    site.open("kept")
    site.await_state(kept, "completed")
    expect(site.log(kept).split() == ["before", "after"], f"the log is {site.log(kept)!r}")
    site.expect_runs("kept", 1)
    eventually("the removal of the folders", lambda: not site.folders())


def no_leader(world: World) -> None:
    """A job that ends while the cluster has no leader is reported to the next one."""
    job = site.submit(f"#!/bin/sh\n{site.count('alone')}\n{site.gate('alone')}\n")
    site.await_state(job, "running")
    world.daemons["home"].kill()
    site.open("alone")
    eventually("its end in Slurm", lambda: not site.slurm.jobs())
    world.daemons["home"].start()
    site.await_state(job, "completed", 120)
    site.expect_runs("alone", 1)


def slurm_is_down(world: World) -> None:
    """A job that is submitted while Slurm's controller is down waits, and says why."""
    site.slurm.controller.kill()
    try:
        job = site.submit(f"#!/bin/sh\n{site.count('down')}\n")
        eventually("the warning", lambda: "keeps trying" in world.godwit("job", "explain", job), 120)
    finally:
        site.slurm.controller.start()
    site.await_state(job, "completed", 120)
    site.expect_runs("down", 1)


def requeued(world: World) -> None:
    """A job that Slurm requeues stays one job, with the log of both runs."""
    job = site.submit(f"#!/bin/sh\necho run ${{SLURM_RESTART_COUNT:-0}}\n{site.gate('requeued')}\n")
    eventually("the log", lambda: "run 0" in site.log(job))
    # A controller that was killed may list ended jobs again.
    number = max((one["id"] for one in site.slurm.jobs()), key=int)
    site.slurm.administer("requeue", number)
    eventually("the state pending", lambda: "is pending" in site.show(job)["message"], 90)
    site.open("requeued")
    # Slurm fails a job that starts in the second in which its last credential was revoked.
    site.slurm.administer("update", f"JobId={number}", "StartTime=now+3")
    shown = site.await_state(job, "completed", 180)
    expect(shown["incarnation"] == 1 and "run 1" in site.log(job), f"it is {shown}")
    expect("run 0" in world.godwit("job", "logs", job), "the first run's log is gone")


CHECKS = [lost_answer, late_submission, killed_while_submitting, lost_node, no_leader, slurm_is_down, requeued]
