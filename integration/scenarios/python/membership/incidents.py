"""Changed addresses, lost databases and a lost quorum, handled as operating/cluster.md says."""

import os
import signal
import subprocess
import time

from cluster import Cluster, Node, is_running
from expectations import eventually, expect, expect_equal

STALE = "has had no contact with a leader"
ON_SMALL_DISK = 'cd "$0" && mount -t tmpfs -o size=900m,mode=700 disk "$0" && cp -a . "$0" && cd / && exec "$@"'


def await_whole(cluster: Cluster) -> None:
    """Waits for a healthy cluster in which all nodes vote, at their present addresses."""

    def is_whole() -> bool:
        cluster.godwit("status", "--check")
        expect_equal("the voters", cluster.ask("status")["voters"], sorted(cluster.nodes))
        found = {member["node"]: member["address"] for member in cluster.ask("cluster", "members")["members"]}
        expect_equal("the addresses", found, {name: f"{node.address}:7420" for name, node in cluster.nodes.items()})
        return True

    eventually("a whole cluster", is_whole, seconds=90)


def renumber(node: Node) -> None:
    subnet, _, host = node.address.rpartition(".")
    old, node.address = node.address, f"{subnet}.{int(host) + 10}"
    lines = f"address del {old}/24 dev eth0\naddress add {node.address}/24 dev eth0\n"
    lines += f"route replace default via {subnet}.254\n"
    namespace = f"--net=/run/netns/{os.environ['GODWIT_SITES']}-{node.name}"
    subprocess.run(["nsenter", namespace, "ip", "-batch", "-"], input=lines, text=True, check=True)


def move_aside(node: Node, folder: str) -> None:
    (node.folder / folder).rename(node.folder / f"aside-{time.monotonic_ns()}")


def log_of(node: Node) -> str:
    return (node.folder / "agent.log").read_text()


def quiet_join(cluster: Cluster) -> None:
    """A correct join is not logged as coming from another cluster."""
    expect("another cluster's CA" not in log_of(cluster.ingress), "the first node's log blames another cluster")


def one_address(cluster: Cluster) -> None:
    """A node is found at a new address, after a restart and while its agent runs."""
    await_whole(cluster)
    service = cluster.service("moving").begin()
    node = cluster.nodes["north3"]
    node.kill()
    renumber(node)
    node.start("listen.address=0.0.0.0")
    await_whole(cluster)
    eventually("an answer of the service", service.endpoint.get)
    renumber(node)
    await_whole(cluster)
    eventually("an answer of the service", service.endpoint.get)


def all_addresses(cluster: Cluster) -> None:
    """When all addresses change at once, the agents name the remedy, and one common seed is enough."""
    await_whole(cluster)
    for node in cluster.nodes.values():
        node.kill()
    for node in cluster.nodes.values():
        renumber(node)
    first, *others = cluster.nodes.values()
    first.start(f"listen.address={first.address}")

    def names_remedy() -> bool:
        done = cluster.attempt("status")
        return "cluster.join" in done.stdout + done.stderr

    eventually("the remedy", names_remedy)
    for node in others:
        node.join_through(first)
        node.start(f"listen.address={node.address}")
    await_whole(cluster)
    cluster.service("renumbered").begin()


def reinstalled_voters(cluster: Cluster) -> None:
    """Voters can be reinstalled one at a time, each as soon as `status --check` passes."""
    await_whole(cluster)
    for name in "north3", "north2":
        node = cluster.nodes[name]
        old = next(row["member"] for row in cluster.ask("cluster", "voters")["members"] if row["node"] == name)
        node.kill()
        move_aside(node, "state/state")
        node.join_through(cluster.ingress)
        node.start()
        eventually("a passing check", lambda: cluster.godwit("status", "--check"), seconds=90)
        members = cluster.ask("cluster", "voters")["members"]
        voters = sorted(row.get("node", "") for row in members if row["role"] != "learner")
        expect_equal("the voters", voters, sorted(cluster.nodes))
        expect(all(row["member"] != old for row in members), f"the old member is still there: {members}")


def lost_database(cluster: Cluster) -> None:
    """The first node founds no second cluster with an empty database or an empty disk, and can join again."""
    await_whole(cluster)
    node = cluster.ingress
    node.kill()
    for damage in lambda: os.truncate(node.folder / "state/state/state.sqlite", 0), lambda: move_aside(node, "state"):
        damage()
        before = len(log_of(node))
        node.start()
        eventually("the agent's refusal", lambda: not is_running(node.process))
        expect("--join" in log_of(node)[before:], f"the agent names no remedy: {log_of(node)[before:]}")
    node.join_through(cluster.nodes["north2"])
    node.start()
    await_whole(cluster)


