"""Workspaces: who reaches a workspace, and what keeps its memory. Its program draws a token at each cold start."""

import contextlib
import functools
import json
import os
import signal
from collections.abc import Iterator
from typing import Any

from cluster import ADMINISTRATOR, Cluster, processes_of
from expectations import eventually, expect
from web.server import Client, create_token, free_port, make_certificate, shared_server
from web.tabs import add_shell
from web.workspace import NAVIGATION, Visitor, Workspace, await_copy, drained, home, offered

NOT_FOUND, FORBIDDEN = 3, 6


@functools.cache
def image(cluster: Cluster) -> dict[str, str]:
    """An archive, so that the containers get a user namespace."""
    add_shell(cluster)
    cluster.admin("access", "paths", "add", cluster.image()["rootfsArchive"])
    return cluster.image()


def template(cluster: Cluster, **keys: Any) -> dict[str, Any]:
    program = {"image": image(cluster), "command": ["/web", "serve"], "resources": {"cpus": 0.5, "memory": "64MiB"}}
    return {"workspace": "lab", "port": 8080, "home": "/home", "stop": {"grace": "1s"}} | program | keys


@contextlib.contextmanager
def visited(cluster: Cluster, *options: str, **keys: Any) -> Iterator[tuple[Workspace, Visitor]]:
    with offered(cluster, template(cluster, **keys)) as lab, shared_server(cluster) as server:
        lab.open(*options)
        yield lab, Visitor(lab.link(server.with_token(create_token(cluster)["secret"])))


def token(visitor: Visitor) -> str:
    return visitor.visit().json()["token"]


def shell(lab: Workspace, script: str) -> str:
    return lab.cluster.godwit("job", "exec", lab.show()["jobId"], "--", "/bin/sh", "-c", script, user="ada")


def await_voters(cluster: Cluster) -> None:
    eventually("three voters", lambda: cluster.godwit("cluster", "members", "-o", "json").count('"voter"') >= 2)


def mistakes(cluster: Cluster) -> None:
    """Wrong templates, names and options are refused with a remedy, and so is a program that cannot start."""
    with offered(cluster, template(cluster, env={"MODE": "crash"})) as lab:
        store = functools.partial(cluster.godwit, "workspace", "template", "apply", "-")
        store(text=json.dumps(template(cluster)), user="ada", status=FORBIDDEN)
        said = store(text=json.dumps(template(cluster, route={"tcp": 9000})), user=ADMINISTRATOR, status=1)
        expect("only its owner" in said, said)
        said = cluster.godwit("workspace", "open", "lap", user="ada", status=NOT_FOUND)
        expect("the templates are lab" in said, said)
        lab.command("open", "--dataset", "absent", status=NOT_FOUND)
        expect(not lab.show(), "a refused workspace exists")
        said = lab.command("open", "--detach", status=1)
        expect("godwit workspace logs lab" in said, said)
        said = lab.command("open", "--dataset", "other", status=1)
        expect("remove it first" in said, said)
        cluster.godwit("service", "scale", "lab", 2, user="ada", status=1)


def only_the_owner(cluster: Cluster) -> None:
    """Neither other users, nor their containers, nor other origins reach it; access ends with the session."""
    port, certificate = free_port(), make_certificate(cluster.folder / "web.pem")
    options = ("--certificate", certificate, "--workspace-domain", "work.example.net")
    with (
        offered(cluster, template(cluster)) as lab,
        shared_server(cluster, *options, port=port, url=f"https://127.0.0.1:{port}/") as anonymous,
    ):
        server, shown = Client(anonymous.url, trusted=certificate), lab.open()
        session = server.signed_in(cluster.godwit("web", "--link", server.url, user="ada").strip())
        ada = Visitor(lab.link(session), certificate)
        expect(ada.setting.startswith("__Host-") and "HttpOnly" in ada.setting, ada.setting)
        expect("3000000" in ada.request(body=bytes(3_000_000)).body.decode(), "an upload did not arrive")

        others = {user: server.with_token(create_token(cluster, user)["secret"]) for user in ("bo", ADMINISTRATOR)}
        for user, status in (("bo", 404), (ADMINISTRATOR, 403)):
            others[user].ask("POST", f"workspaces/{shown['id']}/link", status=status)
            cluster.godwit("forward", 0, f"{shown['jobId']}:8080", user=user, status=FORBIDDEN)
            cluster.godwit("job", "exec", shown["jobId"], "--", "/bin/sh", "-c", ":", user=user, status=FORBIDDEN)
        cluster.godwit("workspace", "stop", shown["id"], user="bo", status=NOT_FOUND)
        others["bo"].ask("PUT", "workspaces/lab", {})
        bo = Visitor(lab.link(others["bo"]), certificate)
        expect(token(bo) != token(ada) and bo.host != ada.host, "Ada and Bo share a workspace")
        for path, headers, status in [
            ("/", {"Cookie": ""}, 401),
            ("/", {"Cookie": bo.cookie}, 401),
            (ada.entrance, {}, 401),
            ("/", {"Origin": f"https://{bo.host}"}, 403),
            ("/", {"Sec-Fetch-Site": "same-site", "Sec-Fetch-Dest": "iframe"}, 403),
        ]:
            expect(ada.request(path, headers).status == status, f"{headers} did not give {status}")
        session.ask("GET", "jobs", status=403, Origin=f"https://{ada.host}")
        expect_closed_to_containers(lab)

        sockets = [ada.upgrade() for _ in range(40)]
        sockets[0].sendall(b"/\n")
        expect(token(ada).encode() in sockets[0].recv(4096), "no answer on a WebSocket")
        session.ask("DELETE", "session")
        expect(ada.request().status == 401, "the cookie has outlived its session")
        sockets[0].sendall(b"/\n")
        expect(not sockets[0].recv(4096), "a WebSocket has outlived its session")


