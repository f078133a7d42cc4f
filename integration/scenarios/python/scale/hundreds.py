"""The checks of HollowWorkers: the goals for large clusters that are not timings."""

import functools
import os
import time

from cluster import Cluster
from expectations import Late, eventually, expect, expect_equal, note
from scale import workers
from scale.driver import DAY, SHORT, Driver, driver_of
from scale.hollow import overlaps

NETWORK = False
NODES = int(os.environ.get("GODWIT_NODES", "200"))
SAMPLING_SECONDS = 60
SHORT_JOBS = 50
JOIN_BYTES = 100_000
CUT_OFF_NODES = 4


@functools.cache
def grown(cluster: Cluster) -> Driver:
    driver = driver_of(cluster)
    driver.fleet.grow(NODES, SAMPLING_SECONDS)
    driver.fill(running=NODES)
    return driver


def uninvolved(cluster: Cluster) -> None:
    """Jobs and tasks run once each, and another worker receives, writes and stores nothing for them."""
    driver = grown(cluster)
    resting = driver.expect_uninvolved(lambda: time.sleep(5))
    working = driver.expect_uninvolved(
        lambda: (driver.run_short_jobs(SHORT_JOBS), driver.run_short_jobs(SHORT_JOBS, as_array=True))
    )
    expect(working < 2 * resting + 1000, f"it receives {working:.0f} bytes/s instead of {resting:.0f}")


def joining(cluster: Cluster) -> None:
    """A new worker receives less than 100 kB, and only the voters have the log."""
    received = grown(cluster).join_bytes()
    note(f"{received} bytes")
    expect(received < JOIN_BYTES, f"it received {received} bytes")
    expect_equal("the Raft group", workers.replicas(cluster), workers.VOTERS)


def problems(cluster: Cluster) -> None:
    """`status` shows the problem of any node, without calling it."""
    fleet = grown(cluster).fleet
    eventually("a healthy cluster", lambda: cluster.admin("status", "--check"))
    fleet.add(1, SAMPLING_SECONDS, problem="Overheated.")
    eventually("the problem", lambda: "Overheated." in cluster.admin("status"))


def leader_killed(cluster: Cluster) -> None:
    """A new leader renews all leases in time. Workers that are cut off freeze their jobs before these start again."""
    driver = grown(cluster)
    fleet = driver.fleet
    workers.add_machine("island")
    island = fleet.add(CUT_OFF_NODES, 1, workers.within("island"), sites=["site0"])
    spare = fleet.groups[0].nodes[0]
    cluster.admin("node", "cordon", spare)
    batch = driver.submit(CUT_OFF_NODES, DAY, constraints={"node": [*island.nodes, spare]}, **SHORT)
    driver.lasting += CUT_OFF_NODES
    driver.await_count("starts", lambda: fleet.count("start", batch), CUT_OFF_NODES)
    cluster.admin("node", "undrain", spare)
    starts = fleet.count("start")
    workers.set_plugged("island", is_plugged=False)
    seconds, frozen = driver.kill_leader(cut_off_batch=batch)
    note(f"a write after {seconds:.1f} s")
    driver.await_count("starts", lambda: fleet.count("start", batch), 2 * CUT_OFF_NODES)
    workers.set_plugged("island", is_plugged=True)
    eventually("the end of the old containers", lambda: fleet.count("end", batch) == CUT_OFF_NODES, 90)
    expect(overlaps([event for event in fleet.events if event.kind != "freeze"]), "the record cannot show an overlap")
    fleet.expect_no_overlap()
    note(f"{fleet.count('start')} starts and {fleet.count('freeze')} freezes, without an overlap")
    if frozen:
        raise Late(f"{frozen} jobs of connected workers were frozen")
    expect_equal("the number of new starts", fleet.count("start") - starts, CUT_OFF_NODES)


CHECKS = [uninvolved, joining, problems, leader_killed]
