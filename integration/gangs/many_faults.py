"""GangManyFaults: all kinds of faults; GODWIT_FAULTS says how many."""

import os

from cluster import Cluster
from faults import await_health, drain, failed_dump, killed_leader, killed_member, killed_node, preemption, survive
from gang import enable_network


def many_faults(cluster: Cluster) -> None:
    """No killed member, node or leader, no drain, preemption or failed dump changes the result."""
    await_health(cluster)
    faults = (killed_member, killed_node, killed_leader, drain, preemption, failed_dump)
    survive(cluster, faults, int(os.environ.get("GODWIT_FAULTS", "100")))


CHECKS = (enable_network, many_faults)
