"""The checks of ViewsAcrossUpgrade, whose agents begin as the last release."""

import concurrent.futures
import functools
import itertools
import json
import subprocess
import threading
from pathlib import Path

from cluster import USER, Cluster
from expectations import eventually, expect, expect_equal, note
from isolation.tenants import Job, document
from scale import workers


@functools.cache
def released_programs(cluster: Cluster) -> Path:
    """The folder from which the first agent ran at the first call."""
    return Path(f"/proc/{cluster.ingress.process}/exe").readlink().parent


def submit_until(cluster: Cluster, is_over: threading.Event) -> list[str]:
    """Submits a short job for the worker every two seconds, and returns those that were acknowledged."""
    jobs = []
    for number in itertools.takewhile(lambda _: not is_over.wait(2), itertools.count()):
        text = document(cluster, f"load{number}", "/tenant", "print", 1, constraints={"node": "w1"})
        done = cluster.attempt("job", "submit", "-", "--output", "json", text=text)
        if done.returncode == 0:
            jobs.append(json.loads(done.stdout)["id"])
    return jobs


def owned_node_first(cluster: Cluster) -> None:
    """An owned node that is upgraded before all members keeps its job, and runs a new one."""
    workers.await_voters(cluster)
    cluster.admin("access", "owners", "add", USER)
    node = workers.add_worker(cluster, "own1", owner=USER)
    # Other users cannot connect to it.
    del cluster.nodes[node.name]
    there = {"labels": {"godwit-owner": USER}}
    lasting = Job(cluster, USER, "at-desk", constraints=there)
    token = lasting.answer()["token"]
    node.use(cluster.programs)
    workers.restart(node)
    Job(cluster, USER, "later-at-desk", "/tenant", "print", 1, constraints=there).command("wait")
    expect_equal("the memory of the lasting job", lasting.answer()["token"], token)


def upgrade(cluster: Cluster) -> None:
    """A worker is upgraded before the voters, and never gets another node's job; every job runs once."""
    note(f"upgrading from {released_programs(cluster)}")
    workers.await_voters(cluster)
    node = workers.add_worker(cluster, "w1")
    lasting = Job(cluster, USER, "lasting", constraints={"node": node.name})
    token = lasting.answer()["token"]
    early = Job(cluster, USER, "early", "/tenant", "print", 1, constraints={"node": node.name})
    early.command("wait")
    printed = early.command("logs")
    Job(cluster, "ada", "elsewhere", constraints={"node": "north3"}, labels={"mark": "foreign-label"})

    is_over = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        load = pool.submit(submit_until, cluster, is_over)
        try:
            for name in [node.name, *workers.VOTERS]:
                cluster.nodes[name].use(cluster.programs)
                workers.restart(cluster.nodes[name])
                Job(cluster, USER, f"after-{name}", "/tenant", "print", 1, constraints={"node": "w1"}).command("wait")
        finally:
            is_over.set()
    jobs = load.result()
    note(f"{len(jobs)} jobs during the upgrade")
    expect(jobs, "no job was accepted")
    cluster.godwit("job", "wait", *jobs)
    for job in [early.id, *jobs]:
        expect_equal(f"the log of {job}", cluster.godwit("job", "logs", job), printed)
    expect_equal("the memory of the lasting job", lasting.answer()["token"], token)
    expect_equal("the Raft group", workers.replicas(cluster), workers.VOTERS)
    expect_equal("files with the foreign job", workers.files_with(node, "foreign-label"), [])


def released_client(cluster: Cluster) -> None:
    """The last release's `godwit` works through a worker."""
    node = cluster.nodes["w1"]
    expect(not workers.has_log(node), "the worker has a Raft log")

    def attempt(line: str, text: str = "") -> subprocess.CompletedProcess[str]:
        command = [released_programs(cluster) / "godwit", *line.split()]
        variables = cluster.environment() | {"GODWIT_AGENT": node.address}
        return subprocess.run(
            command, input=text, env=variables, capture_output=True, text=True, timeout=90, check=False
        )

    def through(line: str, text: str = "") -> str:
        done = attempt(line, text)
        expect(done.returncode == 0, f"`{line}` exited with {done.returncode}: {done.stderr}")
        expect("hidden-job" not in done.stdout, f"`{line}` names another user's job: {done.stdout}")
        return done.stdout

    def expect_answers(answers: dict[str, str]) -> None:
        for line, wanted in answers.items():
            answer = through(line)
            expect(wanted in answer, f"`{line}` does not say {wanted}: {answer}")

    Job(cluster, "ada", "hidden-job", constraints={"node": "north2"})
    cluster.jobs.append("distant")
    through("job submit -", document(cluster, "distant", constraints={"node": "north3"}))
    eventually("its log", lambda: "starts" in through("job logs distant"))
    eventually("its checkpoint", lambda: through("job checkpoint distant"))
    always = {"status": "north3", "cluster members": "w1", "job list": "distant", "job show distant": "north3"}
    unsigned = {"cluster events": "distant", "network show": "north3", "checkpoint verify distant": "north3"}
    expect_answers(always | unsigned)

    cluster.admin("access", "voters", *workers.VOTERS)
    expect_answers(always)
    cluster.admin("node", "label", "w1", "reads-all-jobs=yes")
    expect_answers(unsigned)


CHECKS = [owned_node_first, upgrade, released_client]