def returned_quorum(cluster: Cluster) -> None:
    """Without a quorum, `status` names the agents to start, and `service show` warns until they are back."""
    await_whole(cluster)
    cluster.service("unknown").apply()
    _, *others = cluster.nodes.values()
    for node in others:
        node.kill()

    def advice() -> str:
        return " ".join(cluster.attempt("status").stdout.split()).partition("Start the agents of")[2].partition(".")[0]

    eventually("the agents to start", lambda: all(node.name in advice() for node in others))
    eventually("a warning", lambda: STALE in cluster.attempt("service", "show", "unknown").stderr)
    for node in others:
        node.start()
    await_whole(cluster)
    eventually("the end of the warning", lambda: STALE not in cluster.attempt("service", "show", "unknown").stderr)


def lost_quorum(cluster: Cluster) -> None:
    """Without a quorum reading commands warn. After `godwitd recover`, nodes join without a refusal."""
    await_whole(cluster)
    cluster.service("frozen").apply()
    expect(STALE not in cluster.attempt("service", "show", "frozen").stderr, "a warning despite a quorum")
    first, *others = cluster.nodes.values()
    for node in others:
        node.kill()
    eventually("a warning", lambda: STALE in cluster.attempt("service", "show", "frozen").stderr)
    for words in "service explain frozen", "job list -o json", "volume list", "dataset list", "network show":
        expect_equal(f"the warnings of `{words}`", cluster.attempt(*words.split()).stderr.count(STALE), 1)

    first.kill()
    before = {node: len(log_of(node)) for node in cluster.nodes.values()}
    recover = [cluster.programs / "godwitd", "recover", "--yes", "--config", first.folder / "agent.yaml"]
    subprocess.run(recover, stdout=subprocess.DEVNULL, check=True)
    first.start()
    for node in others:
        move_aside(node, "state/state")
        node.join_through(first)
        node.start()
    await_whole(cluster)
    for node, length in before.items():
        expect("peer.refused" not in log_of(node)[length:], f"{node.name} was refused")


def disk_grows(cluster: Cluster) -> None:
    """The warning about a small disk ends when the disk has grown."""
    node = cluster.nodes["north2"]
    state = str(node.folder / "state")
    node.kill()
    node.start(within=["unshare", "--mount", "sh", "-c", ON_SMALL_DISK, state])
    eventually("the warning", lambda: "Free space" in cluster.attempt("status", "--check").stdout)
    subprocess.run(["nsenter", "-m", "-t", str(node.process), "mount", "-o", "remount,size=2g", state], check=True)
    await_whole(cluster)
    # The small disk ends with this agent, and a voter must not lose what it has written there.
    os.kill(node.process, signal.SIGSTOP)
    subprocess.run(["cp", "-a", f"/proc/{node.process}/root{state}/.", state], check=True)
    node.kill()
    node.start()


def workers_follow(cluster: Cluster) -> None:
    """Workers follow their only voter to a new address, and a recovered standby into its new cluster."""
    await_whole(cluster)
    first, second, worker = cluster.nodes.values()

    def await_logged(event: str, since: int) -> None:
        eventually(event, lambda: event in log_of(worker)[since:], seconds=120)

    def recover(node: Node) -> subprocess.CompletedProcess[str]:
        command = [cluster.programs / "godwitd", "recover", "--yes", "--config", node.folder / "agent.yaml"]
        namespace = f"--net=/run/netns/{os.environ['GODWIT_SITES']}-{node.name}"
        return subprocess.run(["nsenter", namespace, *command], capture_output=True, text=True, check=False)

    worker.kill()
    since = len(log_of(worker))
    worker.start("cluster.voter=never")
    cluster.admin("access", "voters", second.name)
    await_logged("replica.log.erased", since)
    eventually("a single voter", lambda: cluster.ask("status")["voters"] == [second.name], seconds=90)

    second.kill()
    renumber(second)
    since = len(log_of(worker))
    second.start(f"listen.address={second.address}")
    await_logged("view.following", since)

    # Two nodes that may vote have one voter, so the first stays a standby.
    eventually("a second allowed voter", lambda: cluster.admin("access", "voters", first.name, second.name))
    worker.kill()
    refusal = recover(worker).stderr
    expect("voter or standby" in refusal, f"the refusal names no remedy: {refusal}")
    since = len(log_of(worker))
    worker.start("cluster.voter=never")
    await_logged("agent.ready", since)

    first.kill()
    second.kill()
    eventually("a recovery while the worker runs", lambda: recover(first).returncode == 0)
    first.start()
    eventually("the worker's exit", lambda: not is_running(worker.process), seconds=90)
    since = len(log_of(worker))
    worker.start("cluster.voter=never")
    await_logged("agent.ready", since)
    expect("cluster.joined" in log_of(worker)[since:], "the worker has not joined as a new member")


CHECKS = [
    quiet_join,
    one_address,
    all_addresses,
    reinstalled_voters,
    lost_database,
    returned_quorum,
    lost_quorum,
    disk_grows,
    workers_follow,
]