def expect_closed_to_containers(lab: Workspace) -> None:
    """The program listens on all addresses, and can itself reach the container that cannot reach it."""
    cluster, shown = lab.cluster, lab.show()
    peer = template(cluster, service="peer", constraints={"node": shown["node"]})
    del peer["workspace"], peer["home"]
    cluster.godwit("service", "apply", "-", "--wait", text=json.dumps(peer), user="bo")
    own, other = (
        cluster.ask("service", "show", name, user="ada")["service"]["instances"][0] for name in (shown["id"], "bo/peer")
    )
    expect("token" in shell(lab, f"/web get {other['address']} 8080"), "it does not reach its account's service")
    script = f"/web get {own['address']} 8080 & sleep 3; kill $! && echo blocked"
    said = cluster.godwit("job", "exec", other["id"], "--", "/bin/sh", "-c", script, user="bo")
    expect(said.strip() == "blocked", f"a container of the account got {said}")
    cluster.godwit("service", "remove", "peer", user="bo")


def idleness(cluster: Cluster) -> None:
    """Polling and open WebSockets neither keep it awake nor wake it; input and computing keep it awake."""
    with visited(cluster, sleep={"after": "8s"}) as (lab, ada):
        first, connection = token(ada), ada.upgrade()
        eventually("its sleep", lambda: ada.request().status == 503)
        lab.await_state("asleep")
        expect(not connection.recv(4096), "the WebSocket is open")
        expect(ada.request().status == 503 and lab.show()["state"] == "asleep", "a poll has woken it")
        expect(token(ada) == first, "it has lost its memory")
        for _ in range(12):
            expect(ada.request("/.godwit/state", body=b"").body == b"running", "it sleeps in spite of input")
            ada.request("/slow/1000")
        shell(lab, "/web burn 1 & sleep 15; kill $!")
        expect(lab.show()["state"] == "running", "it sleeps while it computes")
        lab.await_state("asleep")


def moves(cluster: Cluster) -> None:
    """Its newest memory and files follow it through drains, asleep and awake, and outlast the leader."""
    with visited(cluster) as (lab, ada):
        first, node = token(ada), lab.show()["node"]
        shell(lab, "echo kept >/home/note; echo 1 >/count")
        lab.command("stop")
        with drained(cluster, node):
            expect(token(ada) == first and lab.show()["node"] != node, "it did not wake on another node")
        node = lab.show()["node"]
        with ada.upgrade(), drained(cluster, node):
            eventually("its migration", lambda: lab.show().get("node", node) != node)
            expect(token(ada) == first, "the drain has restarted it")
        shell(lab, "echo 2 >/count")
        lab.command("stop")
        await_voters(cluster)
        leader = cluster.leader()
        leader.kill()
        eventually("a new leader", lambda: cluster.leader() is not leader)
        leader.start()
        expect(token(ada) == first, "the new leader has restarted it")
        expect(shell(lab, "read n </count; echo $n") == "2\n", "it has woken from an old checkpoint")
        cluster.godwit("service", "restart", "lab", user="ada")
        eventually("a cold start", lambda: token(ada) != first)
        lab.command("remove")
        expect(ada.request("/", NAVIGATION).status == 404, "a removed workspace answers")
        expect((home(cluster) / "note").read_text() == "kept\n", "the home has gone with the workspace")


