"""ServiceFeatures: three voters. north1 has the ingress, and the other two run the instances."""

import json
import shutil
import subprocess
import tarfile

from client import Endpoint, Load, values
from cluster import Cluster, Service, reachable
from expectations import eventually, expect
from services.calls import warm_failures, without_input
from services.formats import compose, kubernetes, marathon, nomad
from services.stops import cancelled_and_reserved, direct_request, silent_ingress


def await_version(service: Service, version: int, count: int = 1) -> None:
    eventually(f"the end of the update to version {version}", lambda: service.show()["stableVersion"] == version)
    expect({instance["version"] for instance in service.await_ready(count)} == {version}, "an old instance is left")


def every_node(cluster: Cluster) -> None:
    """`everyNode` keeps one instance on each worker, through an update and a drain."""
    each = cluster.service("each", instances="everyNode").begin()
    each.expect_spread("north2", "north3")
    with Load(each.endpoint, method="POST", rate=20) as load:
        each.apply(2)
        await_version(each, 2, count=2)
        each.expect_spread("north2", "north3")
        cluster.admin("node", "drain", "north2")
        try:
            each.expect_spread("north3")
        finally:
            cluster.admin("node", "undrain", "north2")
        each.expect_spread("north2", "north3")
    load.expect_no_loss()


def plan(cluster: Cluster) -> None:
    """`service plan` says what would change, and changes nothing."""
    draft = cluster.service("draft")
    cluster.godwit("service", "plan", "-", text=json.dumps(draft.document))
    expect("draft" not in cluster.godwit("service", "list"), "the plan has created the service")
    draft.begin()
    said = cluster.godwit("service", "plan", "-", text=json.dumps(draft.document | {"env": {"VERSION": "2"}}))
    expect("version 2: env" in said, f"the plan does not name the version and the change: {said}")
    expect(draft.show()["targetVersion"] == 1, "the plan has started an update")


def promote_after(cluster: Cluster) -> None:
    """With `promoteAfter`, a canary is promoted without a command."""
    bird = cluster.service("bird", instances=2, update={"canaries": 1, "promoteAfter": "3s"}).begin()
    with Load(bird.endpoint, method="POST", rate=20) as load:
        bird.apply(2, wait=False)
        await_version(bird, 2, count=2)
    load.expect_no_loss()


def paused(cluster: Cluster) -> None:
    """With `rollback: false`, a failed update pauses while the old version serves, and a new version ends the pause."""
    halt = cluster.service("halt", update={"rollback": False}).begin()
    with Load(halt.endpoint, rate=20) as load:
        halt.apply(2, MODE="crash", status=1)
        shown = halt.show()
        expect((shown["state"], shown["targetVersion"]) == ("paused", 2), f"the update has not paused: {shown}")
        expect(values(load.next(10), "version") == {"1"}, "the old version does not answer")
        halt.apply(3)
        await_version(halt, 3)
    load.expect_no_loss()


def follow(cluster: Cluster) -> None:
    """`service logs --follow` goes on with the instances of a new version."""
    talk = cluster.service("talk").begin()
    path = cluster.folder / "talk.log"
    command = [cluster.programs / "godwit", "service", "logs", "talk", "--follow"]
    with path.open("w") as log, subprocess.Popen(command, env=cluster.environment(), stdout=log) as follower:
        try:
            eventually("the output of version 1", lambda: "version 1 starts" in path.read_text())
            talk.apply(2)
            eventually("the output of version 2", lambda: "version 2 starts" in path.read_text())
            expect(follower.poll() is None, "the command has ended")
        finally:
            follower.kill()
    expect(path.read_text().count("starts") == 2, f"lines are repeated: {path.read_text()}")


def dependents(cluster: Cluster) -> None:
    """An array and a schedule wait until a service is ready."""
    base = cluster.service("base", health={"http": "/healthz", "interval": "300ms", "timeout": "30s"})
    base.apply(wait=False, MODE="unready")
    waits = {"after": [{"job": "base", "on": "ready"}], "retries": {"limit": 5}}
    cluster.submit("tasks", "get", "base.godwit", 8080, array=2, **waits)
    cluster.submit("timer", "get", "base.godwit", 8080, schedule={"when": "R1//PT2S"}, **waits)
    words = ("/web", "get", "127.0.0.1", 8080)
    eventually("the server", lambda: [cluster.godwit("job", "exec", one["id"], *words) for one in base.instances()])
    for name in ("tasks", "timer"):
        said = cluster.godwit("job", "explain", name)
        expect("It is queued. Waits for the readiness of 'base'" in said, f"{name} does not wait: {said}")
    cluster.godwit("job", "exec", base.instances()[0]["id"], *words, "/ready")
    for name in ("tasks", "timer"):
        cluster.godwit("job", "wait", name, "--timeout", "60s")
        said = cluster.godwit("job", "logs", f"{name}[1]")
        expect('"version":"1"' in said, f"{name}[1] has printed no answer of the service: {said}")


