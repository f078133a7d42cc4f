"""GangCheckpoints: the checkpoint commands on a gang, and agents that end at the worst moment."""

import os
import signal
import statistics
import subprocess
import sys
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import Cluster, is_running
from expectations import eventually, expect, expect_in_time, note
from gangs.faults import await_health, drain, first_process, killed_member, node_of, restart
from gangs.gang import Gang, allow_checkpoints, shared
from gangs.ring import MEMBERS, Ring, expect_undisturbed_results

ON_REQUEST = {"interval": "6h"}


def generations(cluster: Cluster, *words: str) -> list[tuple[str, int]]:
    listed = cluster.ask("checkpoint", "list", *words).get("checkpoints", [])
    return [(one["jobName"], one["checkpoint"]["generation"]) for one in listed]


def commands(cluster: Cluster) -> None:
    """The commands act on whole generations, also of a paused gang with two ranks in each member."""
    ring = Ring(cluster, "whole", checkpoint=ON_REQUEST, nodes={"count": MEMBERS, "ranks": 2})
    with ring.explaining():
        ring.await_progress()
        ring.command("pause")
        ring.command("checkpoint")
        ring.command("resume")
        ring.await_progress()
        for words, remedy in (
            (("job", "checkpoint", "whole[1]"), "'whole'"),
            (("job", "restore", "whole[1]"), "'whole'"),
            (("checkpoint", "remove", "whole[1]", 1), "'whole'"),
            (("job", "migrate", "whole"), "'whole[0]'"),
            (("checkpoint", "export", "whole", "--out", ring.folder / "tar"), "--stop"),
        ):
            done = cluster.attempt(*words)
            expect(done.returncode and remedy in done.stderr, f"{words}: {done.stderr}")
        ring.command("migrate", member=1)
        ring.command("checkpoint", "--stop")
        expect(ring.summary()["state"] == "suspended" and not ring.processes(1), "it still runs")
        expect(generations(cluster) == [("whole", 1), ("whole", 2)], str(generations(cluster)))
        ring.await_copies()
        verdicts = cluster.godwit("checkpoint", "verify", "whole")
        expect(verdicts.count("north") >= 2 * MEMBERS, verdicts)
        ring.command("restore")
        ring.await_progress()
        ring.expect_no_repeat(1)
        ring.command("restore", "--generation", 1)
        ring.await_progress()
        expect(ring.trace()[-1].number < len(ring.trace()), "it did not go back")
        cluster.godwit("checkpoint", "remove", "whole", 1)
        cluster.godwit("trash", "restore", "whole")
        expect(generations(cluster, "whole") == [("whole", 1), ("whole", 2)], "it is not restored")
        cluster.godwit("checkpoint", "remove", "whole", 1)
        cluster.godwit("trash", "empty", "whole", "--yes")
        expect(generations(cluster, "whole[2]") == [("whole[2]", 2)], "a part is left")
        ring.finish()


def in_array(cluster: Cluster) -> None:
    """One gang of an array is suspended and restored with its memory, and the other is left alone."""
    script = """
        read token </proc/sys/kernel/random/uuid
        record() { echo $token >>/shared/token$GODWIT_TASK_INDEX$GODWIT_MEMBER; }
        record; until [ -e /shared/swept ]; do sleep 0.2; done; record
    """
    allow_checkpoints(cluster)
    array = Gang(cluster, "sweep", "sh", "-c", script, nodes=2, array=2, checkpoint=ON_REQUEST)

    def tokens() -> list[list[str]]:
        return [file.read_text().split() for file in sorted(shared(cluster).glob("token[01][01]"))]

    def states() -> list[str]:
        return [array.summary(task)["state"] for task in (0, 1)]

    eventually("both gangs", lambda: states() == ["running", "running"] and sum(map(len, tokens())) == 4, 90)
    before = tokens()
    cluster.godwit("job", "checkpoint", "sweep[1]", "--stop")
    expect(states() == ["running", "suspended"], str(states()))
    listed = [one for one in generations(cluster) if one[0].startswith("sweep")]
    expect(listed == [("sweep[1]", 1)], str(listed))
    cluster.godwit("job", "restore", "sweep[1]")
    (shared(cluster) / "swept").touch()
    expect(array.await_state("completed")["counts"] == {"done": 2}, "members count as tasks")
    expect(tokens() == [first * 2 for first in before], f"the members wrote {tokens()} after {before}")


def killed_agents(cluster: Cluster) -> None:
    """An agent that is killed at any step of a stopping checkpoint neither loses the job nor leaves it locked."""
    await_health(cluster)
    ring = Ring(cluster, "crash", checkpoint=ON_REQUEST)
    with ring.explaining(), ThreadPoolExecutor() as pool:
        ring.await_progress()
        began = time.monotonic()
        ring.command("checkpoint")
        duration = time.monotonic() - began
        for step in range(1, 7):
            node = node_of(ring, step % MEMBERS)
            request = pool.submit(cluster.attempt, "job", "checkpoint", ring.name, "--stop")
            time.sleep(duration * step / 6)
            node.kill()
            restart(cluster, node)
            # The agent may have died before the request reached the log.
            if request.result().returncode:
                cluster.attempt("job", "checkpoint", ring.name, "--stop")
            ring.await_state("suspended")
            ring.command("restore")
            ring.await_progress()
        expect_undisturbed_results(cluster, ring.finish())


