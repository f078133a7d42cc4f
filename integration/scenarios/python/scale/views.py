"""The checks of WorkerViews."""

import functools
import json
import subprocess
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import USER, Cluster, Node, processes_of
from expectations import eventually, expect, expect_equal
from isolation.tenants import Job
from records.audit_and_usage import stored
from scale import workers
from scale.driver import LEASE_SECONDS
from services.private_routes import WebClient, web_server


@functools.cache
def pair(cluster: Cluster) -> tuple[Node, Node]:
    """Two workers with views."""
    workers.await_voters(cluster)
    return workers.add_worker(cluster, "w1"), workers.add_worker(cluster, "w2")


def server(cluster: Cluster, name: str, *nodes: str, user: str = USER) -> Job:
    job = Job(cluster, user, name, constraints={"node": list(nodes)})
    job.await_state("running")
    return job


def everyday(cluster: Cluster) -> None:
    """A job keeps its memory across a migration and a restore, and only its own account reaches it."""
    pair(cluster)
    job = server(cluster, "moving", "w1", "w2")
    token, first = job.answer()["token"], job.summary()["node"]
    friend, stranger = server(cluster, "friend", "w1"), server(cluster, "stranger", "w2", user="ada")
    friend.await_reaching(job.address)
    expect(not stranger.reaches(job.address), "another account reaches it")
    job.command("migrate")
    expect(job.await_state("running")["node"] != first, "it has not moved")
    friend.await_reaching(job.address)
    expect(not stranger.reaches(job.address), "another account reaches it after the migration")
    job.command("checkpoint", "--stop")
    job.command("restore")
    expect_equal("its memory", job.answer()["token"], token)
    expect_equal("the starts in its log", job.command("logs").count("starts"), 1)


def command_line(cluster: Cluster) -> None:
    """`godwit` works through a worker, also for jobs of other nodes, which never reach that worker's disk."""
    near, far = pair(cluster)

    def through(line: str, *words: object, text: str = "") -> str:
        return cluster.godwit(*line.split(), "--agent", near.address, *words, text=text)

    document = {"name": "foreign-name", "image": cluster.image(), "command": ["/web", "serve"], "env": {"PORT": "80"}}
    document |= {"constraints": {"node": far.name}, "labels": {"mark": "foreign-label"}}
    cluster.jobs.append("foreign-name")
    through("job submit -", text=json.dumps(document))
    eventually("its log", lambda: "starts" in through("job logs foreign-name"))
    expect("token" in through("job exec", "foreign-name", "--", "/web", "get", "127.0.0.1", 80), "exec has no answer")
    for line in ("job list", "job show foreign-name", "job explain foreign-name", "node list", "node show w2"):
        expect(far.name in through(line), f"`{line}` does not name {far.name}")
    expect_equal("the nodes", json.loads(through("status -o json"))["nodeCount"], len(cluster.nodes))
    expect(workers.files_with(far, "foreign-label"), "the search does not find the job on its own node")
    through("job cancel foreign-name")
    expect_equal("the files with a foreign job", workers.files_with(near, "foreign-label"), [])
    expect(not workers.has_log(near), "the worker has a Raft log")
    expect_equal("the Raft group", workers.replicas(cluster), workers.VOTERS)


def followed_log(cluster: Cluster) -> None:
    """A log that is followed from before the job's start has each line once, although the job migrates."""
    nodes = pair(cluster)
    with tarfile.open(cluster.folder / "busybox.tar", "w") as archive:
        archive.add("/bin/busybox", "bin/sh")
    document = {"name": "counting", "image": {"rootfsArchive": str(cluster.folder / "busybox.tar")}}
    document |= {"command": ["/bin/sh", "-c", "for i in $(seq 100); do echo $i; sleep 0.2; done"]}
    document |= {"constraints": {"node": [node.name for node in nodes]}, "hold": True}
    cluster.jobs.append("counting")
    cluster.godwit("job", "submit", "-", text=json.dumps(document))
    with ThreadPoolExecutor() as pool:
        follow = functools.partial(cluster.attempt, "job", "logs", "counting", "--follow", "--agent")
        followers = {node.name: pool.submit(follow, node.address) for node in (*nodes, cluster.leader())}
        cluster.godwit("job", "release", "counting")
        eventually("its first lines", lambda: "3" in cluster.godwit("job", "logs", "counting"))
        cluster.godwit("job", "migrate", "counting")
    for name, follower in followers.items():
        done = follower.result()
        expect(done.returncode == 0, done.stderr)
        expect_equal(f"the lines through {name}", done.stdout.split(), [str(number) for number in range(1, 101)])


def tokens(cluster: Cluster) -> None:
    """A worker accepts a new token without storing it, until it is revoked."""
    node, other = pair(cluster)
    server(cluster, "listed", other.name)
    with web_server(cluster, node.address) as port:
        client = WebClient(port, cluster.godwit("token", "create").strip())
        answer = client.send("GET", "/jobs")
        expect("listed" in answer, f"the token lists no job: {answer}")
        token = cluster.ask("token", "list")["tokens"][-1]["id"]
        expect_equal("the files with the token", workers.files_with(node, token), [])
        cluster.godwit("token", "revoke", token)
        eventually("its refusal", lambda: client.send("GET", "/jobs").startswith("401"), 8)


