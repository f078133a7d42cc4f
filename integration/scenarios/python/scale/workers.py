"""Real workers on further machines of the site north, and what the kernel knows about an agent."""

import contextlib
import itertools
import os
import sqlite3
import subprocess
from pathlib import Path

from cluster import ADMINISTRATOR, Cluster, Node
from expectations import eventually, expect_equal
from services.autoscaling import route_to_machines

VOTERS = ["north1", "north2", "north3"]
MACHINE_NUMBERS = itertools.count(10)


def within(machine: str) -> list[str]:
    return ["nsenter", f"--net=/run/netns/{os.environ['GODWIT_SITES']}-{machine}"]


def add_machine(name: str) -> str:
    """Connects a new network namespace to the site's bridge, and returns its address."""
    namespace, address = f"{os.environ['GODWIT_SITES']}-{name}", f"10.1.0.{next(MACHINE_NUMBERS)}"
    subprocess.run(["ip", "netns", "add", namespace], check=True)
    link = f"ip link add name {name} master lan up type veth peer name eth0 netns {namespace}"
    subprocess.run([*within("north"), *link.split()], check=True)
    lines = f"link set lo up\nlink set eth0 up\naddress add {address}/24 dev eth0\nroute add default via 10.1.0.254\n"
    subprocess.run([*within(name), "ip", "-batch", "-"], input=lines, text=True, check=True)
    return address


def set_plugged(machine: str, *, is_plugged: bool) -> None:
    state = "3" if is_plugged else "0"
    subprocess.run([*within("north"), "bridge", "link", "set", "dev", machine, "state", state], check=True)


def add_worker(cluster: Cluster, name: str, owner: str = "", **overrides: str) -> Node:
    """Invites and starts a worker, or an owned node, with the first node's release, and waits until it answers."""
    address, folder = add_machine(name), cluster.folder / name
    folder.mkdir(mode=0o700)
    group = f"/{os.environ['GODWIT_SITES']}-{name}"
    settings = {
        "identity.bundle": folder / "node.pem",
        "listen.address": address,
        "folders.state": folder / "state",
        "folders.runtime": folder / "run",
        "cgroup.parent": group,
        "metrics.enabled": "false",
        "checkpoints.tmpfs": f"/dev/shm{group}",
        "checkpoints.minimumFree": "1MiB",
        "cluster.voter": "never",
        "cluster.voterAfter": "5s",
    }
    seeds = [node for node in cluster.nodes.values() if node.name in VOTERS]
    addresses = [word for seed in seeds for word in ("--address", f"{seed.address}:7420")]
    kind = ["--owned"] if owner else []
    invitation = cluster.godwit("node", "invite", *addresses, *kind, user=owner or ADMINISTRATOR)
    token = next(word for word in invitation.split() if word.startswith("godwit1-"))
    godwitd = [*within(name), Path(f"/proc/{cluster.ingress.process}/exe").readlink()]
    environment = {"PATH": os.environ["PATH"], "HOME": str(folder / "home")}
    options = [word for key, value in (settings | overrides).items() for word in ("--set", f"{key}={value}")]
    with (folder / "agent.log").open("a") as log:
        common = {"env": environment, "stdout": log, "stderr": log, "umask": 0o077}
        join = [*godwitd, "join", "-", "--name", name, "--folder", folder, *options]
        subprocess.run(join, input=token, text=True, check=True, timeout=90, **common)
        run = [*godwitd, "run", "--config", folder / "agent.yaml"]
        process = subprocess.Popen(run, stdin=subprocess.DEVNULL, start_new_session=True, **common)
    eventually(f"the start of {name}", lambda: " agent.ready " in (folder / "agent.log").read_text(), 120, 0.05)
    cluster.nodes[name] = Node(folder, address, process.pid)
    return cluster.nodes[name]


def restart(node: Node, *settings: str, seconds: float = 120) -> None:
    """Kills an agent, and waits until the next one is ready."""
    node.kill()
    starts = count_logged(node, "agent.ready")
    node.start(*settings)
    eventually(f"the start of {node.name}", lambda: count_logged(node, "agent.ready") > starts, seconds)


def demote_all(cluster: Cluster) -> None:
    """Gives every node a view, under a new sole voter that takes no jobs and that checks do not connect to."""
    restart(cluster.ingress, "cluster.voterAfter=5s")
    voter = add_worker(cluster, "north9", **{"cluster.voter": "auto", "limits.schedulesJobs": "false"})
    cluster.admin("access", "voters", voter.name)
    await_voters(cluster, [voter.name])
    route_to_machines(cluster)
    del cluster.nodes[voter.name]
    for node in cluster.nodes.values():
        restart(node, "cluster.voter=never")
    eventually("the views", lambda: not any(map(has_log, cluster.nodes.values())), 120, 0.5)


def replicas(cluster: Cluster) -> list[str]:
    """The members of the Raft group."""
    return sorted(row.get("node", "") for row in cluster.ask("cluster", "voters", user=ADMINISTRATOR)["members"])


def await_voters(cluster: Cluster, names: list[str] = VOTERS) -> None:
    eventually("the voters", lambda: expect_equal("the voters", cluster.ask("status")["voters"], names) or True, 120)


def count_logged(node: Node, event: str) -> int:
    return (node.folder / "agent.log").read_text().count(f" {event} ")


def has_log(node: Node) -> bool:
    """Whether the node's database has entries or a snapshot of the Raft log."""
    path = node.folder / "state/state/state.sqlite"
    with contextlib.closing(sqlite3.connect(f"file:{path}?mode=ro", uri=True)) as database:
        return database.execute("SELECT 1 FROM log UNION ALL SELECT 1 FROM snapshot").fetchone() is not None


def files_with(node: Node, text: str) -> list[str]:
    command = ["grep", "-ralF", "--devices=skip", "-e", text, node.folder]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()


def file_versions(node: Node) -> set[tuple[str, int]]:
    """The files in the state folder, each with the time of its last change."""
    files = (path for path in (node.folder / "state").rglob("*") if path.is_file() and not path.name.endswith("-shm"))
    return {(path.name, path.stat().st_mtime_ns) for path in files}


def cpu_seconds(process: int) -> float:
    fields = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def traffic(node: Node) -> tuple[int, int]:
    """The bytes that the node's machine has received and sent, with all headers."""
    fields = Path(f"/proc/{node.process}/net/dev").read_text().partition("eth0:")[2].split()
    return int(fields[0]), int(fields[8])
