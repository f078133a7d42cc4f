"""ServiceState: three voters. north1 has the ingress, and the other two run the instances and share a storage."""

import contextlib
import itertools
import json
import os
import socket
import subprocess
import time
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, USER, Cluster, Service, reachable
from expectations import Failure, eventually, expect, expect_equal, expect_in_time, note
from services.server_images import image

REDIS_PORT = 6379


def stateful(cluster: Cluster, name: str, server: str, folder: str, port: int, **keys: Any) -> Service:
    """Describes a server with a TCP route and a new volume of its name."""
    storage = cluster.folder / "storage"
    if not storage.exists():
        storage.mkdir()
        cluster.admin("volume", "storage", "set", "shared", storage, "--site", "north", "--user-limit", "10GiB")
    cluster.admin("access", "ports", "add", port)
    cluster.godwit("volume", "create", name, "--quota", "1GiB")
    service = cluster.service(name)
    service.document = {
        "service": name,
        "image": image(cluster, server),
        "port": port,
        "route": {"tcp": port},
        "resources": {"cpus": 0.5, "memory": "256MiB"},
        "volumes": [{"name": name, "to": folder}],
    } | keys
    return service


def redis(cluster: Cluster, name: str, port: int, **keys: Any) -> Service:
    """It writes its keys to the volume only when it gets its stop signal."""
    return stateful(cluster, name, "redis", "/data", port, arguments=["--port", str(port), "--save", "3600 1"], **keys)


def ask(service: Service, command: str) -> str:
    """Sends a Redis command that can be repeated, and whose answer is one line."""

    def attempt() -> str:
        try:
            with socket.create_connection((service.cluster.ingress.address, service.document["port"]), 30) as stream:
                stream.sendall(f"{command}\r\n".encode())
                return stream.recv(100).decode().strip()
        except OSError as error:
            raise Failure(str(error)) from error

    return eventually(f"an answer to {command}", attempt)


def idle_client(service: Service) -> socket.socket:
    stream = socket.create_connection((service.cluster.ingress.address, service.document["port"]), 60)
    stream.sendall(b"PING\r\n")
    expect_equal("the answer", stream.recv(100), b"+PONG\r\n")
    return stream


def volume_file(service: Service, name: str) -> Path:
    return next(service.cluster.folder.glob(f"storage/godwit-volumes/*/{service.name}.*/{name}"))


def one_writer(cluster: Cluster) -> None:
    """Updates, rollbacks and restarts never overlap two writers unless the volume is shared; others are refused."""
    script = "trap exit TERM; me=$SRANDOM; while :; do echo $me >>/data/lives; sleep 0.1; done"
    pen = stateful(cluster, "pen", "redis", "/data", 7000, command=["bash", "-c", script])
    del pen.document["port"], pen.document["route"]

    def turns() -> int:
        return len(list(itertools.groupby(volume_file(pen, "lives").read_text().split())))

    pen.apply(1)
    pen.apply(2)
    pen.command("rollback", "--wait")
    pen.command("restart", "--wait")
    expect_equal("the number of changes of the writer", turns(), 4)

    job = {"name": "second", "image": cluster.image(), "command": ["/web", "serve"], "volumes": pen.document["volumes"]}
    files = [{"update": {"canaries": 1}}, {"onPartition": "continue"}, {"service": "other"}]
    for done in (
        cluster.attempt("service", "scale", "pen", 2),
        cluster.attempt("job", "submit", "-", text=json.dumps(job)),
        *(cluster.attempt("service", "apply", "-", text=json.dumps(pen.document | keys)) for keys in files),
    ):
        expect(done.returncode and "only one writer" in " ".join(done.stderr.split()), str(done))

    pen.command("scale", 0)
    cluster.submit("second", "serve", volumes=pen.document["volumes"])
    eventually("the job's start", lambda: "running" in cluster.godwit("job", "show", "second"))
    pen.command("scale", 1)
    eventually("a waiting instance", lambda: "Waits until 'second'" in pen.show().get("message", ""))
    cluster.godwit("job", "cancel", "second", "--grace", "1ms")
    pen.await_ready(1)

    pen.document["volumes"][0]["shared"] = True
    pen.apply(3)
    pen.apply(4)
    expect(turns() > 7, "the instances of a service with a shared volume did not overlap")


