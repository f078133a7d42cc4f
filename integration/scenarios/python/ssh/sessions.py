"""SSHSessions: ssh through migrations, sleeps, a restart of the agent and a reverse proxy."""

import json
import os
import subprocess
import sys
import time

from cluster import ADMINISTRATOR, NOBODY, Cluster, user_folder
from expectations import eventually, expect, expect_equal, note
from paths import REPOSITORY
from ssh.openssh import Laptop, await_running, image, start
from web.server import await_port, create_token, free_port, make_certificate, running, shared_server
from web.workspace import offered

# One process keeps the terminal in spite of a hangup, and one has detached from it.
BACKGROUND = "(trap '' HUP; sleep 501 &); (trap '' HUP; sleep 502 </dev/null >/dev/null 2>&1 &)"

PROXY = """
defaults
    mode http
    timeout connect 5s
    timeout client 20s
    timeout server 20s
listen portal
    bind 127.0.0.1:{} ssl crt {}
    server web 127.0.0.1:{}
"""


def expect_only_detached(laptop: Laptop, name: str) -> None:
    processes = laptop.ssh(name, "ps")
    expect("sleep 502" in processes and "sleep 501" not in processes, f"the job has these processes: {processes}")


def node_of(cluster: Cluster, name: str) -> str:
    return next(job["node"] for job in cluster.ask("job", "list")["jobs"] if job["name"] == name)


def migration(cluster: Cluster) -> None:
    """A migration ends the connection with a message, and takes the detached processes along."""
    laptop = Laptop(cluster)
    start(cluster, "moving")
    first = node_of(cluster, "moving")
    with laptop.session("moving") as session:
        session.run(BACKGROUND)
        cluster.godwit("job", "migrate", "moving")
        expect("connect again" in (said := session.last_words()), said)
    await_running(cluster, "moving")
    expect(node_of(cluster, "moving") != first, "the job has not moved")
    expect_only_detached(laptop, "moving")
    with laptop.session("moving") as session:
        cluster.godwit("job", "cancel", "moving")
        expect("godwit: " in (said := session.last_words()), said)


def agent_restart(cluster: Cluster) -> None:
    """A killed agent leaves nothing of a connection that would fail a checkpoint."""
    laptop = Laptop(cluster)
    start(cluster, "staying")
    node = cluster.nodes[node_of(cluster, "staying")]
    with laptop.session("staying") as session:
        session.run(BACKGROUND)
        node.kill()
        node.start()
        expect("godwit: " in (said := session.last_words()), said)
    eventually("a new connection", lambda: expect_only_detached(laptop, "staying") or True)
    cluster.godwit("job", "checkpoint", "staying")


def work_space(cluster: Cluster) -> None:
    """Only its owner enters. It stays awake under typing, with periodic checkpoints; it sleeps in silence, and wakes."""
    cluster.admin("access", "paths", "add", image(cluster)["rootfsArchive"])
    template = {"workspace": "lab", "port": 8080, "image": image(cluster), "command": ["/web", "serve"]}
    template |= {"sleep": {"after": "8s"}, "checkpoint": {"interval": "5s"}, "resources": {"cpus": 0.5}}
    with offered(cluster, template) as lab:
        laptop, job = Laptop(cluster, "ada"), lab.open()["jobId"]
        with laptop.session("lab") as session:
            session.run(BACKGROUND)
            for user, words in (("bo", "belongs to ada"), (ADMINISTRATOR, "only its owner")):
                expect(words in (said := Laptop(cluster, user).ssh(job, "true", status=255)), said)
            for _ in range(12):
                session.type(" ")
                time.sleep(2)
            session.run(":")
            expect(cluster.ask("checkpoint", "list", job, user="ada").get("checkpoints"), "it has no checkpoint")
            lab.await_state("asleep")
            expect("sleep" in (said := session.last_words()), said)
        expect("failed" not in lab.history(), "a checkpoint has failed")
        with laptop.session("lab"):
            expect_only_detached(laptop, "lab")


