"""The checks of ViewsAcrossUpgrade, whose agents begin as the last release."""

import concurrent.futures
import itertools
import json
import threading

from cluster import USER, Cluster
from expectations import eventually, expect, expect_equal, note
from isolation.tenants import Job, document
from scale import workers


def submit_until(cluster: Cluster, is_over: threading.Event) -> list[str]:
    """Submits a short job for the worker every two seconds, and returns those that were acknowledged."""
    jobs = []
    for number in itertools.takewhile(lambda _: not is_over.wait(2), itertools.count()):
        text = document(cluster, f"load{number}", "/tenant", "print", 1, constraints={"node": "w1"})
        done = cluster.attempt("job", "submit", "-", "--output", "json", text=text)
        if done.returncode == 0:
            jobs.append(json.loads(done.stdout)["id"])
    return jobs


def upgrade(cluster: Cluster) -> None:
    """A worker keeps its log until the last voter is upgraded, and then erases it; every job runs once."""
    workers.await_voters(cluster)
    node = workers.add_worker(cluster, "w1")
    began_with_log = workers.has_log(node)
    lasting = Job(cluster, USER, "lasting", constraints={"node": node.name})
    token = lasting.answer()["token"]
    early = Job(cluster, USER, "early", "/tenant", "print", 1, constraints={"node": node.name})
    early.command("wait")
    printed = early.command("logs")
    Job(cluster, "ada", "elsewhere", constraints={"node": "north3"}, labels={"mark": "foreign-label"})
    if began_with_log:
        eventually("the foreign job in its log", lambda: workers.files_with(node, "foreign-label"))

    is_over = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        load = pool.submit(submit_until, cluster, is_over)
        try:
            for name in [node.name, *workers.VOTERS]:
                expect_equal(f"whether it has a log before {name} is upgraded", workers.has_log(node), began_with_log)
                cluster.nodes[name].use(cluster.programs)
                workers.restart(cluster.nodes[name])
                Job(cluster, USER, f"after-{name}", "/tenant", "print", 1, constraints={"node": "w1"}).command("wait")
            eventually("the end of its log", lambda: not workers.has_log(node), 180, 1)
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
    eventually("the erasure", lambda: expect_equal("files", workers.files_with(node, "foreign-label"), []) or True)


CHECKS = [upgrade]
