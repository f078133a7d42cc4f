"""GangManyFaults: all kinds of faults; GODWIT_FAULTS says how many."""

import os

from cluster import Cluster
from gangs.faults import ALL_FAULTS, await_health, survive


def many_faults(cluster: Cluster) -> None:
    """No killed member, node or leader, no drain, preemption or failed dump changes the result."""
    await_health(cluster)
    survive(cluster, ALL_FAULTS, int(os.environ.get("GODWIT_FAULTS", "100")))


CHECKS = (many_faults,)
