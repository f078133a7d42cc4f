"""Isolation: north1 has the ingress, and north2 and north3 run the jobs of ada, bob, cy and the administrator."""

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator

from cluster import Cluster
from expectations import eventually, expect
from tenants import PORT, Job, document, image

FIRST_ID = 0x7000_0000
# Addresses that the checks give to machines of their own site.
INTERNET, LINK_LOCAL, LAN, NODE_PUBLIC = "198.19.9.9", "169.254.7.7", "10.1.0.254", "198.19.8.8"
HERE, THERE = {"node": "north3"}, {"node": "north2"}


@contextlib.contextmanager
def server(cluster: Cluster, machine: str, *addresses: str) -> Iterator[None]:
    """A web server on a machine of the site, which gets further addresses."""
    enter = ["nsenter", f"--net=/run/netns/{os.environ['GODWIT_SITES']}-{machine}"]
    for address in addresses:
        subprocess.run([*enter, "ip", "address", "replace", address, "dev", "lo"], check=True)
    with subprocess.Popen([*enter, cluster.root / "web", "serve"], env=os.environ | {"PORT": str(PORT)}) as process:
        try:
            yield
        finally:
            process.kill()


@contextlib.contextmanager
def rule(cluster: Cluster, source: str, target: str) -> Iterator[None]:
    number = cluster.ask("site", "firewall", "add", "--from", source, "--to", target, "--port", PORT)["number"]
    try:
        yield
    finally:
        cluster.godwit("site", "firewall", "remove", number)


def expect_same_program(job: Job, token: str) -> None:
    expect(job.answer()["token"] == token, "the program has begun anew")
    expect(job.attempt("read", "/kept") == "written", "its file is lost")
    expect(job.node_user() == FIRST_ID, "it has lost its user namespace")


def without_network(cluster: Cluster) -> None:
    """While the cluster network is disabled, a user's job has only a loopback, is told so, and can be restored."""
    for user in ("bob", "cy"):
        folder = cluster.folder
        cluster.godwit(
            "ca",
            "issue",
            "--folder",
            folder / "ca",
            "--user",
            user,
            "--role",
            "submit",
            "--out",
            folder / f"{user}.pem",
        )
    planned = cluster.attempt("job", "plan", "-", text=document(cluster, "alone"), user="ada")
    job = Job(cluster, "ada", "alone", constraints=HERE)
    job.await_state("running")
    token = job.answer()["token"]
    for said in (planned.stdout + planned.stderr, job.command("explain"), cluster.attempt("status").stdout):
        expect("godwit network enable" in " ".join(said.split()), f"the remedy is not named: {said}")
    interfaces = [line.split(":")[0].strip() for line in (job.attempt("read", "/proc/net/dev") or "").splitlines()[2:]]
    expect(interfaces == ["lo"], f"it has the interfaces {interfaces}")
    job.attempt("write", "/kept", "written")
    job.command("checkpoint")
    job.command("restore")
    expect_same_program(job, token)


def root(cluster: Cluster) -> None:
    """Root in a user's container is an unused ID of the node, and owns the image, its files and its output."""
    cluster.godwit("network", "enable")
    job = Job(cluster, "ada", "root", files=[{"text": "given", "to": "/given"}])
    expect(job.node_user() == FIRST_ID, f"it runs as {job.node_user()} on its node")
    expect(job.attempt("read", "/given") == "given", "it cannot read its file")
    for path in ("/given", "/tenant"):
        expect(job.attempt("own", path, 1000) == "1000", f"it cannot give {path} away")
    expect(Job(cluster, "ada", "plain", user="1000").node_user() == FIRST_ID + 1000, "`user` is not shifted")
    expect(Job(cluster, "administrator", "free").node_user() == 0, "an administrator's job has a user namespace")

    results = cluster.folder / "results"
    results.mkdir()
    os.chown(results, 1234, 1234)
    cluster.godwit("access", "unix-users", "set", "ada", "1234:1234")
    cluster.godwit("access", "paths", "add", results, "--writable", "--user", "ada")
    output = {"to": str(results), "paths": ["/result"]}
    Job(cluster, "ada", "stored", "/tenant", "write", "/result", "done", output=output).await_state("completed")
    stored = next(results.rglob("result"))
    expect((stored.read_text(), stored.stat().st_uid) == ("done", 1234), "the output is not ada's")
    mounted = Job(cluster, "ada", "mounted", mounts=[{"source": str(results), "target": "/data"}])
    expect(mounted.node_user() == 1234, "a job with a mount does not run as its Unix user")
    mounted.attempt("write", "/data/mine", "text")
    expect((results / "mine").stat().st_uid == 1234, "what it writes there is not ada's")
    printer = Job(cluster, "ada", "printer", "/tenant", "write", "/dev/stdout", "printed")
    printer.await_state("completed")
    expect("printed" in printer.command("logs"), "it cannot open /dev/stdout")


