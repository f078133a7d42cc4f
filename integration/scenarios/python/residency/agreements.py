"""Agreements: the user's personal account is given sites; north2 and south1 run jobs."""

import json
import time

from cluster import USER, Cluster
from expectations import eventually, expect, expect_equal
from residency.residency import PRINT, RANDOM, await_state, create, document, explain, link, show, submit
from services.autoscaling import add_machine_class, machines, route_to_machines

# The machines need no addresses for containers.
NETWORK = False
IDLE = "while :; do sleep 1; done"


def agree(cluster: Cluster, *sites: str) -> None:
    cluster.admin("account", "set", USER, *(f"--site={site}" for site in sites))


def start(cluster: Cluster, name: str) -> str:
    """Starts a job of 0.1 vCPUs, and returns its site."""
    # Without a limit, it would be expected to end as soon as the account's earlier jobs did.
    submit(cluster, name, IDLE, None, timeLimit="1h")
    return await_state(cluster, name, "running")["node"].rstrip("0123456789")


def await_explanation(cluster: Cluster, name: str, text: str) -> None:
    eventually(f"{text!r} about {name}", lambda: expect(text in (said := explain(cluster, name)), said) or True)


def limits(cluster: Cluster) -> None:
    """The preferred site is filled to its limit, then the other; a further job says why it waits, and starts later."""
    agree(cluster, "south,preference=10,cpus=0.2", "north,cpus=0.1")
    expect_equal("the sites", [start(cluster, name) for name in ("a", "b", "c")], ["south", "south", "north"])
    submit(cluster, "d", "echo done", None)
    await_explanation(cluster, "d", "0.10 vCPUs at site north, 0.20 vCPUs at site south")
    expect("south: 0.2" in cluster.godwit("account", "show", USER), "the account does not show its sites")
    expect("may have" in cluster.godwit("job", "migrate", "c", "--to", "south", status=1), "no cause")
    expect_equal("the state of d", show(cluster, "d")["state"], "queued")
    cluster.godwit("job", "cancel", "a", "--grace", "1ms")
    expect_equal("the node of d", await_state(cluster, "d")["node"], "south1")
    expect_equal("its log", cluster.godwit("job", "logs", "d"), "done\n")


def refusals(cluster: Cluster) -> None:
    """A job for another site, or beyond every limit, is refused; so are bad terms, and a user's own change."""
    agree(cluster, "north,cpus=1")
    for keys, text in (({"constraints": {"site": "south"}}, "only these sites: north"), ({"resources": {"cpus": 2}}, "never")):
        done = cluster.attempt("job", "submit", "-", text=json.dumps(document(cluster, "true", None) | {"name": "no"} | keys))
        expect(done.returncode and text in " ".join(done.stderr.split()), str(done))
    for site in ("north,south", "north,cpus=many", "north,preference=101", "north,memory=1GiB", ""):
        cluster.admin("account", "set", USER, f"--site={site}", status=2)
    cluster.godwit("account", "set", USER, "--all-sites", status=6)
    agree(cluster, "north,cpus=1", "south")
    submit(cluster, "anywhere", "true", None, constraints={"site": "south"})
    await_state(cluster, "anywhere")


def copy(cluster: Cluster) -> None:
    """The files cross the link when they are copied, and not when the job runs; restricted data is not copied."""
    cluster.admin("account", "set", USER, "--all-sites")
    north = ("--agent", cluster.nodes["north2"].address)
    create(cluster, "public", RANDOM, "--replicas", 1, *north)
    create(cluster, "scans", "secret", "--site", "north", *north)
    expect("may not leave" in cluster.godwit("dataset", "copy", "scans", "--to", "south", status=1), "no cause")
    cluster.godwit("dataset", "copy", "public", "--to", "south", user="ada", status=3)
    with link("the copy", carries_data=True):
        cluster.godwit("dataset", "copy", "public", "--to", "south", "--wait")
    with link("the job"):
        submit(cluster, "reader", PRINT + " | wc -c", "public", constraints={"site": "south"})
        await_state(cluster, "reader")
    expect_equal("the bytes that it read", int(cluster.godwit("job", "logs", "reader")), len(RANDOM))

    def sites() -> list[str]:
        holders = cluster.ask("dataset", "show", "public")["dataset"]["versions"][0]["holders"]
        return [node.rstrip("0123456789") for node in holders]

    expect_equal("the sites of its holders", sites(), ["north", "south"])
    cluster.godwit("dataset", "copy", "public", "--to", "south", "--remove")
    expect_equal("the sites of its holders", sites(), ["north"])


def machine(cluster: Cluster) -> None:
    """A machine starts only once the account may use its site, and has quota there."""
    route_to_machines(cluster)
    add_machine_class(cluster, "--cpus", 1, "--boot", "3s")
    try:
        agree(cluster, "north,cpus=0.1")
        expect_equal("the site", start(cluster, "first"), "north")
        submit(cluster, "elastic", "echo done", None, constraints={"labels": {"godwit-class": "extra"}})
        for sites, text in ((["north,cpus=0.1"], "0.10 vCPUs at site north"), (["south"], "Waits for a node")):
            agree(cluster, *sites)
            await_explanation(cluster, "elastic", text)
            time.sleep(3)
            expect(not machines(cluster), f"a machine was started with {sites}")
        agree(cluster, "north,cpus=0.2")
        expect_equal("its node", await_state(cluster, "elastic")["node"], "extra-1")
    finally:
        cluster.admin("scale", "set", "extra", "--maximum", 0)
    eventually("the end of the machine", lambda: not machines(cluster), 120)


CHECKS = (limits, refusals, copy, machine)
