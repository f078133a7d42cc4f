"""An agent is killed at each step of the migration of a job with a stand-in GPU. CRIU is the real one."""

import contextlib
from collections.abc import Callable
from pathlib import Path

from cluster import Cluster
from expectations import eventually, expect, note
from gpu.cuda_job import CUDAJob, await_held, fault, other
from gpu.stand_in import Driver

# Where a step is done, and the file that shows that it has begun; a driver call is held instead.
STEPS = {
    "inspect": ("source", None),
    "lock": ("source", None),
    "checkpoint": ("source", None),
    "criu_dump": ("source", "migration/images/pages-*.img"),
    "handover": ("source", "migration/held"),
    "init": ("destination", None),
    "criu_restore": ("destination", "criu/restore.log"),
    "restore": ("destination", None),
    "unlock": ("destination", None),
}


def has_file(cluster: Cluster, job: CUDAJob, driver: Driver, pattern: str) -> bool:
    dumps = Path("/dev/shm").glob(f"godwit-scenario-*-{driver.node}/{job.id}-*-{pattern}")
    return any(dumps) or any(cluster.nodes[driver.node].folder.glob(f"state/containers/{job.id}-*/{pattern}"))


def crash(victim: str, step: str) -> Callable[[Cluster], None]:
    def check(cluster: Cluster) -> None:
        job = CUDAJob(cluster, check.__name__.replace("_", "-"))
        sides = {"source": (source := job.driver()), "destination": other(source)}
        side, pattern = STEPS[step]
        agent = cluster.nodes[sides[victim].node]
        with contextlib.ExitStack() as holds:
            # The migration cannot end before the kill.
            holds.enter_context(fault(sides["destination"], "unlock.hold"))
            if not pattern:
                holds.enter_context(fault(sides[side], f"{step}.hold"))
            # An agent that was just restarted may still be suspected.
            eventually("a migration", lambda: job.command("migrate", "--to", sides["destination"].node, "--detach"))
            if pattern:
                eventually(step, lambda: has_file(cluster, job, sides[side], pattern), pause=0.01)
            else:
                await_held(sides[side], step)
            agent.kill()
            # The call of the dead agent's helper takes effect only when the next agent is there.
            agent.start()
            eventually("the next agent", lambda: cluster.godwit("node", "show", agent.name, "--agent", agent.address))
        job.await_settled()
        gpu, driver = job.await_work(), job.driver()
        expect(gpu in driver.uuids, f"it computes on {gpu}, which is not on {driver.node}")
        note(f"it runs on the {'source' if driver.node == source.node else 'destination'}")

    check.__name__ = f"{victim}_at_{step}"
    check.__doc__ = "The job runs on, once, with its GPU memory."
    return check


CHECKS = [crash(victim, step) for step in STEPS for victim in ("source", "destination")]