def accounts(cluster: Cluster) -> None:
    """A container reaches its own account's and is reached by name only by its owner, unless a rule says more."""
    cluster.godwit("account", "set", "lab", "--add-member", "ada", "--add-member", "cy")
    ada, own = (Job(cluster, "ada", name, constraints=place) for name, place in (("app", HERE), ("db", THERE)))
    colleague = Job(cluster, "cy", "notebook", constraints=HERE)
    near, far = (Job(cluster, "bob", name, constraints=place) for name, place in (("private", HERE), ("db", THERE)))
    shared = Job(cluster, "administrator", "shared", network={"address": "automatic"})
    for job in (own, colleague):
        ada.await_reaching(job.address)
    near.await_reaching(far.address)
    shared.await_reaching(near.address)
    for job in (near, far, shared):
        expect(not ada.reaches(job.address), f"ada reaches {job.name} of {job.user}")

    for job, target in ((ada, own), (near, far)):
        for name in ("db", "db.godwit"):
            eventually(f"the name {name}", lambda: job.attempt("lookup", name) == target.address)  # noqa: B023
    for name in ("private.godwit", "shared.godwit"):
        expect(ada.attempt("lookup", name) is None, f"ada finds {name}")
    for job in (near, shared):
        expect(job.name not in (ada.attempt("reverse", job.address) or ""), f"ada finds {job.name} by its address")

    with rule(cluster, "account:lab", "job:bob/db"):
        ada.await_reaching(far.address)
        eventually("the name db.bob", lambda: ada.attempt("lookup", "db.bob") == far.address)
        expect(not ada.reaches(near.address) and not far.reaches(ada.address), "the rule opens more than it says")
    eventually("the end of the rule", lambda: not ada.reaches(far.address))


def nodes(cluster: Cluster) -> None:
    """A container reaches the internet, but its node's servers, the LAN and link-local addresses only by a rule."""
    job = Job(cluster, "bob", "curious", constraints=HERE)
    job.await_state("running")
    inner = eventually("the node's name", lambda: job.attempt("lookup", "north3.north.godwit"))
    with server(cluster, "north", INTERNET, LINK_LOCAL), server(cluster, "north3", NODE_PUBLIC):
        job.await_reaching(INTERNET)
        closed = (LINK_LOCAL, LAN, inner, cluster.nodes["north3"].address, NODE_PUBLIC)
        for address in closed:
            expect(not job.reaches(address), f"it reaches {address}")
        for address in closed:
            with rule(cluster, "job:bob/curious", address):
                job.await_reaching(address)


def migration(cluster: Cluster) -> None:
    """A user's job keeps its memory, files, address and isolation through a restore, migrations and a new agent."""
    job, peer, other = Job(cluster, "ada", "mover"), Job(cluster, "ada", "peer"), Job(cluster, "bob", "other")
    address, token = job.address, job.answer()["token"]
    job.attempt("write", "/kept", "written")
    job.command("checkpoint")
    job.command("restore")
    expect_same_program(job, token)
    for _ in range(2):
        target = "north2" if job.summary()["node"] == "north3" else "north3"
        job.command("migrate", "--to", target)
        expect(job.await_state("running")["node"] == target, f"it is not on {target}")
        expect_same_program(job, token)
    node = cluster.nodes[job.summary()["node"]]
    node.kill()
    node.start()
    eventually("the new agent", lambda: expect_same_program(job, token) or True)
    peer.await_reaching(address)
    job.await_reaching(peer.address)
    eventually("the peer's name", lambda: job.attempt("lookup", "peer") == peer.address)
    expect(not job.reaches(other.address), "it reaches bob's job")


def service(cluster: Cluster) -> None:
    """A user's service passes its health checks and is reached through the ingress."""
    cluster.godwit("access", "hosts", "add", "shop.example.org", "--user", "bob")
    shop = cluster.service("shop", image={"rootfsArchive": image(cluster)})
    cluster.godwit("service", "apply", "-", "--wait", text=json.dumps(shop.document), user="bob")
    eventually("an answer of shop", shop.endpoint.get)


def disk(cluster: Cluster) -> None:
    """A job that writes more than `resources.disk` is killed and told why, also if it has deleted its file."""
    limit = {"resources": {"cpus": 0.1, "disk": "8MiB"}}
    modest = Job(cluster, "ada", "modest", "/tenant", "fill", 4, **limit)
    for name, words in (("visible", []), ("deleted", ["deleted"])):
        job = Job(cluster, "ada", name, "/tenant", "fill", 64, *words, **limit)
        summary = job.await_state("failed")
        expect("resources.disk" in summary["message"], f"it ended with: {summary['message']}")
    modest.await_state("running")


def logs(cluster: Cluster) -> None:
    """A user's oldest logs are removed beyond `containerLogs.userLimit`, and nobody else's."""
    jobs = []
    for user, name in (("ada", "kept"), ("cy", "old"), ("cy", "new")):
        jobs.append(Job(cluster, user, name, "/tenant", "print", 700, constraints=HERE))
        jobs[-1].await_state("completed")
    kept, old, new = jobs

    def is_removed() -> bool:
        done = cluster.attempt("job", "logs", old.id)
        return "containerLogs.userLimit" in done.stdout + done.stderr

    eventually("the removal of the oldest log", is_removed)
    for job in (kept, new):
        expect(len(job.command("logs").splitlines()) == 700, f"the log of {job.name} is not whole")


CHECKS = [without_network, root, accounts, nodes, migration, service, disk, logs]
