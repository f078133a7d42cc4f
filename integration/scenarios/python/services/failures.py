"""ServiceFailures: three voters. north1 has the ingress, and the other two run the instances."""

import os
import signal
import subprocess
import time

from client import Load, WebSocket, values
from cluster import Cluster, processes_of, reachable
from expectations import eventually, expect, note


def seconds_until_replaced(load: Load, count: int, process: int) -> float:
    """Kills one of `count` servers, and waits until a new one has answered."""
    eventually("answers of all instances", lambda: len(values(load.answers[:], "token")) == count)
    known = values(load.answers[:], "token")
    killed = time.monotonic()
    os.kill(process, signal.SIGKILL)

    def new_answers() -> list[float]:
        return [one.sent + one.seconds for one in load.since(killed) if values([one], "token") - known]

    return min(eventually("an answer of the replacement", new_answers)) - killed


def instance(cluster: Cluster) -> None:
    """A killed instance costs no GET, and is restarted."""
    shop = cluster.service("shop", instances=3).begin()
    with Load(shop.endpoint, "/slow/50") as load:
        seconds = seconds_until_replaced(load, 3, processes_of(shop.instances()[0])[0])
    note(f"the replacement answered after {seconds:.2f} s; {load}")
    load.expect_no_loss()


def health(cluster: Cluster) -> None:
    """An instance that is not ready gets no requests and keeps running; one that is not alive is restarted."""
    timing = {"interval": "300ms", "timeout": "30s", "failures": 2}
    checks = {"health": {"http": "/healthz", **timing}, "liveness": {"http": "/livez", **timing}}
    sick = cluster.service("sick", instances=2, **checks).begin()
    with Load(sick.endpoint) as load:
        unready = sick.endpoint.get("/unready")["token"]
        (instance,) = eventually("an instance that is not ready", lambda: sick.instances("notReady"))
        eventually("the end of its requests", lambda: unready not in values(load.next(10), "token"))
        expect(processes_of(instance) and not instance.get("restarts"), "a failed readiness check has restarted it")
        cluster.godwit("job", "exec", instance["name"], "/web", "get", "127.0.0.1", 8080, "/ready")
        eventually("its return", lambda: unready in values(load.next(10), "token"))
    load.expect_no_loss()
    hung = sick.endpoint.get("/hang")["token"]
    eventually("a restart", lambda: any(instance.get("restarts") for instance in sick.instances("ready")))
    expect(hung not in {sick.endpoint.get()["token"] for _ in range(6)}, "the hung server still answers")


def drain(cluster: Cluster) -> None:
    """A drain migrates the only instance with its memory and its connections."""
    state = cluster.service("state").begin()
    (before,) = state.instances()
    with WebSocket(state.endpoint) as socket, Load(state.endpoint, method="POST") as load:
        token = socket.get()["token"]
        cluster.admin("node", "drain", before["node"])
        try:
            eventually(
                "the migration", lambda: [one for one in state.instances("ready") if one["node"] != before["node"]]
            )
            load.next(20)
        finally:
            cluster.admin("node", "undrain", before["node"])
        expect(socket.get()["token"] == token, "the WebSocket leads to another server")
    note(str(load))
    load.expect_no_loss()
    expect(values(load.answers, "token") == {token}, "the instance has lost its memory")


def proxy(cluster: Cluster) -> None:
    """The agent restarts a proxy that was killed."""
    door = cluster.service("door").begin()
    killed = time.monotonic()
    for process in cluster.ingress.proxy_processes():
        os.kill(process, signal.SIGKILL)
    eventually("a new proxy", door.endpoint.get, pause=0.02)
    note(f"it answered again after {time.monotonic() - killed:.2f} s")


def agents(cluster: Cluster) -> None:
    """The proxy serves while its agent is dead and is adopted afterwards, and an update outlasts its leader."""
    app = cluster.service("app", instances=2).begin()
    eventually("three voters", lambda: not cluster.ask("status").get("problems"))
    master = cluster.ingress.proxy_processes()[0]
    with Load(app.endpoint, "/slow/50", "POST") as load:
        cluster.ingress.kill()
        load.next(25)
        cluster.leader()
        cluster.ingress.start()
        eventually("a healthy cluster", lambda: not cluster.ask("status").get("problems"))

        app.apply(2, wait=False)
        eventually("an instance of version 2", lambda: "2" in values(load.next(3), "version"), pause=0)
        leader = cluster.leader()
        leader.kill()
        leader.start()
        eventually("the end of the update", lambda: app.show()["stableVersion"] == 2)
        expect({instance["version"] for instance in app.await_ready(2)} == {2}, "an old instance is left")
    note(f"{cluster.ingress.name} and then the leader {leader.name} were killed; {load}")
    load.expect_no_loss()
    expect(cluster.ingress.proxy_processes()[0] == master, "the proxy was replaced, not adopted")


def node(cluster: Cluster) -> None:
    """When a node falls silent, new requests go to the other instance, and its own is replaced."""
    site = cluster.service("site", instances=2).begin()
    site.expect_spread("north2", "north3")
    with Load(site.endpoint, rate=20) as load:
        load.next(5)
        subprocess.run(["integration/harness/sites", "unplug", os.environ["GODWIT_SITES"], "north3"], check=True)
        unplugged = time.monotonic()
        # The command line would wait for its agent.
        del cluster.nodes["north3"]
        eventually("the replacement", lambda: [one["node"] for one in site.instances("ready")] == ["north2"] * 2, 60)
        replaced = time.monotonic()
        load.next(20)
    note(f"the instance was replaced after {replaced - unplugged:.1f} s; {load}")
    # What was already on its way to that node may be lost.
    late = [answer for answer in load.since(replaced) if answer.status != 200]
    expect(not late, f"requests were still lost after the replacement: {late[:3]}")


CHECKS = (reachable, instance, health, drain, proxy, agents, node)
