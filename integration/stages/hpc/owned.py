"""Nodes that belong to a user: ada's on the login node, which only dials out, and one behind it that it relays for."""

import json
import signal
import subprocess
from typing import Any

from expectations import eventually, expect
from paths import WORKLOADS
from world import HOME, LOGIN, World

OWN = {"labels": {"godwit-owner": "ada"}}
FAR = "ada--far"
PROGRAM = """
#include <stdio.h>
#include <stdlib.h>
int main(int count, char **words) {
    FILE *file = count > 1 ? fopen(words[1], "r") : NULL;
    for (int byte; file && (byte = getc(file)) != EOF;) putchar(byte);
    printf("KEY=%s\\n", getenv("KEY") ? getenv("KEY") : "");
}
"""


def prepare(world: World) -> None:
    """Nobody may bring a node until an administrator allows it; then ada joins two."""
    root = world.folder / "root"
    root.mkdir()
    counter = WORKLOADS / "counter.c"
    subprocess.run(["cc", "-O1", "-static", "-pthread", "-o", root / "counter", counter], check=True)
    subprocess.run(["cc", "-static", "-o", root / "show", "-x", "c", "-"], input=PROGRAM, text=True, check=True)
    subprocess.run(["tar", "-cf", world.folder / "root.tar", "-C", root, "."], check=True)
    world.start_home("cluster.voterAfter=1s")
    said = world.godwit("node", "invite", "--owned", status=None)
    expect("godwit access owners add ada" in said, said)
    world.start_login()
    # Only members issue certificates, so the second node gets its own from the login node's network.
    token, folder = world.ask("node", "invite", "--owned", "--site", "hpc")["token"], world.user_home / "far"
    world.login.run("godwitd", "join", "-", "--name", "far", "--folder", folder, text=token)
    settings = ("--set", f"cluster.join={LOGIN}:7420", "--set", "listen.address=127.0.0.1")
    world.compute.start("far", "godwitd", "run", "--config", folder / "agent.yaml", *settings)
    eventually("the node behind the login node", lambda: world.node(FAR).get("state") == "alive")


def submit(world: World, node: str, *command: object, user: str = "ada", **keys: object) -> str:
    document = {
        "name": f"on-{node}".replace("--", "-") + f"-{len(world.cleanups)}",
        "image": {"rootfsArchive": str(world.folder / "root.tar")},
        "command": list(map(str, command)),
        "resources": {"cpus": 0.1, "memory": "64MiB"},
        "constraints": {"node": node},
    }
    return world.submit(document | keys, user=user)


def await_state(world: World, job: str, state: str, node: str = "") -> dict[str, Any]:
    def reached() -> dict[str, Any]:
        shown = world.ask("job", "show", job)["job"]
        expect(shown["state"] == state and node in ("", shown["node"]), str(shown))
        return shown

    return eventually(f"the state {state}", reached, seconds=90)


def counts(world: World, job: str) -> list[int]:
    return [int(line.split()[1]) for line in world.godwit("job", "logs", job).splitlines() if line.startswith("count ")]


def expect_counting(world: World, job: str) -> None:
    before = len(counts(world, job))
    eventually("further numbers", lambda: len(counts(world, job)) > before)
    numbers = counts(world, job)
    expect(numbers == list(range(numbers[0], numbers[0] + len(numbers))), f"numbers are missing or double: {numbers}")


def jobs_get_their_secrets_and_files(world: World) -> None:
    """A job two links away gets its environment, an upload and a path without any rule; its output comes back."""
    data = world.write("data/input", "from a path\n")
    mounts = [{"source": str(data.parent), "target": "/data"}]
    for node in ("ada--login", FAR):
        job = submit(world, node, "/show", "/data/input", mounts=mounts, constraints=OWN | {"node": node})
        await_state(world, job, "completed")
        expect("from a path" in world.godwit("job", "logs", job), "the mount is missing")
    files = [{"from": str(world.write("upload", "uploaded\n")), "to": "/input"}]
    job = submit(world, FAR, "/show", "/input", files=files, env={"KEY": "value"})
    await_state(world, job, "completed")
    said = world.godwit("job", "logs", job)
    expect(said.split() == ["uploaded", "KEY=value"], said)


def exec_and_own_agent(world: World) -> None:
    """exec reaches the far node, and ada's commands and uploads may go through her own agent."""
    job = submit(world, FAR, "/counter", 0, 0, 1)
    await_state(world, job, "running")
    expect("KEY=" in world.godwit("job", "exec", job, "--", "/show"), "exec printed nothing")
    variables = {"GODWIT_AGENT": f"{LOGIN}:7420", "GODWIT_IDENTITY": f"{world.folder}/ada.pem"}
    document = {"name": "through", "image": {"rootfsArchive": str(world.folder / "root.tar")}}
    document |= {"command": ["/show", "/input"], "constraints": {"node": "home"}}
    document |= {"files": [{"from": str(world.write("other", "through the login node\n")), "to": "/input"}]}
    world.login.run("godwit", "job", "submit", "-", text=json.dumps(document), variables=variables)
    await_state(world, "through", "completed")
    said = world.login.run("godwit", "job", "logs", "through", variables=variables)
    expect("through the login node" in said, said)
    variables["GODWIT_IDENTITY"] = f"{world.folder}/bob.pem"
    said = world.login.run("godwit", "job", "list", variables=variables, root=True, status=None)
    expect("serves only its owner" in said, said)