def issuer(cluster: Cluster) -> None:
    """An invitation is redeemed through one worker, and signed by another."""
    node, _ = pair(cluster)
    # Issuers are asked in the order of their names.
    signer = workers.add_worker(cluster, "issuer", **{"identity.issuer": str(cluster.folder / "ca")})
    eventually("a healthy cluster", lambda: cluster.admin("status", "--check"), 90, 1)
    invitation = cluster.admin("user", "invite", "cy", "--address", f"{node.address}:7420")
    token = next(word for word in invitation.split() if word.startswith("godwit1-"))
    home = cluster.folder / "cy"
    home.mkdir()
    for words in (["join", "-"], ["job", "list"]):
        command = [cluster.programs / "godwit", *words]
        subprocess.run(command, input=token, env={"HOME": str(home)}, text=True, check=True, timeout=60)
    expect_equal("the worker's certificates", workers.count_logged(signer, "certificate.issued"), 1)


def small_logs(cluster: Cluster) -> None:
    """The logs of small tasks lose their folders, and are still read after the agent was killed."""
    node, _ = pair(cluster)
    array = Job(cluster, USER, "small", "/tenant", "print", 1, array=5, constraints={"node": node.name})
    array.command("wait")
    printed = cluster.godwit("job", "logs", "small[2]")
    expect(printed, "the task printed nothing")
    eventually("the packing", lambda: not list((node.folder / "state/logs").iterdir()), 150, 1)
    workers.restart(node)
    expect_equal("the log", eventually("the log", lambda: cluster.godwit("job", "logs", "small[2]")), printed)


def restart_cut_off(cluster: Cluster) -> None:
    """A worker that restarts without a network adopts its containers, keeps its firewall, and says why."""
    node, _ = pair(cluster)
    job = Job(cluster, USER, "patient", constraints={"node": node.name}, onPartition="continue")
    address, processes = job.address, eventually("its process", lambda: processes_of({"id": job.id}))

    def is_in_firewall() -> bool:
        return address in subprocess.check_output([*workers.within(node.name), "nft", "list", "ruleset"], text=True)

    eventually("its firewall rule", is_in_firewall)
    workers.set_plugged(node.name, is_plugged=False)
    try:
        workers.restart(node, seconds=LEASE_SECONDS / 2)
        status = [*workers.within(node.name), cluster.programs / "godwit", "status", "--agent", node.address]
        said = " ".join(subprocess.check_output(status, env=cluster.environment(), text=True, timeout=30).split())
        expect(f"{node.name} is cut off" in said and "nodes unknown" in said and "recover" not in said, said)
        expect_equal("its processes", processes_of({"id": job.id}), processes)
        expect(is_in_firewall(), "the firewall has lost the container")
    finally:
        workers.set_plugged(node.name, is_plugged=True)
    eventually("a healthy cluster", lambda: cluster.admin("status", "--check"), 90, 1)
    job.answer()


def wrong_address(cluster: Cluster) -> None:
    """Every agent names a worker's wrong `cluster.advertise`, until that is corrected."""
    node, _ = pair(cluster)
    # No machine of the site has this address.
    wrong = "10.1.0.250"

    def is_named_everywhere() -> bool:
        replies = (cluster.ask("status", "--agent", other.address) for other in cluster.nodes.values())
        return all(f"{node.name} at {wrong}:7420 (" in " ".join(reply.get("problems", [])) for reply in replies)

    try:
        workers.restart(node, f"cluster.advertise={wrong}")
        eventually("the cause", is_named_everywhere, 40, 1)
    finally:
        workers.restart(node, f"cluster.advertise={node.address}")
    eventually("a healthy cluster", lambda: cluster.admin("status", "--check"), 90, 1)


def leader_killed(cluster: Cluster) -> None:
    """Workers follow a new leader before their leases expire."""
    node, other = pair(cluster)
    job = server(cluster, "steady", node.name)
    token, freezes = job.answer()["token"], workers.count_logged(node, "container.fenced")
    leader = cluster.leader()
    leader.kill()
    expiry = time.monotonic() + LEASE_SECONDS + 2
    eventually("another leader", lambda: cluster.leader() is not leader)
    server(cluster, "later", other.name)
    time.sleep(max(0, expiry - time.monotonic()))
    expect_equal("the freezes", workers.count_logged(node, "container.fenced"), freezes)
    expect_equal("its memory", job.answer()["token"], token)


def promotion(cluster: Cluster) -> None:
    """A worker becomes a standby, a voter and a worker again while its job runs, and then has no foreign job."""
    node, other = pair(cluster)
    job = server(cluster, "undisturbed", node.name)
    token = job.answer()["token"]
    workers.restart(node, "cluster.voter=auto")
    eventually("its log", lambda: node.name in workers.replicas(cluster) and workers.has_log(node), 120, 1)
    eventually("the earlier audit records", lambda: stored(node, "audit") == stored(cluster.leader(), "audit") != [])
    voters = [*workers.VOTERS[:2], node.name]
    cluster.admin("access", "voters", *voters)
    workers.await_voters(cluster, voters)
    Job(cluster, "ada", "elsewhere", constraints={"node": other.name}, labels={"mark": "seen-as-voter"})
    eventually("the foreign job in its log", lambda: workers.files_with(node, "seen-as-voter"))

    cluster.admin("access", "voters", "--any")
    workers.restart(node, "cluster.voter=never")
    workers.await_voters(cluster)
    eventually("the end of its log", lambda: not workers.has_log(node), 120, 1)
    eventually("its erasure", lambda: expect_equal("files", workers.files_with(node, "seen-as-voter"), []) or True)
    expect_equal("the Raft group", workers.replicas(cluster), workers.VOTERS)
    expect_equal("its memory", job.answer()["token"], token)
    server(cluster, "afterwards", node.name)


CHECKS = [
    everyday,
    command_line,
    followed_log,
    tokens,
    issuer,
    small_logs,
    restart_cut_off,
    wrong_address,
    leader_killed,
    promotion,
]
