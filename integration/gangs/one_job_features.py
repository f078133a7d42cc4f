"""Jobs on several nodes together with arrays, schedules, workflows, privacy and lost agents."""

import json

from cluster import Cluster
from expectations import eventually, expect
from gang import Gang, document, enable_network, shared
from one_job import COUNTING, follow, refusal


def array_and_schedule(cluster: Cluster) -> None:
    """Each task of an array and each run of a schedule is a gang."""
    echo = ("sh", "-c", "echo $GODWIT_TASK_INDEX$WORD $GODWIT_MEMBER")
    array = Gang(cluster, "sweep", *echo, nodes=2, array={"indices": "0-6", "atOnce": 2}, env={"WORD": "!"})
    expect(array.await_state("completed", 120)["counts"] == {"done": 7}, "members count as tasks")
    expect(sorted(array.logs(5).splitlines()) == ["[0] 5! 0", "[1] 5! 1"], array.logs(5))
    expect(cluster.godwit("job", "logs", "sweep[5][1]").strip() == "5! 1", "a task's member has no log")
    schedule = Gang(cluster, "nightly", *echo, schedule={"when": "R2//PT3S", "overlap": "wait"})
    expect(schedule.await_state("completed")["counts"] == {"done": 2}, "members count as runs")
    expect(not any(job.get("isMember") for job in cluster.ask("job", "list", "--all")["jobs"]), "members are listed")


def workflow(cluster: Cluster) -> None:
    """A job that depends on a gang waits for its slowest member."""
    jobs = [
        document(cluster, "write", "sh", "-c", "sleep $GODWIT_MEMBER; touch /shared/part$GODWIT_MEMBER"),
        document(cluster, "read", "cat", "/shared/part2", after=["write"]),
    ]
    cluster.godwit("job", "submit", "-", text=json.dumps({"workflow": "steps", "jobs": jobs}))
    cluster.godwit("job", "wait", "steps")


def much_output(cluster: Cluster) -> None:
    """Logs that are larger than the flow control windows are merged whole."""
    gang = Gang(cluster, "loud", "seq", "-f", "%0100.0f", 10000, nodes=6)
    gang.await_state("completed")
    lines = gang.logs().splitlines()
    for member in range(6):
        own = [int(line[4:]) for line in lines if line.startswith(f"[{member}] ")]
        expect(own == list(range(1, 10001)), f"member {member} has {len(own)} lines")


def too_large(cluster: Cluster) -> None:
    """A gang that the cluster cannot hold says so, and blocks nobody."""
    gang = Gang(cluster, "huge", "true", nodes=4, exclusive=True)
    Gang(cluster, "next", "true").await_state("completed")
    expect("only 3 of its 4 members fit" in gang.summary()["message"], str(gang.summary()))
    expect("fixed" in refusal(cluster, "job", "resize", "huge", "--memory", "1GiB"), "a gang was resized")


def lost_leader(cluster: Cluster) -> None:
    """When the leader's node is lost all members start again without a retry, and a follower gets both attempts."""
    gang = Gang(cluster, "lasts", "sh", "-c", COUNTING.format("lasts"), checkpoint={"recovery": "restart"})
    gang.await_state("running")
    addresses = [gang.summary(member)["address"] for member in range(3)]
    follower, leader = follow(gang), cluster.leader()
    eventually("some output", lambda: "[2] 2 10" in gang.logs())
    leader.kill()
    try:
        eventually("the second attempt", lambda: gang.await_state("running")["incarnation"] == 2, 90, pause=1)
        expect([gang.summary(member)["address"] for member in range(3)] == addresses, "the addresses have changed")
        eventually("new output", lambda: "[2] 2 3" in gang.command("logs", "--tail", 200))
        (shared(cluster) / "lasts").touch()
        expect("retries" not in gang.await_state("completed"), "the loss used a retry")
        lines = follower.communicate(timeout=60)[0].splitlines()
    finally:
        leader.start()
    for member in range(3):
        expect(lines.count(f"[{member}] {member} 1") == 2 and lines.count(f"[{member}] end") == 1, str(lines))


def privacy(cluster: Cluster) -> None:
    """Members are as private as their job."""
    cluster.godwit("access", "enforce", "privacy")
    for name in ("lasts", "lasts[1]", "lasts[9]"):
        done = cluster.attempt("job", "logs", name, user="ada")
        expect("no job" in done.stderr and not done.stdout, f"{name}: {done.stderr}")


CHECKS = [enable_network, array_and_schedule, workflow, much_output, too_large, lost_leader, privacy]