def others_stay_out(world: World) -> None:
    """bob's job is not placed there, and he neither sees nor manages the nodes."""
    document = {"name": "bobs", "image": "docker://nothing:1", "command": ["x"], "constraints": {"node": FAR}}
    said = world.godwit("job", "plan", "-", text=json.dumps(document), user="bob", status=None)
    expect("takes only its owner's jobs" in said, said)
    expect([node["name"] for node in world.ask("node", "list", user="bob")["nodes"]] == ["home"], "bob sees them")
    expect("admin" in world.godwit("node", "drain", FAR, user="bob", status=None), "bob has drained it")
    expect(world.ask("status", user="admin")["voters"] == ["home"], "an owned node votes")


def migration_and_restarts(world: World) -> None:
    """A counter migrates from home to the far node and back, and outlives restarts of the relay and the leader."""
    job = submit(world, "home", "/counter", 0, 0, 8, checkpoint={"portable": True}, constraints={})
    for node in ("home", FAR, "ada--login", FAR):
        if await_state(world, job, "running")["node"] != node:
            world.godwit("job", "migrate", job, "--to", node)
        incarnation = await_state(world, job, "running", node)["incarnation"]
    for name in ("login", "home", "far"):
        world.daemons[name].kill()
        world.daemons[name].start()
        eventually("the far node", lambda: world.node(FAR).get("state") == "alive")
        eventually("the output", lambda: counts(world, job))
        expect_counting(world, job)
        expect(await_state(world, job, "running", FAR)["incarnation"] == incarnation, f"{name} took the job with it")
    world.godwit("job", "migrate", job, "--to", "home")
    await_state(world, job, "running", "home")
    expect_counting(world, job)


def leader_changes(world: World) -> None:
    """With three voters, the login node dials one that does not lead; its jobs outlive that one and the leader."""
    for name, port in (("second", 7430), ("third", 7440)):
        token, folder = world.ask("node", "invite", user="admin")["token"], world.folder / name
        settings = [f"listen.address={HOME}", f"listen.port={port}", f"cgroup.parent=/{world.folder.name}-{name}"]
        words = [word for setting in (*settings, "cluster.voterAfter=1s") for word in ("--set", setting)]
        world.home.run("godwitd", "join", "-", "--name", name, "--folder", folder, *words, text=token, root=True)
        world.home.start(name, "godwitd", "run", "--config", folder / "agent.yaml", root=True)
    eventually("three voters", lambda: len(world.ask("status", user="admin")["voters"]) == 3)
    world.start_login(f"cluster.join={HOME}:7430")
    eventually("the new uplink", lambda: world.node("ada--login")["address"] == "via second")
    eventually("the far node", lambda: world.node(FAR).get("state") == "alive")
    job = submit(world, FAR, "/counter", 0, 0, 1)
    incarnation = await_state(world, job, "running")["incarnation"]
    world.start_login(f"cluster.join={HOME}:7430,{HOME}:7440")
    for role in ("uplink", "leader"):
        uplink = world.node("ada--login")["address"].removeprefix("via ")
        name = uplink if role == "uplink" else world.ask("status", user="admin")["leader"]
        world.daemons[name].kill()
        if name == "home":
            eventually("another leader", lambda: "leader=second" in far_log(world) or "leader=third" in far_log(world))
            world.daemons[name].start()
        eventually("exec", lambda: world.godwit("job", "exec", job, "--", "/show"))
        eventually("the output", lambda: counts(world, job))
        expect_counting(world, job)
        expect(await_state(world, job, "running")["incarnation"] == incarnation, f"the {role} took the job with it")
        if name != "home":
            world.daemons[name].start()
        eventually("all voters", lambda: world.ask("status", user="admin")["health"]["votersAnswering"] == 3)


def far_log(world: World) -> str:
    return world.daemons["far"].log.read_text()


def owner_is_shut_out(world: World) -> None:
    """Disabling ada ends her nodes' part until she is enabled, without a problem in `status`; she removes one."""
    world.godwit("user", "disable", "ada", user="admin")
    eventually("the refusal", lambda: "is disabled" in world.daemons["login"].log.read_text())
    eventually("the silence", lambda: world.node(FAR).get("state") != "alive")
    expect("ada--" not in world.godwit("status", user="admin"), "status tells of owned nodes")
    world.godwit("user", "enable", "ada", user="admin")
    eventually("the far node", lambda: world.node(FAR).get("state") == "alive")
    world.godwit("node", "remove", FAR)
    expect(world.daemons["far"].process.wait(60) == 0, "the removed agent has failed")
    world.daemons["login"].kill(signal.SIGTERM)


CHECKS = [jobs_get_their_secrets_and_files, exec_and_own_agent, others_stay_out, migration_and_restarts]
CHECKS += [leader_changes, owner_is_shut_out]
