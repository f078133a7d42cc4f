"""Isolation: one node runs the jobs of ada, cy and the administrator."""

import os
import tempfile
from pathlib import Path

from cluster import ADMINISTRATOR, Cluster
from expectations import eventually, expect
from isolation.tenants import FIRST_ID, HERE, Job, document, expect_same_program

# The first check is about a cluster without its network; the second enables it.
NETWORK = False


def without_network(cluster: Cluster) -> None:
    """While the cluster network is disabled, a user's job has only a loopback, is told so, and can be restored."""
    planned = cluster.attempt("job", "plan", "-", text=document(cluster, "alone"), user="ada")
    job = Job(cluster, "ada", "alone", constraints=HERE)
    job.await_state("running")
    token = job.answer()["token"]
    status = cluster.attempt("status", user="ada")
    for said in (planned.stdout + planned.stderr, job.command("explain"), status.stdout):
        expect("godwit network enable" in " ".join(said.split()), f"the remedy is not named: {said}")
    interfaces = [line.split(":")[0].strip() for line in (job.attempt("read", "/proc/net/dev") or "").splitlines()[2:]]
    expect(interfaces == ["lo"], f"it has the interfaces {interfaces}")
    job.attempt("write", "/kept", "written")
    job.command("checkpoint")
    job.command("restore")
    expect_same_program(job, token)


def root(cluster: Cluster) -> None:
    """Root in a user's container is an unused ID of the node, and owns the image and its files."""
    cluster.admin("network", "enable")
    job = Job(cluster, "ada", "root", files=[{"text": "given", "to": "/given"}])
    expect(job.node_user() == FIRST_ID, f"it runs as {job.node_user()} on its node")
    expect(job.attempt("read", "/given") == "given", "it cannot read its file")
    for path in ("/given", "/tenant"):
        expect(job.attempt("own", path, 1000) == "1000", f"it cannot give {path} away")
    expect(Job(cluster, "ada", "plain", user="1000").node_user() == FIRST_ID + 1000, "`user` is not shifted")
    expect(Job(cluster, ADMINISTRATOR, "free").node_user() == 0, "an administrator's job has a user namespace")
    printer = Job(cluster, "ada", "printer", "/tenant", "write", "/dev/stdout", "printed")
    printer.await_state("completed")
    expect("printed" in printer.command("logs"), "it cannot open /dev/stdout")


def folders(cluster: Cluster) -> None:
    """A user's output, and what a job writes into a mounted folder, belong to the user's Unix user."""
    with tempfile.TemporaryDirectory() as name:
        results = Path(name)
        os.chown(results, 1234, 1234)
        cluster.admin("access", "unix-users", "set", "ada", "1234:1234")
        cluster.admin("access", "paths", "add", results, "--writable", "--user", "ada")
        output = {"to": str(results), "paths": ["/result"]}
        Job(cluster, "ada", "stored", "/tenant", "write", "/result", "done", output=output).await_state("completed")
        stored = next(results.rglob("result"))
        expect((stored.read_text(), stored.stat().st_uid) == ("done", 1234), "the output is not ada's")
        mounted = Job(cluster, "ada", "mounted", mounts=[{"source": str(results), "target": "/data"}])
        expect(mounted.node_user() == 1234, "a job with a mount does not run as its Unix user")
        mounted.attempt("write", "/data/mine", "text")
        expect((results / "mine").stat().st_uid == 1234, "what it writes there is not ada's")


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
        done = cluster.attempt("job", "logs", old.id, user="cy")
        return "containerLogs.userLimit" in done.stdout + done.stderr

    eventually("the removal of the oldest log", is_removed)
    for job in (kept, new):
        expect(len(job.command("logs").splitlines()) == 700, f"the log of {job.name} is not whole")


CHECKS = [without_network, root, folders, disk, logs]
