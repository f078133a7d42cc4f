"""RemoteGPUBenchmark: what Godwit adds to the run time of a PoCL-Remote client and its server."""

import statistics
import time

from cluster import Cluster
from expectations import expect_in_time, note
from gpu import pocl
from gpu.remote import Client, in_network_of, prepare


def against_a_pair_by_hand(cluster: Cluster) -> None:
    """From submission to end, a job takes at most 1.1 times as long as the same pair started by hand."""
    root, rounds = prepare(cluster), 400
    gpu_node, other = cluster.nodes["north3"], cluster.nodes["north1"]
    # This unpacks the images, which the pair by hand does not need.
    Client(cluster, "warm", rounds=1).expect_result()
    by_hand, submitted = [], []
    for run in range(3):
        machines = in_network_of(gpu_node.process), in_network_of(other.process)
        by_hand.append(pocl.time_by_hand(root, rounds, gpu_node.address, *machines))
        began = time.monotonic()
        client = Client(cluster, f"timed-{run}", rounds=rounds)
        client.command("wait")
        submitted.append(time.monotonic() - began)
        client.expect_result()
    own, peer = statistics.median(submitted), statistics.median(by_hand)
    note(f"{rounds} rounds, median of three: {own:.2f} s as a job, {peer:.2f} s by hand, {own / peer:.2f} times")
    expect_in_time("the job", own, 1.1 * peer)


CHECKS = [against_a_pair_by_hand]
