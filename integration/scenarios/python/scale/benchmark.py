"""ScaleBenchmark: each check measures some of the goals for a large cluster.

GODWIT_NODES is the number of hollow workers (100). Each runs GODWIT_RUNNING jobs (10, or fewer), and
GODWIT_WAITING more jobs wait (100 for each node).
GODWIT_JOBS short jobs (2000) and five times as many tasks are timed.
"""

import functools
import os
import time

from cluster import Cluster, resident_megabytes
from expectations import eventually, expect_equal, note
from scale import workers
from scale.driver import LASTING_PER_NODE, SHORT, Driver, driver_of

NETWORK = False
BASE_NODES = 100
NODES = int(os.environ.get("GODWIT_NODES", BASE_NODES))
WAITING = int(os.environ.get("GODWIT_WAITING", 100 * NODES))
JOBS = int(os.environ.get("GODWIT_JOBS", "2000"))
# All hollow workers share this machine, so together they make at most 100 sampling passes a second.
SAMPLING_SECONDS = max(5, NODES / 100)
COMPARED_NODES = 24
REST_SECONDS = 20
LATENCY_ROUNDS = 100
TASKS_AT_ONCE = 32


def resting_cores(driver: Driver) -> float:
    cost = driver.cost(lambda: time.sleep(REST_SECONDS))
    return cost.cpu_seconds / cost.seconds


def time_jobs(driver: Driver, count: int, *, as_array: bool = False, at_once: int = 0) -> None:
    rest = resting_cores(driver)
    cost = driver.cost(lambda: driver.run_short_jobs(count, as_array=as_array, at_once=at_once))
    gross, net = (1000 * (cost.cpu_seconds - cores * cost.seconds) / count for cores in (0, rest))
    note(
        f"{driver.fleet.size} nodes: {count / cost.seconds:.0f} {'tasks' if as_array else 'jobs'} a second; the leader "
        f"spends {gross:.2f} ms on each, or {net:.2f} ms beyond its {rest:.2f} cores at rest"
    )


def hollow_and_real(cluster: Cluster) -> None:
    """24 hollow and 24 real workers cost the leader the same, at rest and for jobs that arrive at the same rate."""
    driver = driver_of(cluster)

    def run_jobs(nodes: list[str]) -> None:
        for node in nodes:
            due = time.monotonic() + 0.25
            document = driver.document(f"paced-{time.monotonic_ns()}", 1, constraints={"node": node}, **SHORT)
            cluster.godwit("job", "submit", "-", text=document)
            time.sleep(max(0, due - time.monotonic()))
        time.sleep(3)
        driver.await_short_jobs()

    def measure(kind: str, nodes: list[str]) -> None:
        run_jobs(nodes)
        jobs = 5 * nodes
        work = driver.cost(lambda: run_jobs(jobs))
        rest = driver.cost(lambda: time.sleep(REST_SECONDS))
        note(
            f"{kind}: {1000 * work.cpu_seconds / len(jobs):.1f} ms and {work.bytes / len(jobs):.0f} bytes for a job; "
            f"at rest {1000 * rest.cpu_seconds / rest.seconds:.1f} ms and {rest.bytes / rest.seconds:.0f} bytes a second"
        )

    real = [workers.add_worker(cluster, f"real{number}") for number in range(COMPARED_NODES)]
    measure("real", [node.name for node in real])
    for node in real:
        driver.remove(node)
    group = driver.fleet.add(COMPARED_NODES, 1, sites=["north"], vcpus=os.cpu_count())
    measure("hollow", group.nodes)
    driver.fleet.stop(group)
    for name in group.nodes:
        eventually(f"the removal of {name}", lambda name=name: cluster.admin("node", "remove", name), 90, 1)


def baseline(cluster: Cluster) -> None:
    """The leader's CPU time for a job with 100 full nodes and no waiting job."""
    driver = driver_of(cluster)
    note(f"a worker in the empty cluster: {driver.worker_memory()}")
    driver.fleet.grow(min(NODES, BASE_NODES), SAMPLING_SECONDS)
    driver.fill(driver.fleet.size * LASTING_PER_NODE)
    time_jobs(driver, JOBS)


@functools.cache
def grown(cluster: Cluster) -> Driver:
    driver, running = driver_of(cluster), NODES * LASTING_PER_NODE
    steps = {
        f"{NODES} nodes have joined": lambda: driver.fleet.grow(NODES, SAMPLING_SECONDS),
        f"{running} jobs run": lambda: driver.fill(running),
        f"{WAITING} jobs wait": lambda: driver.fill(running, WAITING),
    }
    for outcome, step in steps.items():
        began = time.monotonic()
        step()
        note(f"{outcome} after {time.monotonic() - began:.0f} s")
    return driver


def rest(cluster: Cluster) -> None:
    """Without submissions the leader needs half a core and 4 GB."""
    driver = grown(cluster)
    hollow = [group.process.pid for group in driver.fleet.groups]
    before = sum(map(workers.cpu_seconds, hollow))
    note(f"leader: {resting_cores(driver):.2f} cores, {resident_megabytes([cluster.leader().process]):.0f} MB")
    cores = (sum(map(workers.cpu_seconds, hollow)) - before) / REST_SECONDS
    note(f"all hollow workers: {cores:.2f} cores, {resident_megabytes(hollow):.0f} MB")


def throughput(cluster: Cluster) -> None:
    """200 jobs or 1,500 tasks a second, at 1.5 times the baseline's cost; an uninvolved worker stays under 40 MB."""
    driver = grown(cluster)
    driver.expect_uninvolved(lambda: (time_jobs(driver, JOBS), time_jobs(driver, 5 * JOBS, as_array=True)))


def task_blocks(cluster: Cluster) -> None:
    """1,500 tasks a second if only 32 run at once, so that each node gets enough of them to form blocks."""
    time_jobs(grown(cluster), 10 * JOBS, as_array=True, at_once=TASKS_AT_ONCE)


def joining(cluster: Cluster) -> None:
    """A worker joins with 100 kB."""
    note(f"{grown(cluster).join_bytes() / 1000:.0f} kB")


def latency(cluster: Cluster) -> None:
    """The 99th percentile of commands is 250 ms."""
    times = grown(cluster).latencies(LATENCY_ROUNDS)
    note(", ".join(f"{name} {1000 * seconds:.0f} ms" for name, seconds in times.items()))


def voter_restarts(cluster: Cluster) -> None:
    """A killed voter is back within 30 s."""
    driver, leader = grown(cluster), cluster.leader()
    voter = next(cluster.nodes[name] for name in workers.VOTERS if name != leader.name)
    voter.kill()
    note(f"{driver.start_voter(voter):.1f} s")


def leader_killed(cluster: Cluster) -> None:
    """Writes resume within 2 s, and no job is frozen."""
    seconds, frozen = grown(cluster).kill_leader()
    note(f"a write after {seconds:.1f} s")
    expect_equal("the number of frozen jobs", frozen, 0)


def once(cluster: Cluster) -> None:
    """No job has run twice at once."""
    fleet = driver_of(cluster).fleet
    note(f"{fleet.count('start')} starts, {fleet.count('freeze')} freezes")
    fleet.expect_no_overlap()


CHECKS = [baseline, rest, throughput, task_blocks, joining, latency, leader_killed, voter_restarts, once]
if NODES == BASE_NODES:
    CHECKS.insert(0, hollow_and_real)
