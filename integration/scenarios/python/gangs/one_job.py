"""A job on several nodes is one job in the queue and in every command."""

import json
import subprocess
import time

from cluster import USER, Cluster
from expectations import Late, eventually, expect
from gangs.gang import Gang, document, shared

COUNTING = "i=0; until [ -e /shared/{} ]; do i=$((i+1)); echo $GODWIT_MEMBER $i; sleep 0.2; done; echo end"


def refusal(cluster: Cluster, *words: object, text: str = "", user: str = USER) -> str:
    done = cluster.attempt(*words, text=text, user=user)
    expect(done.returncode != 0, f"{words} was not refused: {done.stdout}")
    return " ".join((done.stdout + done.stderr).split())


def follow(gang: Gang) -> subprocess.Popen[str]:
    command = [str(gang.cluster.programs / "godwit"), "job", "logs", "--follow", gang.name]
    return subprocess.Popen(command, env=gang.cluster.environment(), stdout=subprocess.PIPE, text=True)


def is_silent(gang: Gang) -> bool:
    before = gang.command("logs")
    time.sleep(2)
    return gang.command("logs") == before


def commands(cluster: Cluster) -> None:
    """List, show, logs, exec and pause treat it as one job, and members cannot be changed alone."""
    gang = Gang(cluster, "whole", "sh", "-c", COUNTING.format("whole"))
    early = follow(gang)
    # A node that was slow to answer its probes gets no member.
    if gang.await_state("running")["memberNodes"] != sorted(cluster.nodes):
        raise Late("members share a node")
    late = follow(gang)
    expect([job["name"] for job in cluster.ask("job", "list")["jobs"]] == ["whole"], "members are listed")
    expect(cluster.ask("status")["jobsRunning"] == 1, "members count as jobs")
    expect("whole[2]" in gang.command("show"), "the members are not shown")
    for member in (None, 2):
        said = gang.command("exec", "--", "sh", "-c", "echo $GODWIT_MEMBER", member=member)
        expect(said.strip() == str(member or 0), f"exec into {member} ran in {said}")
    for verb in ("cancel", "pause", "restart"):
        expect("Name the whole job" in refusal(cluster, "job", verb, "whole[1]"), f"no remedy for {verb}")
    expect("0 to 2" in refusal(cluster, "job", "logs", "whole[3]"), "no advice for a wrong number")
    gang.command("pause")
    # The command returns before the nodes have frozen the members.
    eventually("the pause of all members", lambda: is_silent(gang), 20)
    gang.command("resume")
    (shared(cluster) / "whole").touch()
    gang.await_state("completed")
    merged = gang.logs().splitlines()
    own = sorted(f"[{member}] {line}" for member in range(3) for line in gang.logs(member).splitlines())
    expect(sorted(merged) == own and "[2] end" in own, f"the merged log differs: {merged}")
    times = [json.loads(line)["timeUnixSeconds"] for line in gang.command("logs", "--output", "json").splitlines()]
    expect(times == sorted(times), "the merged log is not in the order of time")
    expect(gang.command("logs", "--tail", 4).splitlines() == merged[-4:], "the tail differs")
    for follower in (early, late):
        expect(sorted(follower.communicate(timeout=30)[0].splitlines()) == own, "a follower got other lines")


def failure(cluster: Cluster) -> None:
    """One member's failure stops all, uses one retry and is named."""
    gang = Gang(cluster, "fails", "sh", "-c", "[ $GODWIT_MEMBER = 1 ] && exit 7; exec sleep 600", retries={"limit": 1})
    summary = gang.await_state("failed")
    expect((summary["retries"], summary["incarnation"]) == (1, 2), f"wrong count of attempts: {summary}")
    expect("Member 1 on node" in summary["message"] and "exit code 7" in summary["message"], summary["message"])
    expect(not gang.processes(0) + gang.processes(2), "members outlive the job")


def queue(cluster: Cluster) -> None:
    """A waiting gang holds no node, has an estimate, and is overtaken only by jobs that end before its start."""
    first = Gang(cluster, "first", "sleep", 600, nodes=1, exclusive=True, timeLimit="10m")
    first.await_state("running")
    wide = Gang(cluster, "wide", "sleep", 600, resources={"cpus": 4}, timeLimit="2s")
    long = Gang(cluster, "long", "true", nodes=1, timeLimit="1h")
    Gang(cluster, "short", "true", nodes=2, timeLimit="1m").await_state("completed")
    summary = wide.summary()
    expect(summary["waitReason"]["code"] == "insufficientNodes" and not summary["memberNodes"], str(summary))
    expect(summary["estimate"]["position"] == 1, str(summary))
    # A slow start of the first job moves its end.
    if abs(summary["estimate"]["startUnixSeconds"] - first.summary()["startedUnixSeconds"] - 600) >= 10:
        raise Late(f"the estimate is off: {summary}")
    expect(long.summary()["state"] == "queued", "a long job took the capacity that was kept")
    text = json.dumps(document(cluster, "due", "true", objective={"runTime": "1m", "deadline": "5m"}))
    expect("needs a deadline of" in refusal(cluster, "job", "submit", "-", text=text), "a late gang was admitted")
    first.command("cancel")
    expect("time limit" in wide.await_state("failed")["message"], "the time limit is not named")
    long.await_state("completed")


CHECKS = [commands, failure, queue]
