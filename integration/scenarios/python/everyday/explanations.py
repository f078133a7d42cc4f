"""Explanations: two nodes of two vCPUs."""

import json
from typing import Any

from cluster import ADMINISTRATOR, Cluster
from expectations import eventually, expect, expect_equal


def summary(cluster: Cluster, name: str) -> dict[str, Any]:
    return cluster.ask("job", "show", name)["job"]


def await_state(cluster: Cluster, name: str, state: str) -> None:
    eventually(f"the state {state} of {name}", lambda: summary(cluster, name)["state"] == state)


def await_explanation(cluster: Cluster, kind: str, name: str, wanted: str) -> str:
    def explanation() -> str:
        text = " ".join(cluster.godwit(kind, "explain", name).split())
        expect(wanted in text, text)
        return text

    return eventually(f"'{wanted}' in the history of {name}", explanation)


def gang_beside_services(cluster: Cluster) -> None:
    """A gang that waits for a service names it, has no estimate, blocks no array, and starts after its removal."""
    shop = cluster.service("shop", instances="everyNode").begin()
    shop.await_ready(2)
    eventually("its guarantee", lambda: shop.show().get("guaranteeVcpus"))
    cluster.submit("gang", "burn", 1, 0.01, nodes=2, resources={"cpus": 2})
    await_explanation(cluster, "job", "gang", "Services hold capacity that it needs: 'shop'")
    gang = summary(cluster, "gang")
    expect("startUnixSeconds" not in gang["estimate"], f"it has an estimate: {gang}")
    cluster.submit("sweep", "burn", 1, 0.01, array="1-3", resources={"cpus": 2})
    await_state(cluster, "sweep", "completed")
    shop.command("remove")
    await_state(cluster, "gang", "completed")


def crash_loop(cluster: Cluster) -> None:
    """A new service that crashes is failing and is not told to roll back; the cluster stays healthy; a fix runs."""
    broken = cluster.service("broken")
    broken.apply(MODE="crash", status=1)
    text = await_explanation(cluster, "service", "broken", "service broken is failing")
    expect("rollback" not in text and "running" not in text, text)
    eventually("its owner's problem", lambda: "broken" in cluster.godwit("status"))
    expect("broken" in cluster.admin("status", "--check"), "the administrator does not see it")
    expect_equal("the health", cluster.ask("status", user=ADMINISTRATOR)["verdict"], "healthy")
    expect_equal("another user's problems", cluster.ask("status", user="ada")["problems"], [])
    broken.begin()


def cancel_all(cluster: Cluster) -> None:
    """`job cancel --all` leaves services and functions alone, and other job commands call them what they are."""
    kept = cluster.service("kept").begin()
    function = {"function": "tool", "image": cluster.image(), "command": ["/web", "measure"]}
    for verb, words in (("plan", "would be created"), ("apply", "is created")):
        expect(words in (said := cluster.godwit("function", verb, "-", text=json.dumps(function))), said)
    cluster.submit("idle", "serve", hold=True)
    for group, name in (("service", "kept"), ("function", "tool")):
        expect(f"{group} remove {name}" in (said := cluster.godwit("job", "cancel", name, status=1)), said)
        expect(name in (listed := cluster.godwit(group, "list", "-o", "name")).split(), listed)
    expect("kept" not in (listed := cluster.godwit("job", "list", "-o", "name")), listed)
    cluster.godwit("job", "cancel", "--all", "--yes")
    expect_equal("the job", summary(cluster, "idle")["state"], "cancelled")
    expect_equal("the instance", kept.await_ready(1)[0]["name"], "kept[1]")
    expect_equal("the function", cluster.ask("function", "show", "tool")["function"]["state"], "active")
    names = {line.split()[0] for line in cluster.godwit("job", "list").splitlines()}
    expect_equal("what is listed as a job", names & {"kept", "kept[1]", "tool"}, {"kept[1]"})
    await_explanation(cluster, "function", "tool", "Function tool")
    cluster.godwit("job", "exec", "kept", "--", "/web", "check", "/healthz")
    # 0.5.0 documented this for a revoked user.
    cluster.admin("job", "cancel", "--user", "tester", "--yes")
    eventually("the service's removal", lambda: "kept" not in cluster.godwit("service", "list", "-o", "name").split())


def suspended_deadline(cluster: Cluster) -> None:
    """A suspended job has no predicted end and no slack."""
    cluster.submit("due", "serve", env={"PORT": "8080"}, objective={"cpuTime": "1m", "deadline": "1h"})
    eventually("its slack", lambda: summary(cluster, "due").get("slackSeconds"))
    eventually("its checkpoint", lambda: cluster.godwit("job", "checkpoint", "due", "--stop"))
    job = summary(cluster, "due")
    expect(not job.keys() & {"slackSeconds", "predictedEndUnixSeconds", "condition"}, str(job))


def replaced_instance(cluster: Cluster) -> None:
    """`service explain` says that an instance was replaced while its agent was down."""
    pair = cluster.service("pair", instances=2).begin()
    pair.expect_spread("north1", "north2")
    name = next(one["name"] for one in pair.instances() if one["node"] == "north2")
    cluster.nodes["north2"].kill()
    await_explanation(cluster, "service", "pair", f"{name}: It is replaced, because node north2 does not answer")
    cluster.nodes["north2"].start()
    await_explanation(cluster, "service", "pair", f"{name}: Stopped")


def booting_machine(cluster: Cluster) -> None:
    """A user is told that a machine boots, times out or is refused, and is never told to give up."""
    providers = cluster.folder / "providers"
    providers.mkdir(mode=0o700)
    start = providers / "start"
    start.write_text(f"#!/bin/sh\n[ -e {providers}/full ] || exit 0\necho sold out >&2\nexit 69\n")
    start.chmod(0o700)
    (providers / "stub.yaml").write_text(json.dumps({"kind": "exec", "start": str(start), "stop": "/usr/bin/true"}))
    cluster.ingress.kill()
    cluster.ingress.start(f"machines.providers={providers}")
    size = ("--cpus", 2, "--memory", "4096GiB", "--maximum", 1, "--site", "north")
    times = ("--boot", "3s", "--boot-limit", "8s")
    eventually("the class", lambda: cluster.admin("scale", "set", "big", "--provider", "stub", *size, *times))
    cluster.submit("large", "serve", resources={"memory": "4000GiB"})
    cluster.submit("labelled", "serve", constraints={"labels": {"godwit-class": "big"}})
    for wanted in ("Machine big-1 is booting", "tries again after a pause", "sold out"):
        for name in ("large", "labelled"):
            text = await_explanation(cluster, "job", name, wanted)
            expect("Ask for less" not in text and "will not help" not in text, text)
        if "again" in wanted:
            (providers / "full").touch()


CHECKS = (gang_beside_services, crash_loop, cancel_all, suspended_deadline, replaced_instance, booting_machine)
