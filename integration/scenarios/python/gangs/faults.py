"""GangFaults: an MPI program gives the result of an undisturbed run after faults at random moments.

GODWIT_SEED repeats the order of the faults, their members and the pauses between them.
"""

import contextlib
import os
import random
import signal
import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from pathlib import Path

from cluster import Cluster, Node
from expectations import eventually, expect, note
from gangs.ring import MEMBERS, Ring, Step, expect_undisturbed_results

Fault = Callable[[Ring, int], None]

SEED = int(os.environ.get("GODWIT_SEED") or random.randrange(10**6))
# Short, so that many faults hit a checkpoint or its copies.
INTERVAL = 3


def node_of(ring: Ring, member: int) -> Node:
    return ring.cluster.nodes[ring.summary(member)["node"]]


def kill(processes: list[int]) -> None:
    for process in processes:
        with contextlib.suppress(ProcessLookupError):
            os.kill(process, signal.SIGKILL)


def first_process(ring: Ring, member: int) -> list[int]:
    """The one whose end takes the whole container with it."""
    found = []
    for process in ring.processes(member):
        with contextlib.suppress(OSError):
            lines = Path(f"/proc/{process}/status").read_text().splitlines()
            found += [process for line in lines if line.startswith("NSpid:") and line.split()[-1] == "1"]
    return found


def restart(cluster: Cluster, node: Node) -> None:
    node.start()
    await_health(cluster)


def await_health(cluster: Cluster) -> None:
    eventually("a healthy cluster", lambda: not cluster.ask("status").get("problems"), 90, pause=0.5)


def killed_member(ring: Ring, member: int) -> None:
    attempt = ring.attempt()
    kill(first_process(ring, member))
    ring.await_attempt(attempt)


def kill_node(ring: Ring, member: int) -> Node:
    nodes = [node_of(ring, number) for number in range(MEMBERS)]
    node = nodes[member]
    processes = [one for number in range(MEMBERS) if nodes[number] is node for one in first_process(ring, number)]
    node.kill()
    kill(processes)
    return node


def rebooted_node(ring: Ring, member: int) -> None:
    """The node is killed, and is back before it is declared lost."""
    attempt = ring.attempt()
    restart(ring.cluster, kill_node(ring, member))
    ring.await_attempt(attempt)


def killed_node(ring: Ring, member: int) -> None:
    """The node comes back only when the gang runs without it."""
    attempt = ring.attempt()
    node = kill_node(ring, member)
    ring.await_attempt(attempt)
    ring.await_progress()
    restart(ring.cluster, node)


def killed_leader(ring: Ring, _: int) -> None:
    leader = ring.cluster.leader()
    leader.kill()
    restart(ring.cluster, leader)


def drain(ring: Ring, member: int) -> None:
    """Only the members of that node get new containers."""
    before = [ring.summary(number) for number in range(MEMBERS)]
    node = before[member]["node"]

    def has_left(number: int) -> bool:
        summary = ring.summary(number)
        return summary["node"] != node and "migration" not in summary

    try:
        ring.cluster.admin("node", "drain", node)
        for number in (number for number, old in enumerate(before) if old["node"] == node):
            eventually(f"the migration of member {number}", lambda number=number: has_left(number), 90, pause=0.5)
    finally:
        ring.cluster.admin("node", "undrain", node)
    for number, old in enumerate(before):
        is_kept = old["node"] == node or ring.summary(number)["incarnation"] == old["incarnation"]
        expect(is_kept, f"member {number} was restarted")


def preemption(ring: Ring, member: int) -> None:
    """A job with a deadline needs the member's whole node."""
    attempt, cluster = ring.attempt(), ring.cluster
    name, node = f"urgent-{len(cluster.jobs)}", node_of(ring, member).name
    objective = {"cpuTime": "1s", "deadline": "3m"}
    cluster.submit(name, "serve", exclusive=True, objective=objective, constraints={"node": node})
    eventually(f"the start of {name}", lambda: cluster.ask("job", "show", name)["job"]["state"] == "running", 90, 0.5)
    cluster.godwit("job", "cancel", name, "--grace", "1ms")
    ring.await_attempt(attempt)


def failed_dump(ring: Ring, member: int) -> None:
    """CRIU fails for one member, while the others are dumped to be stopped."""
    mark = ring.folder / f"obstruct-{member}"
    mark.touch()
    ring.await_progress()
    done = ring.cluster.attempt("job", "checkpoint", ring.name, "--stop")
    mark.unlink()
    expect(done.returncode and f"Member {member}" in " ".join(done.stderr.split()), done.stdout + done.stderr)
    # Until a checkpoint works again, no deadline is admitted that needs the gang's preemption.
    ring.await_progress()
    eventually("a good checkpoint", lambda: ring.cluster.attempt("job", "checkpoint", ring.name).returncode == 0, 60, 0.5)


ROLLBACKS = (killed_member, rebooted_node, killed_node)
ALL_FAULTS = (*ROLLBACKS, killed_leader, drain, preemption, failed_dump)


def survive(cluster: Cluster, faults: Sequence[Fault], count: int) -> None:
    """Each job gets every fault once, since one that is lost again and again waits longer each time."""
    note(f"GODWIT_SEED={SEED}")
    draw = random.Random(SEED)
    steps: list[Step] = []
    standstills: dict[str, list[float]] = defaultdict(list)
    for first in range(0, count, len(faults)):
        ring = Ring(cluster, f"ring-{first}", checkpoint={"interval": f"{INTERVAL}s"})
        with ring.explaining():
            ring.await_progress()
            ring.command("checkpoint")
            if killed_node in faults:
                ring.await_copies()
            for fault in draw.sample(faults, len(faults))[: count - first]:
                time.sleep(draw.uniform(0, INTERVAL))
                since, member = len(ring.trace()), draw.randrange(MEMBERS)
                ring.faults.append(f"{fault.__name__} of member {member}")
                fault(ring, member)
                ring.await_progress()
                if fault not in ROLLBACKS:
                    ring.expect_no_repeat(since)
                standstills[fault.__name__].append(ring.standstill(since))
            steps += ring.finish()
    expect_undisturbed_results(cluster, steps)
    note(f"{count} faults, and {len(steps)} steps with the checksums of an undisturbed run")
    for name, times in sorted(standstills.items()):
        note(f"{len(times)} x {name}: stood still for {statistics.median(times):.2f} s, at most {max(times):.2f} s")


def few_faults(cluster: Cluster) -> None:
    """A killed member, a failed dump, a drain and a preemption do not change the result."""
    survive(cluster, (killed_member, failed_dump, drain, preemption), 4)


CHECKS = (few_faults,)