def failed_checkpoint(cluster: Cluster) -> None:
    """One that cannot be checkpointed keeps running, and says why."""
    # A connection to the outside: the cluster's DNS server takes the request for the beginning of a long query.
    script = "while :; do /web get 10.208.0.1 53; sleep 0.1; done & exec /web serve"
    with visited(cluster, command=["/bin/sh", "-c", script], checkpoint={"tcpEstablished": False}) as (lab, ada):
        first = token(ada)
        said = lab.command("stop", status=1)
        expect("checkpoint failed" in said and "TCP" in said, said)
        expect(token(ada) == first, "it was restarted")


def obstacles(cluster: Cluster) -> None:
    """It waits with its memory while a file that it had open is changed, and outlasts a killed container."""
    with visited(cluster, command=["/bin/sh", "-c", "echo 1 >/home/open; exec /web serve 7</home/open"]) as (lab, ada):
        first = token(ada)
        lab.command("stop")
        (home(cluster) / "open").write_text("longer\n")
        eventually("the reason in the browser", lambda: b"/home/open" in ada.request("/", NAVIGATION).body)
        (home(cluster) / "open").write_text("1\n")
        expect(token(ada) == first, "it has given up its memory")
        for process in processes_of({"id": lab.show()["jobId"]}):
            os.kill(process, signal.SIGKILL)
        expect(token(ada) == first, "it has not continued from its checkpoint")
        lab.command("stop")
        (home(cluster) / "open").write_text("longer\n")
        eventually("the remedy", lambda: b"--from-beginning" in ada.request("/", NAVIGATION).body)
        eventually("its acceptance", lambda: cluster.godwit("job", "restore", "lab[1]", "--from-beginning", user="ada"))
        expect(token(ada) != first, "it has not started anew")


def data_sets(cluster: Cluster) -> None:
    """It reads a dataset on any node, and a revocation deletes its memory."""
    folder = cluster.folder / "scans"
    folder.mkdir()
    (folder / "one").write_text("scan\n")
    cluster.godwit("dataset", "create", "scans", folder)
    cluster.introduce("ada")
    cluster.godwit("dataset", "grant", "scans", "--user", "ada")
    with visited(cluster, "--dataset", "scans") as (lab, ada):
        first, node = token(ada), lab.show()["node"]
        lab.command("stop")
        with drained(cluster, node):
            expect(token(ada) == first, "it has lost its memory")
            expect(shell(lab, "read n </data/scans/one; echo $n") == "scan\n", "it cannot read its dataset")
        lab.command("stop")
        cluster.godwit("dataset", "revoke", "scans", "--user", "ada")
        reply = ada.request("/", NAVIGATION)
        expect(reply.status == 503 and b"scans" in reply.body, f"after the revocation: {reply.body!r}")
        cluster.godwit("dataset", "grant", "scans", "--user", "ada")
        expect(token(ada) != first, "its memory has outlasted the revocation")


def lost_node(cluster: Cluster) -> None:
    """A sleeping one wakes from the copy of its checkpoint when its node is gone."""
    with visited(cluster) as (lab, ada):
        first, shown = token(ada), lab.show()
        lab.command("stop")
        await_copy(cluster, shown["jobId"])
        await_voters(cluster)
        cluster.nodes[shown["node"]].kill()
        expect(token(ada) == first and lab.show()["node"] != shown["node"], "it has lost its memory")


def size(cluster: Cluster) -> None:
    """A user's size replaces that of the template, and cannot be changed afterwards."""
    with offered(cluster, template(cluster)) as lab:
        opened = lab.open("--memory", "96MiB")
        expect((opened["vcpus"], opened["memoryBytes"]) == (0.5, str(96 << 20)), f"it has another size: {opened}")
        limit = cluster.ask("job", "show", opened["jobId"], user="ada")["memoryLimitBytes"]
        expect(limit == str(96 << 20), f"its container may use {limit} bytes")
        lab.open("--memory", "96MiB")
        refused = cluster.attempt("workspace", "open", "lab", "--detach", "--cpus", 1, user="ada")
        expect("another size" in refused.stderr, refused.stderr)


def shared_names(cluster: Cluster) -> None:
    """Without privacy, users share the names of jobs, and still each has a workspace of the same name."""
    with offered(cluster, template(cluster)) as lab:
        cluster.admin("access", "relax", "privacy")
        other = json.loads(cluster.godwit("workspace", "open", "lab", "--detach", "-o", "json", user="bo"))
        expect(lab.open()["id"] == lab.open()["id"] != other["id"], "the workspaces are mixed up")


CHECKS = [
    mistakes,
    only_the_owner,
    idleness,
    moves,
    failed_checkpoint,
    obstacles,
    data_sets,
    size,
    shared_names,
    lost_node,
]