def pinned(cluster: Cluster) -> None:
    """A version keeps its image when the archive is replaced on disk; applying the file again takes the new one."""
    root, archive = cluster.folder / "pinned", cluster.folder / "pinned.tar"
    shutil.copytree(cluster.root, root)

    def pack() -> None:
        with tarfile.open(archive, "w") as tar:
            tar.add(root, ".")

    def has_new_image(instance: dict[str, str]) -> bool:
        return cluster.attempt("job", "exec", instance["id"], "/new", "get", "127.0.0.1", 8080).returncode == 0

    pack()
    # Otherwise the archive would be uploaded, and no node would read its path.
    cluster.allow_paths()
    pin = cluster.service("pin", image={"rootfsArchive": str(archive)}).begin()
    shutil.copy(root / "web", root / "new")
    pack()
    # The second instance starts on a node that has not seen the image.
    pin.command("scale", 2, "--wait")
    pin.expect_spread("north2", "north3")
    expect(not any(map(has_new_image, pin.instances())), "an instance of version 1 has the new image")
    pin.apply()
    await_version(pin, 2, count=2)
    expect(all(map(has_new_image, pin.instances())), "an instance of version 2 has the old image")
    pin.command("rollback", "--wait")
    expect(not any(map(has_new_image, pin.await_ready(2))), "the rollback has kept the new image")


def secrets(cluster: Cluster) -> None:
    """A changed secret starts an update, and a new leader can still give the secret to new instances."""
    cluster.godwit("secret", "set", "word", text="first")
    vault = cluster.service("vault", secrets=[{"name": "word", "env": "VERSION"}], update={"onSecretChange": True})
    cluster.godwit("service", "apply", "-", "--wait", "--timeout", "80s", text=json.dumps(vault.document))
    eventually("the first value", lambda: vault.endpoint.get()["version"] == "first")
    with Load(vault.endpoint, method="POST", rate=20) as load:
        cluster.godwit("secret", "set", "word", text="second")
        await_version(vault, 2)
        expect(values(load.next(10), "version") == {"second"}, "the old value is still in use")

        eventually("three voters", lambda: not cluster.ask("status").get("problems"))
        leader = cluster.leader()
        leader.kill()
        eventually("another leader", lambda: cluster.leader() is not leader)
        leader.start()
        eventually("a healthy cluster", lambda: not cluster.ask("status").get("problems"))
        vault.command("scale", 2, "--wait")
        eventually("answers of both instances", lambda: len(values(load.next(10), "token")) == 2)
        expect(values(load.next(10), "version") == {"second"}, "an instance lacks the secret")
        expect(vault.show()["targetVersion"] == 2, "the new leader has started an update")
        cluster.godwit("secret", "set", "word", text="third")
        await_version(vault, 3, count=2)
        expect(values(load.next(10), "version") == {"third"}, "the new leader has not passed the new value on")
    load.expect_no_loss()


def proxy_protocol(cluster: Cluster) -> None:
    """With `proxyProtocol`, an instance learns the address of a TCP client."""
    plain = cluster.service("plain").begin()
    cluster.admin("access", "ports", "add", 7001)
    raw = cluster.service("raw", route={"tcp": 7001, "proxyProtocol": True}, health={"tcp": True})
    raw.endpoint = Endpoint(cluster.ingress.address, 7001, "raw")
    seen = raw.begin(MODE="proxied").endpoint.get()["client"]
    expect(seen.removeprefix("::ffff:") == plain.endpoint.get()["client"].removeprefix("::ffff:"), f"it got {seen!r}")


def command_checks(cluster: Cluster) -> None:
    """A failing `health` command takes an instance out of the proxy, and a failing `liveness` command restarts it."""
    checks = {
        key: {"command": ["/web", "check", path], "interval": "500ms", "timeout": "20s", "failures": 1}
        for key, path in (("health", "/healthz"), ("liveness", "/livez"))
    }
    probed = cluster.service("probed", **checks).begin()
    token = probed.endpoint.get("/unready")["token"]
    (instance,) = eventually("a failed check", lambda: [one for one in probed.instances() if one["state"] != "ready"])
    cluster.godwit("job", "exec", instance["id"], "/web", "get", "127.0.0.1", 8080, "/ready")
    probed.await_ready(1)
    expect(probed.endpoint.get("/hang")["token"] == token, "it was restarted although it was alive")
    eventually("a restart", lambda: probed.endpoint.get()["token"] != token)


def distant_clone(cluster: Cluster) -> None:
    """A clone starts warm on a node that has no copy of the checkpoint yet."""
    twin = cluster.service("twin", instances={"min": 0, "max": 2}, sleep={"after": "1s", "clones": True}).begin()
    token = twin.endpoint.get()["token"]
    eventually("its sleep", lambda: twin.instances("asleep"))
    twin.command("scale", 1, "--wait")
    twin.await_ready(1)
    twin.command("scale", 2, "--wait")
    twin.expect_spread("north2", "north3")
    with Load(twin.endpoint, rate=20) as load:
        # Each counts its own answers, so the same count comes from both.
        eventually("answers of both", lambda: len(load.next(10)) and len(values(load.answers, "count")) < len(load.answers))
    expect(values(load.answers, "token") == {token}, "an instance was started cold")


CHECKS = (
    reachable,
    *(compose, kubernetes, marathon, nomad),
    *(plan, promote_after, paused, follow, dependents, without_input, pinned, every_node, secrets),
    *(proxy_protocol, command_checks, distant_clone, direct_request, cancelled_and_reserved, silent_ingress),
    warm_failures,
)