def shutdown(cluster: Cluster) -> None:
    """When a member's machine shuts down, the gang resumes on the other nodes and repeats nothing."""
    await_health(cluster)
    ring = Ring(cluster, "reboot", checkpoint=ON_REQUEST)
    with ring.explaining():
        ring.await_progress()
        node = node_of(ring, 1)
        systemctl = node.folder / "bin/systemctl"
        running = systemctl.read_text()
        systemctl.write_text(running.replace("running", "stopping"))
        os.kill(node.process, signal.SIGTERM)
        eventually("the end of the agent", lambda: not is_running(node.process), 90)
        systemctl.write_text(running)
        ring.await_attempt(1)
        ring.await_progress()
        ring.expect_no_repeat(1)
        restart(cluster, node)
        ring.finish()


def reaches(sender: int, ring: Ring, member: int) -> bool:
    """Whether a datagram from the network namespace of a process arrives at a member."""
    counters = Path(f"/proc/{first_process(ring, member)[0]}/net/snmp")

    def undelivered() -> str:
        return [line for line in counters.read_text().splitlines() if line.startswith("Udp:")][1].split()[2]

    before, address = undelivered(), ring.summary(member)["address"].partition("/")[0]
    script = f"from socket import *; socket(AF_INET, SOCK_DGRAM).sendto(b'x', ('{address}', 9))"
    subprocess.run(["nsenter", "--target", str(sender), "--net", sys.executable, "-c", script], check=True)
    time.sleep(1)
    return undelivered() != before


def frozen_member(cluster: Cluster) -> None:
    """A member that was frozen on an unplugged node cannot reach the next attempt when the node is plugged in again."""
    await_health(cluster)
    ring = Ring(cluster, "fenced", checkpoint=ON_REQUEST)
    with ring.explaining():
        ring.await_progress()
        # A node that has just returned may not have been ready for a member.
        if node_of(ring, 2) is node_of(ring, 0):
            ring.command("migrate", member=2)
        ring.command("checkpoint")
        ring.await_copies()
        node, home, (old,) = node_of(ring, 2), node_of(ring, 0), first_process(ring, 2)
        expect(reaches(old, ring, 0), "the probe does not work")
        subprocess.run(["integration/harness/sites", "unplug", os.environ["GODWIT_SITES"], node.name], check=True)
        try:
            # Its agent would soon kill the container.
            node.kill()
            ring.await_attempt(1)
            ring.await_progress()
        finally:
            subprocess.run(["integration/harness/sites", "plug", os.environ["GODWIT_SITES"], node.name], check=True)
        since = len(ring.trace())
        # So that the lost node's route to it is still right.
        if node_of(ring, 0) is not home:
            ring.command("migrate", "--to", home.name, member=0)
        expect(not any(reaches(old, ring, 0) for _ in range(3)), "the frozen member has reached the next attempt")
        restart(cluster, node)
        eventually("the end of the frozen member", lambda: not is_running(old))
        ring.await_progress()
        ring.expect_no_repeat(since)
        ring.finish()


def during_launch(cluster: Cluster) -> None:
    """A gang is restored from checkpoints that were taken while mpirun was starting its ranks."""
    ring = Ring(cluster, "early", checkpoint=ON_REQUEST)
    with ring.explaining():
        eventually("a checkpoint", lambda: ring.command("checkpoint", "--stop"), pause=0)
        note(f"the first checkpoint came after {len(ring.trace())} steps")
        ring.command("restore")
        ring.command("checkpoint")
        killed_member(ring, 0)
        ring.await_progress()


def standstill(cluster: Cluster) -> None:
    """A small gang stands still for less than 2 s in a drain."""
    await_health(cluster)
    ring = Ring(cluster, "drained", checkpoint=ON_REQUEST)
    times = []
    with ring.explaining():
        ring.await_progress()
        for turn in range(int(os.environ.get("GODWIT_FAULTS", "9"))):
            since = len(ring.trace())
            drain(ring, turn % MEMBERS)
            ring.await_progress()
            times.append(ring.standstill(since))
            events = cluster.ask("job", "show", ring.reference(turn % MEMBERS))["recentDecisions"]
            frozen = [event["sentence"] for event in events if "downtimeSeconds" in str(event)][-1]
            note(f"the job stood still for {times[-1]:.2f} s. {frozen}")
        ring.expect_no_repeat(1)
        ring.finish()
    expect_in_time("the median standstill", statistics.median(times), 2)


def isolated(cluster: Cluster) -> None:
    """Members in user namespaces keep their connections, also over the loopback, as mpirun has them to its ranks."""
    with tarfile.open(archive := cluster.folder / "busybox.tar", "w") as packed:
        packed.add("/bin/busybox", "busybox")
    script = """
        count() { i=0; while sleep 0.2; do echo $((i += 1)); done; }
        if [ "$GODWIT_MEMBER" = 1 ]; then until count | nc member-0 9000; do :; done; fi
        sleep 9999 | nc -l -p 9001 >/received &
        until netstat -ltn | grep -q 9001; do sleep 0.1; done
        sleep 9999 | nc -l -p 9000 | nc 127.0.0.1 9001
    """
    keys = {"image": {"rootfsArchive": str(archive)}, "mounts": [], "nodes": 2, "checkpoint": ON_REQUEST}
    gang = Gang(cluster, "private", "/busybox", "sh", "-c", script, **keys)
    gang.await_state("running")

    def received() -> list[int]:
        return [int(word) for word in gang.command("exec", "--", "/busybox", "cat", "/received").split()]

    for verb, member in (("checkpoint", None), ("restore", None), ("migrate", 0)):
        eventually("a connection", received)
        gang.command(verb, member=member)
        count = len(received())
        eventually(f"more lines after `job {verb}`", lambda count=count: len(received()) > count + 5)
    numbers = received()
    expect(numbers == list(range(1, len(numbers) + 1)), str(numbers))


CHECKS = [commands, in_array, killed_agents, shutdown, frozen_member]
CHECKS += [during_launch, standstill, isolated]