def stop_signal(cluster: Cluster) -> None:
    """Redis keeps its keys when it is updated, cancelled or removed in its sleep."""
    store = redis(cluster, "store", REDIS_PORT, instances={"min": 0, "max": 1}, sleep={"after": "3s"})
    store.apply(1)
    for count, how in enumerate(("update", "cancel", "remove"), 1):
        expect_equal("the answer", ask(store, f"SET {how} 1"), "+OK")
        (sleeper,) = eventually("its sleep", lambda: store.instances("asleep"))
        if how == "update":
            store.apply(2, wait=False)
        elif how == "cancel":
            cluster.godwit("job", "cancel", sleeper["name"])
        else:
            cluster.admin("user", "disable", USER)
            try:
                for words in (("service", "remove", f"{USER}/store"), ("user", "remove", "-y", USER, "--to", ADMINISTRATOR)):
                    done = cluster.attempt(*words, user=ADMINISTRATOR)
                    expect("cannot be woken" in " ".join(done.stderr.split()), f"not refused: {done}")
            finally:
                cluster.admin("user", "enable", USER)
            eventually("the user's return", store.show)
            store.command("remove", "--wait")
            store.apply(3)
        expect_equal(f"the number of keys after `{how}`", ask(store, "DBSIZE"), f":{count}")


def idle_connection(cluster: Cluster) -> None:
    """An idle connection does not prolong the outage of an update."""
    pool = redis(cluster, "pool", REDIS_PORT + 1)
    pool.apply(1)
    ask(pool, "PING")
    with idle_client(pool):
        began = time.monotonic()
        pool.apply(2)
    seconds = time.monotonic() - began
    note(f"the update took {seconds:.1f} s")
    expect_in_time("the update", seconds, 25)


def slow_and_large(cluster: Cluster) -> None:
    """A start period extends the progress timeout, and `plan` warns if a new instance fits on no node."""
    nodes = {node["name"]: node for node in cluster.ask("node", "list")["nodes"]}
    slow = cluster.service(
        "slow",
        image=image(cluster, "redis"),
        command=["bash", "-c", "sleep $DELAY; exec redis-server --port 8080"],
        health={"tcp": True, "startPeriod": "2m"},
        constraints={"node": "north3"},
        resources={"memory": f"{int(nodes['north3']['memoryBytes']) * 2 // 3 >> 20}MiB"},
    )
    slow.apply(1, DELAY="0")
    done = cluster.attempt("service", "plan", "-", text=json.dumps(slow.document))
    expect("surge: 0" in " ".join((done.stdout + done.stderr).split()), f"no warning: {done}")
    slow.document["update"] = {"surge": 0, "unavailable": 1, "progressTimeout": "10s"}
    slow.apply(2, DELAY="14")


def spread(cluster: Cluster) -> None:
    """Instances that had to share a node spread out when another one is back."""
    cluster.admin("node", "drain", "north2")
    try:
        shop = cluster.service("shop", instances=2).begin()
        shop.expect_spread("north3", "north3")
    finally:
        cluster.admin("node", "undrain", "north2")
    eventually("two nodes", lambda: len({one["node"] for one in shop.instances("ready")}) == 2, 60)


def lost_node(cluster: Cluster) -> None:
    """The proxy closes the connections to an instance whose node is lost, also those from before a reload."""
    cache = redis(cluster, "cache", REDIS_PORT + 2)
    cache.apply(1)
    ask(cache, "PING")
    with idle_client(cache) as older:
        cluster.service("reload").begin()
        with idle_client(cache) as newer:
            node = cache.instances()[0]["node"]
            subprocess.run(["integration/harness/sites", "unplug", os.environ["GODWIT_SITES"], node], check=True)
            # The command line would wait for its agent.
            del cluster.nodes[node]
            for stream in (newer, older):
                with contextlib.suppress(ConnectionResetError):
                    expect_equal("the rest of the stream", stream.recv(100), b"")
    expect_equal("the answer", ask(cache, "PING"), "+PONG")


CHECKS = (reachable, one_writer, stop_signal, idle_connection, slow_and_large, spread, lost_node)