def over_http(cluster: Cluster) -> None:
    """The Python package connects through HAProxy and TLS, stays connected in silence, and shows refusals."""
    outer, inner, certificate = free_port(), free_port(), make_certificate(cluster.folder / "portal.pem")
    url, settings = f"https://127.0.0.1:{outer}/godwit", cluster.folder / "portal.cfg"
    settings.write_text(PROXY.format(outer, certificate, inner))
    start(cluster, "far")
    variables = {
        "PYTHONPATH": str(REPOSITORY / "agents/python/src"),
        "XDG_CONFIG_HOME": str(cluster.folder / "laptop"),
        "GODWIT_TOKEN": create_token(cluster, "tester")["secret"],
        "PYTHONDONTWRITEBYTECODE": "1",
        "no_proxy": "*",
    }
    command = [sys.executable, "-m", "godwit", "ssh", "config", "--url", url, "--ca-file", certificate]
    lines = subprocess.check_output(command, env=os.environ | variables, text=True)
    laptop = Laptop(cluster, lines=lines, **variables)
    with shared_server(cluster, port=inner, url=url), running(["haproxy", "-db", "-f", settings]):
        await_port(outer)
        expect_equal("standard error", laptop.ssh("far", "echo wrong >&2; exit 7", status=7), "wrong")
        content, began = os.urandom(20_000_000), time.monotonic()
        expect(laptop.run("ssh", "far.godwit", "cat", data=content) == content, "the bytes have changed")
        note(f"20 MB there and back in {time.monotonic() - began:.1f} s")
        expect("absent" in (said := laptop.ssh("absent", "true", status=255)) and "godwit: " in said, said)
        token = create_token(cluster, "tester")
        with Laptop(cluster, lines=lines, **variables | {"GODWIT_TOKEN": token["secret"]}).session("far") as session:
            time.sleep(25)
            session.run(":")
            cluster.godwit("token", "revoke", token["token"]["id"])
            expect("godwit: " in (said := session.last_words()), said)
        stranger = Laptop(cluster, lines=lines, **variables | {"GODWIT_TOKEN": token["secret"]})
        expect("revoked" in (said := stranger.ssh("far", "true", status=255)), said)
    eventually("the end of the servers", lambda: "dropbear" not in cluster.godwit("job", "exec", "far", "ps"))


def kinds_of_jobs(cluster: Cluster) -> None:
    """A Unix user without capabilities gets a terminal, and an administrator's root cannot change the node's server."""
    cluster.allow_paths()
    folder = user_folder(cluster.folder / "mounted")
    start(cluster, "mapped", image=image(cluster, "/bin/bash"), mounts=[{"source": str(folder), "target": "/work"}])
    with Laptop(cluster).session("mapped") as session:
        expect("65534 /bin/bash" in (said := session.run('echo "$(id -u) $SHELL"; touch /work/made')), said)
    expect_equal("the file's owner", (folder / "made").stat().st_uid, NOBODY)
    document = {"name": "trusted", "image": image(cluster), "command": ["/bin/sleep", "600"], "hostNetwork": True}
    cluster.jobs.append("trusted")
    cluster.admin("job", "submit", "-", text=json.dumps(document | {"resources": {"cpus": 0.5}}))
    await_running(cluster, "trusted")
    Laptop(cluster, ADMINISTRATOR).ssh("trusted", "echo more >>/proc/$PPID/fd/6", status=1)


def no_server(cluster: Cluster) -> None:
    """A node without the server says so."""
    start(cluster, "bare")
    node = cluster.nodes[node_of(cluster, "bare")]
    hide = 'for f in /opt/godwit/ssh /usr/lib/godwit/ssh; do [ ! -d $f ] || mount -t tmpfs none $f; done; exec "$@"'
    node.kill()
    node.start(within=["unshare", "--mount", "sh", "-c", hide, "sh"])
    try:
        eventually("the refusal", lambda: "has no ssh server" in Laptop(cluster).ssh("bare", "true", status=255))
    finally:
        node.kill()
        node.start()


CHECKS = [migration, agent_restart, work_space, over_http, kinds_of_jobs, no_server]
