"""DataStaysAtSite: north has the data and runs jobs on north2 and north3; south1 leads, and runs jobs too.

The link is encrypted, so the evidence is its volume. The data is random, and each way out would take at least SIZE.
"""

import base64
import contextlib
import functools
import http.server
import json
import os
import socketserver
import sqlite3
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any

from client import Endpoint
from cluster import ADMINISTRATOR, Cluster
from datasets.catalog import image
from expectations import eventually, expect, note
from residency.capture import capture
from scale import workers
from services.autoscaling import add_machine_class, machines, route_to_machines
from web.server import await_port, create_token, free_port, running, shared_server
from web.workspace import NAVIGATION, Visitor, Workspace, await_copy, offered

SIZE = 8 << 20
PATIENT = "Doe-Jane-1970"
RANDOM = "".join(base64.b64encode(os.urandom(4096)).decode() + "\n" for _ in range(SIZE // 4096))
CONTENT = f"{PATIENT}\n{RANDOM}"
PRINT = "cat /data/*"
# Has the data in its memory, and so in its checkpoints.
HOLD = "data=$(cat /data/*); echo loaded; while :; do sleep 1; done"
NORTH = ("north2", "north3")
# `prepare` enables it later: with it, a node forwards packets to the machines only if it forwarded before.
NETWORK = False


def via(cluster: Cluster, node: str, *words: object) -> subprocess.CompletedProcess[str]:
    """The command line is inside the site of the agent that it asks."""
    return cluster.attempt(*words[:2], "--agent", cluster.nodes[node].address, *words[2:])


def expect_only_inside(cluster: Cluster, *words: object) -> None:
    """The command prints the data through a voter and a worker at north, and is refused at south."""
    for node in ("north1", "north3"):
        done = via(cluster, node, *words)
        expect(done.stdout == CONTENT, f"{words} at {node} gave {len(done.stdout)} bytes: {done.stderr[:500]}")
    expect_refused(via(cluster, "south1", *words))


def expect_refused(done: subprocess.CompletedProcess[str]) -> None:
    said = " ".join(done.stderr.split())
    expect(done.returncode and not done.stdout and "site north" in said, f"{done.args} was not refused: {said[:500]}")


@contextlib.contextmanager
def link(what: str, *, carries_data: bool = False) -> Iterator[None]:
    began = time.monotonic()
    with capture("north", PATIENT) as traffic:
        yield
    note(f"{what}: {traffic.size >> 10} KiB left north in {time.monotonic() - began:.0f} s")
    is_right = traffic.size >= SIZE if carries_data else traffic.size < SIZE / 2 and not traffic.dropped
    expect(is_right and not traffic.marked, f"{what}: {traffic}")


def document(cluster: Cluster, script: str, dataset: str | None = "scans") -> dict[str, Any]:
    return {
        "image": {"rootfsArchive": str(image(cluster))},
        "command": ["/bin/sh", "-ec", script],
        "resources": {"cpus": 0.1},
    } | ({"datasets": [{"name": dataset, "to": "/data"}]} if dataset else {})


def submit(cluster: Cluster, name: str, script: str, dataset: str | None = "scans", **keys: Any) -> None:
    cluster.submit(name, **(document(cluster, script, dataset) | keys))


def show(cluster: Cluster, name: str) -> dict[str, Any]:
    return cluster.ask("job", "show", name)["job"]


def await_state(cluster: Cluster, name: str, state: str = "completed") -> dict[str, Any]:
    states = (state, "completed", "failed")
    job = eventually(f"{name} {state}", lambda: (job := show(cluster, name))["state"] in states and job, 120)
    expect(job["state"] == state, str(job))
    return job


def explain(cluster: Cluster, name: str) -> str:
    return " ".join(cluster.godwit("job", "explain", name).split())


def hold(cluster: Cluster, name: str, dataset: str) -> list[str]:
    """Starts a job with the data in its memory, and returns the holders of a checkpoint of it."""
    submit(cluster, name, HOLD, dataset, checkpoint={"recovery": "restore", "replicas": 1, "otherSite": True})
    await_state(cluster, name, "running")
    eventually("the data in memory", lambda: "loaded" in cluster.godwit("job", "logs", name))
    cluster.godwit("job", "checkpoint", name)

    def holders() -> list[str]:
        found = cluster.ask("checkpoint", "list", name)["checkpoints"][-1]["checkpoint"].get("holders", [])
        return found if len(found) == 2 else []

    return eventually("a copy of the checkpoint", holders)


@contextlib.contextmanager
def closed(cluster: Cluster, verb: str, *nodes: str) -> Iterator[None]:
    try:
        for node in nodes:
            cluster.admin("node", verb, node)
        yield
    finally:
        for node in nodes:
            cluster.admin("node", "undrain", node)


def await_healthy(cluster: Cluster) -> None:
    for node in cluster.nodes:
        eventually(
            f"the health of {node}", lambda node=node: via(cluster, node, "status", "--check").returncode == 0, 90
        )


def await_voters(cluster: Cluster, *nodes: str) -> None:
    def voters() -> set[str]:
        members = cluster.ask("cluster", "voters")["members"]
        return {member["node"] for member in members if member["role"] != "learner"}

    eventually(f"the voters {nodes}", lambda: voters() == set(nodes), 90)


def lead_from_south(cluster: Cluster) -> None:
    await_voters(cluster, "north1", "north2", "south1")
    for _ in range(30):
        if (leader := cluster.leader()).name == "south1":
            return
        leader.kill()
        eventually("another leader", lambda old=leader: cluster.leader() is not old)
        leader.start()
        await_healthy(cluster)
    expect(False, "south1 has lost 30 elections")


def create(cluster: Cluster, name: str, text: str, *options: object) -> None:
    folder = cluster.folder / name
    folder.mkdir()
    (folder / (PATIENT if PATIENT in text else "file")).write_text(text)
    cluster.godwit("dataset", "create", name, folder, *options)


def prepare(cluster: Cluster) -> None:
    """A restricted dataset is uploaded while south leads."""
    route_to_machines(cluster)
    cluster.admin("network", "enable")
    lead_from_south(cluster)
    with link("an idle cluster"):
        time.sleep(5)
    with link("the upload"):
        create(cluster, "scans", CONTENT, "--site", "north")
    create(cluster, "public", RANDOM.swapcase(), "--replicas", 1)


def ranking(cluster: Cluster) -> None:
    """The site with the data comes first, then preference and price; `explain` shows the comparison."""

    def placed(name: str, dataset: str | None, site: str, text: str) -> None:
        submit(cluster, name, "true", dataset)
        node, history = await_state(cluster, name)["node"], explain(cluster, name)
        expect(node.startswith(site) and text in history, history)

    try:
        cluster.admin("site", "set", "north", "--preference", -20)
        placed("preferred", None, "south", "north scores -20")
        placed("near", "public", "north", "south lacks 10")
        cluster.admin("site", "set", "south", "--price", 0.04)
        placed("cheap", None, "north", "south scores -50")
        expect("price 0.04" in cluster.godwit("site", "show", "south"), "the price is not shown")
        for option, value in (("--preference", 101), ("--price", "nan"), ("--storage-networks", "minio.example")):
            done = cluster.attempt("site", "set", "south", option, value, user=ADMINISTRATOR)
            expect(done.returncode, f"{option} {value} was taken")
    finally:
        for site in ("north", "south"):
            cluster.admin("site", "set", site, "--preference", 0, "--price", 0)


def control(cluster: Cluster) -> None:
    """The capture sees plain text, and the log, checkpoint and drain of a job whose data is not restricted."""
    router = f"--net=/run/netns/{os.environ['GODWIT_SITES']}-north"
    with capture("north", PATIENT) as traffic:
        subprocess.run(["nsenter", router, "bash", "-c", f"echo {PATIENT} >/dev/udp/198.18.0.100/9"], check=True)
    expect(traffic.marked == 1, f"the capture misses plain text: {traffic}")
    with closed(cluster, "cordon", "south1"):
        submit(cluster, "open-log", PRINT, "public")
        await_state(cluster, "open-log")
        with link("an unrestricted log", carries_data=True):
            cluster.godwit("job", "logs", "open-log")
        with link("an unrestricted checkpoint", carries_data=True):
            hold(cluster, "open", "public")
    with link("an unrestricted drain", carries_data=True), closed(cluster, "drain", *NORTH):
        eventually("the migration", lambda: await_state(cluster, "open", "running")["node"] == "south1", 120)


def drain(cluster: Cluster) -> None:
    """Checkpoints and migrations stay at north, and the job stays when only south is left."""
    with link("a checkpoint and refused requests"):
        expect("south1" not in hold(cluster, "held", "scans"), "south has a copy")
        expect_refused(cluster.attempt("job", "migrate", "held", "--to", "south"))
        expect_refused(cluster.attempt("checkpoint", "export", "held", "--out", cluster.folder / "held.tar"))
        expect_only_inside(cluster, "job", "exec", "held", "--", "/bin/sh", "-c", PRINT)
        expect_refused(via(cluster, "south1", "job", "cp", "held:/data", cluster.folder / "copied"))
    first = show(cluster, "held")["node"]
    second = NORTH[1 - NORTH.index(first)]
    with link("the drain of both nodes"), closed(cluster, "drain", first):
        eventually("the migration", lambda: await_state(cluster, "held", "running")["node"] == second, 120)
        with closed(cluster, "drain", second):
            eventually("the reason", lambda: "may not leave" in " ".join(cluster.attempt("status").stdout.split()))
            expect(show(cluster, "held")["node"] == second, "it has left")
            cluster.admin("node", "drain", second, "--now")
            eventually("the wait", lambda: "data residency" in await_state(cluster, "held", "queued")["message"])
    expect(await_state(cluster, "held", "running")["node"] in NORTH, "it has left")


def lost_node(cluster: Cluster) -> None:
    """The job of a lost node waits for north although south is idle, and then resumes from its copy."""
    with closed(cluster, "cordon", "north2"), link("the loss of a node"):
        hold(cluster, "orphan", "scans")
        network = ["integration/harness/sites", "unplug", os.environ["GODWIT_SITES"], "north3"]
        subprocess.run(network, check=True)
        try:
            eventually("the wait", lambda: "data residency" in str(cluster.ask("job", "list")), 120, pause=1)
            cluster.admin("node", "undrain", "north2")
            expect(await_state(cluster, "orphan", "running")["node"] == "north2", "it has left")
        finally:
            subprocess.run([network[0], "plug", *network[2:]], check=True)
    await_healthy(cluster)
    expect(cluster.godwit("job", "logs", "orphan").count("loaded") == 1, "it has started anew")


def logs(cluster: Cluster) -> None:
    """The logs of ended jobs, tasks, gangs and scheduled runs bypass the leader."""
    cluster.admin("site", "set", "south", "--preference", 100)
    lead_from_south(cluster)
    for name, log, keys in (
        ("plain", "plain", {}),
        ("tasks", "tasks[1]", {"array": "0-1"}),
        ("gang", "gang[1]", {"nodes": {"count": 2, "severalSites": True}}),
        ("runs", "runs[1]", {"schedule": {"when": "R1//PT1S"}}),
    ):
        with link(f"the log of {log}"):
            submit(cluster, name, PRINT, **keys)
            await_state(cluster, name)
            expect_only_inside(cluster, "job", "logs", log)
    with link("the merged log of a gang"):
        expect(via(cluster, "north3", "job", "logs", "gang").stdout.count(PATIENT) == 2, "a member's log is missing")
        expect_refused(via(cluster, "south1", "job", "logs", "gang"))


@contextlib.contextmanager
def upload_server(address: str) -> Iterator[tuple[str, list[int]]]:
    """Gives its URL, and the sizes of what it was sent."""
    sizes: list[int] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_PUT(self) -> None:
            sizes.append(len(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response_only(403 if self.path.startswith("/refused") else 200)
            self.end_headers()

    with socketserver.TCPServer((address, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://{address}:{server.server_address[1]}", sizes
        finally:
            server.shutdown()


def output(cluster: Cluster) -> None:
    """Output goes only to the site's storage networks; otherwise it is kept, and fetched only at north."""
    script = "mkdir /out; cp /data/* /out"
    with upload_server("10.1.0.250") as (url, sizes), link("stored and kept output"):
        key = f"AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\nAWS_ENDPOINT_URL={url}\n"
        cluster.godwit("secret", "set", "storage", text=key)
        submit(cluster, "bucket", PRINT, output={"to": "s3://results/a", "login": "storage"})
        expect("--storage-networks" in await_state(cluster, "bucket", "failed")["message"], "no remedy")
        staged = [{"from": "/out/*", "prefix": "/out", "to": url}]
        submit(cluster, "kept", script, stageOut=staged)
        expect("--storage-networks" in await_state(cluster, "kept", "failed")["message"], "no remedy")
        expect(not sizes, "a server outside the storage networks has got output")

        cluster.admin("site", "set", "north", "--storage-networks", "10.1.0.0/24")
        submit(cluster, "stored", script, stageOut=staged)
        await_state(cluster, "stored")
        expect(sizes == [len(CONTENT)], f"the server has got {sizes}")

        submit(cluster, "unsent", script, stageOut=[staged[0] | {"to": f"{url}/refused"}])
        await_state(cluster, "unsent", "failed")
        expect(PATIENT not in str(cluster.ask("output", "list")), "the list names a file")
        expect_refused(cluster.attempt("output", "retry", "unsent", "--to", "s3://results/b", "--login", "storage"))
        folder = cluster.folder / "fetched"
        expect_refused(via(cluster, "south1", "output", "fetch", "unsent", folder))
        done = via(cluster, "north3", "output", "fetch", "unsent", folder)
        expect([path.read_text() for path in folder.rglob("*") if path.is_file()] == [CONTENT], done.stderr)
    for name in ("kept", "unsent"):
        cluster.attempt("output", "remove", name)


def calls(cluster: Cluster) -> None:
    """Results of functions and answers of services are given only at north."""
    function = document(cluster, PRINT + ' > "$TMP_OUTPUT_DIR/result"') | {"function": "cold", "input": "none"}
    with link("the results of calls"):
        cluster.godwit("function", "apply", "-", text=json.dumps(function))
        expect_only_inside(cluster, "function", "call", "cold")
    complaint = PRINT + ' > "$TMP_OUTPUT_DIR/failure-message"; exit 2'
    failing = document(cluster, complaint) | {"function": "failing", "input": "none"}
    failing["retries"] = {"finalExitCodes": [2]}
    cluster.godwit("function", "apply", "-", text=json.dumps(failing))
    said = " ".join(via(cluster, "north1", "function", "call", "failing").stderr.split())
    expect("message was not stored" in said and PATIENT not in said, f"the message is in the cluster's state: {said}")
    model = cluster.service("model", datasets=function["datasets"], resources={"cpus": 0.1}).begin()
    plain = cluster.service("site", resources={"cpus": 0.1}).begin()
    south = cluster.nodes["south1"].address
    eventually("the proxy at south", Endpoint(south, 80, plain.endpoint.host).get)
    expect(Endpoint(south, 80, model.endpoint.host).ask().status == 404, "south serves the restricted service")
    cluster.godwit("function", "apply", "-", text=json.dumps({"function": "warm", "service": "model", "input": "none"}))
    expect("token" in cluster.godwit("function", "call", "warm"), "no answer")
    expect_refused(via(cluster, "south1", "function", "call", "warm"))


def forward(cluster: Cluster) -> None:
    """A restricted job's port is forwarded only by agents at north."""
    cluster.submit("server", "serve", datasets=[{"name": "scans", "to": "/data"}], env={"PORT": "8080"})
    await_state(cluster, "server", "running")
    for node in ("north1", "south1"):
        local = Endpoint("127.0.0.1", free_port(), "server")
        command = [cluster.programs / "godwit", "forward", local.port, "server:8080"]
        variables = cluster.environment() | {"GODWIT_AGENT": cluster.nodes[node].address}
        with running(command, env=variables, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
            await_port(local.port)
            if node == "north1":
                eventually("the job's answer", local.get)
            else:
                expect(local.ask().status == 0, "south has carried an answer")
                # The probe of the port may have been refused before.
                said = next(line for line in process.stderr if "closed already" not in line)
                expect("site north" in said, f"the refusal does not name the site: {said}")


def two_sites(cluster: Cluster) -> None:
    """Data of both sites is copied and migrates between them, unless the job also reads data of one."""
    create(cluster, "joint", "joint", "--site", "north", "--site", "south")
    with closed(cluster, "cordon", "south1"):
        expect("south1" in hold(cluster, "traveller", "joint"), "the other site has no copy")
    cluster.godwit("job", "migrate", "traveller", "--to", "south")
    eventually("the migration", lambda: await_state(cluster, "traveller", "running")["node"] == "south1", 120)
    for node in ("north3", "south1"):
        done = via(cluster, node, "job", "exec", "traveller", "--", "/bin/sh", "-c", PRINT)
        expect(done.stdout == "joint", str(done))
    submit(cluster, "both", "echo read", datasets=[{"name": name, "to": f"/{name}"} for name in ("joint", "scans")])
    expect(await_state(cluster, "both")["node"] in NORTH, "it has left")
    expect_refused(via(cluster, "south1", "job", "logs", "both"))


@contextlib.contextmanager
def restricted_workspace(cluster: Cluster, **keys: Any) -> Iterator[Workspace]:
    cluster.admin("access", "paths", "add", cluster.image()["rootfsArchive"])
    cluster.introduce("ada")
    cluster.godwit("dataset", "grant", "scans", "--user", "ada")
    program = {"image": cluster.image(), "command": ["/web", "serve"], "resources": {"cpus": 0.1}}
    with offered(cluster, {"workspace": "lab", "port": 8080, "stop": {"grace": "1s"}} | program | keys) as lab:
        lab.open("--dataset", "scans")
        yield lab


@contextlib.contextmanager
def visitor(lab: Workspace, node: str) -> Iterator[Visitor]:
    """Its web server asks the agent of `node`."""
    with shared_server(lab.cluster, agents=lab.cluster.nodes[node].address) as server:
        yield Visitor(lab.link(server.with_token(create_token(lab.cluster)["secret"])))


def workspace(cluster: Cluster) -> None:
    """A workspace runs, sleeps and wakes at north, and a web server at south cannot show it."""
    with restricted_workspace(cluster, checkpoint={"otherSite": True}) as lab, visitor(lab, "north1") as inside:
        token, job = inside.visit().json()["token"], lab.show()["jobId"]
        with visitor(lab, "south1") as outside:
            reply = outside.request("/", NAVIGATION)
            expect(reply.status == 403 and b"site north" in reply.body, f"south gave {reply}")
        lab.command("stop")
        await_copy(cluster, job)
        expect("south1" not in str(cluster.ask("checkpoint", "list", job, user="ada")), "south has a copy")
        with closed(cluster, "cordon", *NORTH):
            eventually("the reason in the browser", lambda: b"data residency" in inside.request("/", NAVIGATION).body)
        expect(inside.visit().json()["token"] == token and lab.show()["node"] in NORTH, "it has lost its memory")


@functools.cache
def on_machine(cluster: Cluster) -> dict[str, Any]:
    """The constraints of a job that needs an autoscaled machine at north."""
    add_machine_class(cluster, "--cpus", 1, "--boot", "3s", "--idle", "3s")
    lead_from_south(cluster)
    return {"labels": {"godwit-class": "extra"}}


def await_no_machine(cluster: Cluster) -> None:
    eventually("the end of the machine", lambda: not machines(cluster), 120, pause=1)


def workspace_on_machine(cluster: Cluster) -> None:
    """The machine of a sleeping workspace stops, and a new one restores it."""
    with restricted_workspace(cluster, constraints=on_machine(cluster)) as lab, visitor(lab, "north1") as inside:
        token = inside.visit().json()["token"]
        lab.command("stop")
        await_no_machine(cluster)
        expect(inside.visit().json()["token"] == token, "it has lost its memory")
    await_no_machine(cluster)


def machine(cluster: Cluster) -> None:
    """A restricted job starts a machine at north, whose log stays at north when the machine stops."""
    submit(cluster, "elastic", PRINT + "; sleep 600", constraints=on_machine(cluster))
    await_state(cluster, "elastic", "running")
    eventually("the log", lambda: cluster.godwit("job", "logs", "elastic") == CONTENT, pause=1)
    with link("the end of a machine"):
        cluster.godwit("job", "cancel", "elastic", "--grace", "1ms")
        await_no_machine(cluster)
        expect_only_inside(cluster, "job", "logs", "elastic")


def derived(cluster: Cluster) -> None:
    """South's disk has no trace of the data, and a derived dataset gets there only when released."""
    with link("a derived dataset"):
        submit(cluster, "train", "cat /data/* > /weights", output={"dataset": "model", "paths": ["/weights"]})
        await_state(cluster, "train")
        job = document(cluster, "true", "model") | {"name": "abroad", "constraints": {"site": "south"}}
        said = cluster.attempt("job", "plan", "-", text=json.dumps(job))
        expect("data residency" in " ".join((said.stdout + said.stderr).split()), str(said))
    expect(not traces(cluster, "south1"), f"south has {traces(cluster, 'south1')}")
    with link("the released dataset", carries_data=True):
        cluster.godwit("dataset", "release", "model@1")
        submit(cluster, "abroad", "true", "model", constraints={"site": "south"})
        await_state(cluster, "abroad")
    expect(traces(cluster, "south1"), "the search does not find the released data")


def traces(cluster: Cluster, node: str) -> list[str]:
    """The node's files, including its Raft log, that have the patient's name."""
    command = ["grep", "-rlsF", "--devices=skip", PATIENT, cluster.nodes[node].folder]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout.split()


def no_voter(cluster: Cluster) -> None:
    """Without a voter at north, the job's node answers for its log, also when the job is archived."""
    cluster.admin("access", "voters", "south1")
    await_voters(cluster, "south1")
    cluster.nodes["south1"].kill()
    cluster.nodes["south1"].start("limits.endedJobs=0")
    eventually("the leader", lambda: cluster.admin("node", "undrain", "north2"))
    with link("the log of an archived job"):
        submit(cluster, "old", PRINT, constraints={"node": "north2"})
        job = await_state(cluster, "old")["id"]
        file = cluster.nodes["north2"].folder / "state/state/state.sqlite"
        with contextlib.closing(sqlite3.connect(f"file:{file}?mode=ro", uri=True)) as database:
            eventually("the archive", lambda: database.execute("SELECT 1 FROM archive WHERE id = ?", [job]).fetchall())
        expect_only_inside(cluster, "job", "logs", "old")


def only_views(cluster: Cluster) -> None:
    """The log of an archived job stays inside north also if its node has neither the archive nor the grants."""
    for name in NORTH:
        workers.restart(cluster.nodes[name], "cluster.voter=never")
    eventually("their views", lambda: not any(workers.has_log(cluster.nodes[name]) for name in NORTH), 120, 1)
    with link("the log on a worker"):
        expect_only_inside(cluster, "job", "logs", "old")


CHECKS = [prepare, ranking, control, drain, lost_node, logs, output, calls, forward, two_sites, workspace]
CHECKS += [workspace_on_machine, machine, derived, no_voter, only_views]
