"""StableAddressCost: a client on north3 calls instances on north3 and north2. It needs the machine's CPUs for itself."""

import json
import statistics

from cluster import Cluster, reachable
from expectations import Late, note
from isolation.tenants import HERE, PORT, THERE
from services.addresses import client_root, inner, running_client

GOAL = 1.1
ROUNDS = 5
REQUESTS = 2000
KINDS = {"kept": "a kept connection", "new": "a new connection for each request"}


def expect_ratios(cluster: Cluster, name: str, place: dict[str, str]) -> None:
    # With a small guarantee, either end would be measured while it waits for a CPU.
    resources = {"cpus": 1, "memory": "64MiB"}
    service = inner(cluster, name, constraints=place, resources=resources)
    image = cluster.image(client_root(cluster, "cc"))
    client = running_client(cluster, f"{name}-client", image=image, constraints=HERE, resources=resources)
    addresses = (service.show()["address"], service.instances("ready")[0]["address"])
    words = ("--", "/caller", "compare", *addresses, PORT, REQUESTS)
    rounds = [json.loads(client.command("exec", *words)) for _ in range(ROUNDS)]
    worst = 0.0
    for kind, text in KINDS.items():
        ratios = [stable / direct for stable, direct in (medians[kind] for medians in rounds)]
        direct = statistics.median(medians[kind][1] for medians in rounds)
        ratio = statistics.median(ratios)
        note(f"{text}: {ratio:.3f} times ({min(ratios):.3f} to {max(ratios):.3f}) the direct {direct * 1e6:.0f} us")
        worst = max(worst, ratio)
    if worst > GOAL:
        raise Late(f"a request through the stable address takes {worst:.3f} times as long, not at most {GOAL}")


def same_node(cluster: Cluster) -> None:
    """A request through a stable address takes at most 1.1 times as long as one to the instance, on the same node."""
    expect_ratios(cluster, "near", HERE)


def other_node(cluster: Cluster) -> None:
    """The same holds for an instance on another node."""
    expect_ratios(cluster, "far", THERE)


CHECKS = (reachable, same_node, other_node)
