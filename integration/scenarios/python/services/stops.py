"""Checks of ServiceFeatures: an instance is stopped only when nobody needs it."""

import time

from client import Load
from cluster import Cluster
from expectations import eventually, expect


def direct_request(cluster: Cluster) -> None:
    """An update waits for a request that reached an instance by its name, without a route."""
    inner = cluster.service("inner")
    del inner.document["route"]
    inner.apply()
    cluster.submit("client", "get", "inner.godwit", 8080, "/slow/10000")
    eventually("the client", lambda: cluster.ask("job", "show", "client")["job"]["state"] != "queued")
    eventually("its request", lambda: "slow" in inner.command("logs"))
    inner.apply(2)
    cluster.godwit("job", "wait", "client", "--timeout", "60s")
    expect('"version":"1"' in cluster.godwit("job", "logs", "client"), "the old instance has not answered")


def cancelled_and_reserved(cluster: Cluster) -> None:
    """Neither `job cancel` nor a reservation cuts a request of an instance that cannot migrate."""
    fixed = cluster.service("fixed", constraints={"node": "north2"}, update={"drainTimeout": "10m"}).begin()
    with Load(fixed.endpoint, "/slow/500", "POST", rate=10) as load:
        load.next(5)
        # With the proxy's idle connections counted, this would answer `stopping` after 30 s.
        said = cluster.godwit("job", "cancel", fixed.await_ready(1)[0]["id"])
        expect("completed" in said, f"the instance has not been drained: {said}")
        (second,) = fixed.await_ready(1)
        cluster.admin("queue", "reserve", "repair", "--node", "north2", "--from", "2s", "--for", "10m")
        try:
            eventually("its stop", lambda: second["id"] not in [instance["id"] for instance in fixed.instances()])
        finally:
            cluster.admin("queue", "unreserve", "repair")
        fixed.await_ready(1)
    load.expect_no_loss()


def silent_ingress(cluster: Cluster) -> None:
    """A service with `min: 0` stays awake while the agent of its proxy is down, and sleeps when that is back."""
    owl = cluster.service("owl", instances={"min": 0, "max": 1}, sleep={"after": "2s"}, update={"drainTimeout": "2s"})
    owl.begin()
    with Load(owl.endpoint, method="POST", rate=10) as load:
        eventually("three voters", lambda: not cluster.ask("status").get("problems"))
        cluster.ingress.kill()
        killed = time.monotonic()
        eventually("the loss of the node", lambda: cluster.ask("status").get("health", {}).get("lostNodes"), 120, 1)
        expect(time.monotonic() - killed > 4, "the outage was too short to prove anything")
        load.next(10)
        cluster.ingress.start()
    load.expect_no_loss()
    eventually("its sleep", lambda: owl.instances("asleep"))
