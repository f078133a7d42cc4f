"""SmallTaskAddresses: reused containers of ordinary users in the cluster network."""

import json
from typing import Any

from cluster import ADMINISTRATOR, Cluster
from expectations import eventually, expect, expect_equal
from isolation.tenants import HERE, PORT, THERE, Job


def show_task(array: Job, index: int) -> dict[str, Any]:
    return array.cluster.ask("job", "show", f"{array.name}[{index}]", user=array.user)["job"]


def connect(cluster: Cluster, user: str, server: Job, count: int, **keys: Any) -> Job:
    """Runs an array whose tasks succeed if they reach a server."""
    tasks = {"indices": f"1-{count}", "reuse": True, "atOnce": 2}
    command = ("/tenant", "connect", server.address, PORT)
    array = Job(cluster, user, f"to-{server.name}", *command, array=tasks, constraints=HERE, **keys)
    eventually(f"the end of {array.name}", lambda: "endedUnixSeconds" in array.summary(), 120)
    return array


def accounts(cluster: Cluster) -> None:
    """Tasks reach their own account's containers, and another user's tasks right after them do not."""
    for name, place in (("near", HERE), ("far", THERE)):
        server = Job(cluster, "ada", name, constraints=place)
        server.answer()
        # A container's first connection can precede the update of the firewalls.
        own = connect(cluster, "ada", server, 100, retries={"limit": 2, "backoff": "100ms"})
        expect_equal("the number of ada's connections", own.summary()["counts"].get("done"), 100)
        other = connect(cluster, "bob", server, 6)
        for index in range(1, 7):
            message = show_task(other, index)["message"]
            expect("code 1" in message, f"task {index} of bob: {message}")


def handover(cluster: Cluster) -> None:
    """A container that replaces another is reachable, and only its removal frees its address."""
    client = Job(cluster, "ada", "client", constraints=THERE)
    client.await_state("running")
    array = Job(cluster, "ada", "servers", array={"indices": "1-2", "reuse": True, "atOnce": 1}, constraints=HERE)
    for index in (1, 2):
        address = eventually("an address", lambda index=index: show_task(array, index).get("address")).partition("/")[0]
        client.await_reaching(address)
        cluster.godwit("job", "cancel", f"servers[{index}]", "--grace", "1ms", user="ada")
    heir = eventually("a free address", lambda: Job(cluster, ADMINISTRATOR, "heir", network={"address": address}))
    records = cluster.folder.glob(f"*/state/containers/{array.id}-*/container.json")
    expect(not any(json.dumps(address) in record.read_text() for record in records), "a container has it still")
    expect_equal("the next job's address", heir.address, address)


CHECKS = (accounts, handover)
