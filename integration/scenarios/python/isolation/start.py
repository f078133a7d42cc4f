"""IsolationBenchmark: how much later an isolated container runs than one of an administrator."""

import statistics
import time

from cluster import ADMINISTRATOR, Cluster
from expectations import expect_in_time, note
from isolation.tenants import Job

ROUNDS = 20
# The first figure is without the cluster network.
NETWORK = False


def start_seconds(cluster: Cluster, user: str) -> float:
    job = Job(cluster, user, "timed")
    # The record has the moment; asking meanwhile would take a processor from the start.
    time.sleep(0.2)
    summary = job.await_state("running")
    job.command("cancel", "--grace", "1ms")
    job.await_state("cancelled")
    cluster.jobs.remove(job.id)
    time.sleep(0.1)
    return summary["startedUnixSeconds"] - summary["submittedUnixSeconds"]


def compare(cluster: Cluster) -> None:
    # The first pair unpacks the image.
    pairs = [(start_seconds(cluster, ADMINISTRATOR), start_seconds(cluster, "ada")) for _ in range(ROUNDS + 1)][1:]
    plain, isolated = (statistics.median(times) for times in zip(*pairs, strict=True))
    note(f"plain {plain * 1000:.1f} ms, isolated {isolated * 1000:.1f} ms, ratio {isolated / plain:.2f}")
    expect_in_time("an isolated start", isolated, plain * 1.5)


def loopback(cluster: Cluster) -> None:
    """From submission to a running container, without the cluster network."""
    compare(cluster)


def address(cluster: Cluster) -> None:
    """The same with the cluster network, in which only the isolated container gets an address."""
    cluster.admin("network", "enable")
    compare(cluster)


CHECKS = [loopback, address]
