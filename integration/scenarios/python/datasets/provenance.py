"""DatasetProvenance: lineage and withdrawals, and datasets with every kind of job."""

import contextlib
import hashlib
import importlib
import json
import shutil
import sqlite3
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, Cluster
from datasets.catalog import HOLD, MARKER, READ, User, image
from expectations import eventually, expect
from isolation.tenants import oci_image
from paths import WORKLOADS

COPY = "cat /data/* >/result"
READ_PROV = "import prov.model, sys; print(prov.model.ProvDocument.deserialize(content=sys.stdin.read()).get_provn())"
REGISTRY_FILES = """
umoci init --layout layout; umoci new --image layout:v; umoci raw add-layer --image layout:v "$0"
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=registry \
    -addext subjectAltName=IP:127.0.0.1 -keyout registry.key -out registry.crt
"""


def into(dataset: str) -> dict[str, Any]:
    return {"dataset": dataset, "paths": ["/result"]}


def states(graph: dict[str, Any]) -> dict[str, str]:
    return {version["id"]: version["state"] for version in graph["versions"]}


def shared(cluster: Cluster, name: str) -> tuple[User, User]:
    """Ada creates a dataset that bob may read."""
    ada, bob = User(cluster, "ada"), User(cluster, "bob")
    ada.upload(f"create {name}")
    cluster.introduce("bob")
    ada.run(f"dataset grant {name.split()[0]} --user bob")
    return ada, bob


def restart_all(cluster: Cluster, *settings: str) -> None:
    for node in cluster.nodes.values():
        node.kill()
        node.start(*settings)
    eventually("a change", lambda: cluster.admin("account", "set", "probe"))


def withdrawal(cluster: Cluster) -> None:
    """A withdrawal reaches a model three steps away, through another user and a removed dataset."""
    (ada, bob), carl = shared(cluster, "scans --site north"), User(cluster, "carl")
    steps = [
        bob.document("scans", COPY, name="clean", output=into("clean")),
        bob.document("clean", COPY, name="extract", output=into("features"), after=["clean"]),
    ]
    bob.run("job submit -", json.dumps({"workflow": "prepare", "jobs": steps}))
    bob.await_state("prepare", "completed")
    cluster.introduce("carl")
    bob.run("dataset grant features --user carl")
    bob.run("dataset remove clean")
    carl.await_state(carl.submit("train", "features", COPY, output=into("model")), "completed")
    carl.refused("dataset release model@1", "Only ada")
    expect(not ada.ask("dataset release model@1")["affected"][0]["sites"], "the model is still restricted")
    carl.await_log(carl.submit("predict", "model", HOLD))

    train = carl.ask("dataset lineage model --up")["jobs"][0]
    digest = "sha256:" + hashlib.sha256(image(cluster).read_bytes()).hexdigest()
    found = train["inputs"], train["imageDigests"], train["command"][-1], train["user"]
    expect(found == (["features@1"], [digest], COPY, "carl") and train["endedUnixSeconds"], str(train))
    expect(list(states(carl.ask("dataset lineage model --up")))[-1] == "scans@1", "the lineage ends early")
    expect(not any(job["command"] for job in ada.ask("dataset lineage scans")["jobs"]), "ada sees private commands")

    bob.await_state(bob.submit("broken", "scans", f"{COPY}; exit 1", retries={"limit": 0}), "failed")
    bob.run(f"job fetch broken --path /result {cluster.folder}/broken")

    planned = ada.ask("dataset withdraw scans@1 --dry-run")
    expect((planned["affectedCount"], planned["stoppedJobs"]) == (4, 1), str(planned))
    carl.await_log("predict")
    expect("model@1" in ada.run("dataset withdraw scans@1 --yes"), "the withdrawal does not name the model")
    carl.await_state("predict", "failed", "derived from scans@1")
    carl.refused_job("model", "invalid")
    eventually("the deletion of kept files", lambda: not bob.ask("output list broken").get("files"))
    for line in (f"dataset fetch model {cluster.folder}/taken", "job logs predict"):
        carl.refused(line, "invalid")
    expect(any("model@1 is invalid" in line for line in carl.ask("status")["warnings"]), "carl is not told")
    eventually("the end of the withdrawal", lambda: "unfinished" not in carl.run("dataset show model"))
    expect(not list(cluster.folder.glob("*/state/datasets/model/*")), "a node keeps the invalid version")
    graph = ada.ask("dataset lineage scans@1 --down")
    expect(list(states(graph).values()) == ["withdrawn", "removed", "invalid", "invalid"], str(graph))
    expect([job["invalid"] for job in graph["jobs"]] == [True] * 5, str(graph))
    for line in ("list", "show model", "lineage model"):
        expect("invalid" in carl.run(f"dataset {line}"), f"`dataset {line}` does not say that the model is invalid")

    python = subprocess.check_output([Path(__file__).with_name("install-prov")], text=True).strip()
    text = subprocess.check_output([python, "-c", READ_PROV], input=ada.run("dataset lineage scans -o prov"), text=True)
    counts = [text.count(f" {kind}(") for kind in ("entity", "activity", "agent", "used", "wasInvalidatedBy")]
    expect(counts == [4, 5, 3, 5, 4] and "wasDerivedFrom(dataset:model@1, dataset:features@1" in text, text)


def registry_image(cluster: Cluster) -> None:
    """The record has the digest of a registry's manifest: when it is pulled, cached, and after its tag has moved."""
    (ada, _), node, folder = shared(cluster, "viewed"), cluster.ingress, cluster.folder / "registry"
    folder.mkdir()
    subprocess.run(["sh", "-ec", REGISTRY_FILES, image(cluster)], cwd=folder, check=True, capture_output=True)
    server = [sys.executable, WORKLOADS / "registry.py", folder]
    with contextlib.ExitStack() as stack:
        registry = stack.enter_context(subprocess.Popen(["nsenter", f"--net=/proc/{node.process}/ns/net", *server]))
        stack.callback(registry.kill)
        eventually("the registry", (folder / "address").exists)
        address = (folder / "address").read_text().strip()
        (trusted := folder / ".config/containers/certs.d" / address).mkdir(parents=True)
        shutil.copy(folder / "registry.crt", trusted)
        node.kill()
        node.start(within=["env", f"HOME={folder}"])
        eventually("the rule", lambda: cluster.admin("access", "addresses", "add", address))
        for name in ("pulled", "cached", "moved"):
            if name == "moved":
                subprocess.run(["umoci", "config", "--image", "layout:v", "--config.env", "A=b"], cwd=folder, check=True)
            job = ada.submit(name, "viewed", image=f"docker://{address}/app:v", constraints={"node": node.name})
            ada.await_state(job, "completed")
            digest = json.loads((folder / "layout/index.json").read_text())["manifests"][0]["digest"]
            record = ada.ask(f"dataset lineage --job {job}")["jobs"][0]
            expect(record.get("imageDigests") == [digest], f"the registry has {digest}: {record}")


def ends_of_grants(cluster: Cluster) -> None:
    """Jobs stop when a grant expires and when their user leaves the account; a followed log ends too."""
    (ada, bob), auditor = shared(cluster, "lent"), User(cluster, "auditor", "read")
    job = bob.submit("expiring", "lent", f"while sleep 0.2; do {READ}; done")
    cluster.introduce("auditor")
    ada.run("dataset grant lent --user auditor")
    auditor.await_log(job)
    command = ["timeout", "60", cluster.programs / "godwit", "job", "logs", "--follow", job]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(command, env=cluster.environment("auditor"), text=True, **pipes) as follower:
        expect(MARKER in follower.stdout.readline(), "the log is not followed")
        ada.run("dataset revoke lent --user auditor")
        expect("may not read" in follower.communicate()[1], "the log goes on after the revocation")
    ada.run("dataset grant lent --user bob --until 5s")
    bob.await_state(job, "failed", "has ended")

    cluster.admin("account", "set", "lab", "--add-member", "bob")
    ada.run("dataset grant lent --account lab")
    bob.await_log(bob.submit("leaving", "lent", HOLD))
    bob.run("job checkpoint leaving --stop")
    cluster.admin("account", "set", "lab", "--remove-member", "bob")
    bob.await_state("leaving", "failed", "has ended")
    ada.refused("dataset grant lent --user bob --until 2001-01-01", "in the past")
    ada.refused("dataset grant lent --account nobody", "no account")
    ada.refused("dataset withdraw lent --yes", "--all-versions")


def kept_output(cluster: Cluster) -> None:
    """Output that could not be stored needs the grant too, even when the cluster has forgotten its job."""
    ada, bob = shared(cluster, "kept")
    colleague, fetch = User(cluster, "carl"), f"output fetch keeper {cluster.folder}/fetched"
    cluster.admin("account", "set", "team", "--add-member", "bob", "--add-member", "carl", "--share-work")
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o777)
        cluster.admin("access", "unix-users", "set", "bob", "4321:4321")
        cluster.admin("access", "paths", "add", folder, "--writable")
        job = bob.submit("keeper", "kept", HOLD, output=folder, account="team")
        bob.await_log(job)
        Path(folder).chmod(0o755)
        bob.run(f"job cancel {job} --grace 1ms")
        eventually("kept output", lambda: colleague.ask("output list").get("outputs"))
    colleague.refused(fetch, "may not read")
    bob.run(f"{fetch}-before")
    ada.run("dataset revoke kept --user bob")
    bob.refused(fetch, "may not read")
    restart_all(cluster, "limits.endedRetention=1s")
    eventually("the deletion of the job", lambda: bob.run("job show keeper", status=3), seconds=150)
    bob.refused(fetch, "may not read")
    expect(bob.ask("dataset lineage --job keeper")["jobs"][0]["destinations"] == [folder], "its record is gone")
    bob.run("output remove keeper")
    cluster.admin("account", "remove", "team")


def arrays_and_schedules(cluster: Cluster) -> None:
    """All tasks read one version and each has its record; each run of a schedule reads the newest."""
    ada, bob = shared(cluster, "tiles")
    ada.run(f"dataset grant tiles --user {ADMINISTRATOR}")
    # With the cluster network, only an administrator's tasks run in blocks and reused containers.
    readers = (bob, User(cluster, ADMINISTRATOR))
    # An administrator's archive would be read on the node, and have no digest.
    layout = oci_image(image(cluster))
    for reader in readers:
        reader.submit("tasks", "tiles", image=layout, array={"indices": "1-24", "atOnce": 2, "reuse": True}, hold=True)
    bob.submit("yearly", "tiles", schedule="@yearly")
    ada.upload("update tiles", "second")
    for reader in readers:
        reader.run("job release tasks")
        reader.await_state("tasks", "completed")
    graph = ada.ask("dataset lineage tiles@1")
    expect(sum(bool(job["imageDigests"]) for job in graph["jobs"]) == 48 == int(graph["readerCounts"]["tiles@1"]), str(graph))
    expect("nextPageToken" in ada.ask("dataset lineage tiles@1 --limit 7"), "the limit is ignored")
    uses = User(cluster, "auditor", "read").ask("audit search --object tiles@1 --kind datasetUsed")["events"]
    expect(len(uses) == 48, "not each task is audited")
    bob.run("job trigger yearly")
    bob.await_log("yearly[1]", "second")
    ada.run("dataset revoke tiles --user bob")
    bob.await_state("yearly", "queued")
    eventually("another run", lambda: bob.run("job trigger yearly"))
    bob.await_state("yearly[2]", "failed", "no dataset")


def collected_tasks(cluster: Cluster) -> None:
    """As in the manual, tasks write to a volume, and a later step makes a version of it that a withdrawal reaches."""
    ada, bob = shared(cluster, "raw")
    (storage := cluster.folder / "storage").mkdir()
    cluster.admin("volume", "storage", "set", "disk", storage, "--site", "north", "--user-limit", "1GiB")
    bob.run("volume create work --quota 64MiB")
    volumes = [{"name": "work", "to": "/work"}]
    steps = [
        bob.document("raw@1", "cat /data/* >/work/$GODWIT_TASK_INDEX", name="part", array=3, volumes=volumes),
        bob.document("raw@1", "cp -r /work /result", name="all", after=["part"], volumes=volumes, output=into("parts")),
    ]
    bob.run("job submit -", json.dumps({"workflow": "convert", "jobs": steps}))
    bob.await_state("convert", "completed")
    derived = ada.ask("dataset withdraw raw@1 --yes")["affected"][1]
    expect((derived["id"], derived["fileCount"]) == ("parts@1", "3"), str(derived))
    expect("volume:" in ada.run("dataset lineage raw --down"), "the lineage does not name the volume")


def strangers(cluster: Cluster) -> None:
    """Users who are in no account do not share one: a job that serves its data is closed to a stranger's job."""
    (ada, _), eve = shared(cluster, "served"), User(cluster, "eve")
    address = ada.await_state(ada.submit("server", "served", "httpd -f -p 8080 -h /data"), "running")["address"]
    fetch = f"timeout 3 wget -qO- http://{address.partition('/')[0]}:8080/{MARKER}"
    ada.await_log(ada.submit("own", "", f"until {fetch}; do sleep 0.2; done; echo", datasets=[]))
    eve.await_log(eve.submit("other", "", f"{fetch} || echo closed", datasets=[]), "closed")


def exported_checkpoints(cluster: Cluster) -> None:
    """An imported checkpoint reads the version that it had, and is refused once that is withdrawn."""
    # Only administrators may import.
    admin, file = User(cluster, ADMINISTRATOR), cluster.folder / "exported.tar"
    admin.upload("create moved")
    admin.await_log(admin.submit("exported", "moved", HOLD))
    admin.run("job checkpoint exported --stop")
    admin.run(f"checkpoint export exported --out {file}")
    admin.upload("update moved", "second")
    admin.run(f"checkpoint import {file} --name imported")
    expect(admin.ask("dataset withdraw moved@1 --yes")["stoppedJobs"] == 2, "the imported job has another version")
    admin.refused(f"checkpoint import {file} --name again", "withdrawn")


def services(cluster: Cluster) -> None:
    """A service waits while it has no usable data, and a restart takes the newest version."""
    ada, bob = shared(cluster, "weights")
    bob.run("service apply - --wait", json.dumps(bob.document("weights", HOLD, service="serve", stop={"grace": "1s"})))
    bob.await_log("serve[1]")
    ada.run("dataset withdraw weights@1 --yes")
    bob.await_state("serve[1]", "failed", "withdrawn")
    bob.await_state("serve[2]", "queued", "Waits for its data")
    expect("withdrawn" in bob.run("service show serve"), "the service does not say why it waits")
    ada.upload("update weights", "second")
    bob.await_log("serve[2]", "second")
    ada.upload("update weights", "third")
    bob.run("service restart serve")
    bob.await_log("serve[3]", "third")
    bob.run("service remove serve")


def functions(cluster: Cluster) -> None:
    """A caller gets results by the owner's grant, and none after its revocation."""
    (ada, bob), carl = shared(cluster, "table"), User(cluster, "carl")
    cluster.introduce("carl")
    keys = {"function": "look", "input": "none", "callers": ["carl"]}
    bob.run("function apply -", json.dumps(bob.document("table", "cat /data/* | wc -c >/godwit/output/size", **keys)))
    carl.run(f"function call look --to {cluster.folder}/answer")
    expect(int((cluster.folder / "answer/size").read_text()) == len(MARKER), "the call has not read the dataset")
    carl.refused("job logs bob/look[1]")
    ada.run("dataset revoke table --user bob")
    carl.refused("function call look")
    bob.await_state("look[2]", "failed", "no dataset")
    bob.run("function remove look")


def gangs(cluster: Cluster) -> None:
    """The first member writes the version, and a revocation stops all members."""
    ada, bob = shared(cluster, "mesh")
    first_copies = f'[ "$GODWIT_MEMBER" != 0 ] || {COPY}'
    bob.await_state(bob.submit("solve", "mesh", first_copies, nodes=2, output=into("field")), "completed")
    expect(list(states(bob.ask("dataset lineage --job solve"))) == ["mesh@1", "field@1"], "the gang has no lineage")
    expect(bob.ask("dataset show field")["dataset"]["versionCount"] == 1, "several members have written a version")
    spread = bob.submit("spread", "mesh", COPY, nodes=2, output=into("parts"))
    bob.await_state(spread, "failed", "lacks the files of member 1")
    bob.await_log(bob.submit("endless", "mesh", HOLD, nodes=2))
    expect(ada.ask("dataset revoke mesh --user bob")["stoppedJobs"] == 1, "a gang is not one job")
    bob.await_state("endless", "failed", "has ended")


def mail(cluster: Cluster) -> None:
    """A reader who logged in with an address gets a mail. A script stands in for sendmail."""
    sendmail, box = cluster.folder / "sendmail", cluster.folder / "mailbox"
    sendmail.write_text(f"#!/bin/sh\ncat >>{box}\n")
    sendmail.chmod(0o755)
    box.touch()
    restart_all(cluster, f"programs.sendmail={sendmail}", "notify.mailDomains=[example.org]")
    dora = importlib.import_module("login.people").Person(cluster, "dora", "physics")
    dora.log_in("--browser")
    ada, _ = shared(cluster, "survey")
    ada.run("dataset grant survey --account physics")
    dora.godwit("dataset", "fetch", "survey", cluster.folder / "survey")
    ada.run("dataset withdraw survey --all-versions --yes")
    eventually("the mail", lambda: "survey@1 was withdrawn by ada" in box.read_text())
    expect(box.read_text().count("To: dora@example.org") == 1, box.read_text())


def loss(cluster: Cluster) -> None:
    """The record outlives the leader, on voters that had lost their copy."""
    ada, bob = shared(cluster, "old")
    bob.await_state(bob.submit("traced", "old", COPY, output=into("older")), "completed")
    before = bob.ask("dataset lineage --job traced")
    # Snapshots replace the entries from which the record could be derived again.
    for number in range(70):
        cluster.admin("account", "set", "probe", "--weight", number + 2)
    leader = cluster.leader()
    for node in (node for node in cluster.nodes.values() if node is not leader):
        node.kill()
        for file in node.folder.glob("state/state/records.sqlite*"):
            file.unlink()
        node.start()
        eventually(f"the record on {node.name}", lambda node=node: has_record(node.folder, before["roots"][0]))
    leader.kill()
    eventually("the same record", lambda: bob.ask("dataset lineage --job traced")["jobs"] == before["jobs"])
    eventually("a withdrawal", lambda: ada.run("dataset withdraw old@1 --yes"))
    bob.refused_job("older", "invalid")


def has_record(folder: Path, job: str) -> bool:
    file = folder / "state/state/records.sqlite"
    try:
        with contextlib.closing(sqlite3.connect(f"file:{file}?mode=ro", uri=True)) as database:
            return bool(database.execute("SELECT 1 FROM provenance WHERE job = ?", [job]).fetchall())
    except sqlite3.OperationalError:
        return False


def backup(cluster: Cluster) -> None:
    """A restore brings back versions, grants, withdrawals and records; the files come from a holder that rejoins."""
    (ada, bob), file = shared(cluster, "saved --replicas 3"), cluster.folder / "backup"
    bob.await_state(bob.submit("early", "saved", COPY, output=into("sum")), "completed")
    ada.upload("update saved", "second")
    ada.run("dataset withdraw saved@2 --yes")
    eventually("the replicas", lambda: len(ada.ask("dataset show saved@1")["dataset"]["versions"][0]["holders"]) == 3)
    before = ada.ask("dataset lineage saved")
    cluster.admin("cluster", "backup", file, "--unencrypted")
    for node in cluster.nodes.values():
        node.kill()
        shutil.rmtree(node.folder / "state/state")
    first = cluster.ingress
    shutil.rmtree(first.folder / "state/datasets")
    restore = [cluster.programs / "godwitd", "restore", file, "--config", first.folder / "agent.yaml", "--yes"]
    subprocess.run(restore, check=True, stdout=subprocess.DEVNULL)
    first.start()
    after = eventually("the lineage", lambda: ada.ask("dataset lineage saved"))
    expect((after["jobs"], states(after)) == (before["jobs"], states(before)) and "warning" not in after, str(after))
    expect(has_record(first.folder, before["jobs"][0]["id"]), "the record would end with its job")
    for node in (node for node in cluster.nodes.values() if node is not first):
        node.start()
    eventually("the repair", lambda: list(first.folder.glob("state/datasets/saved/*/tree")), 150)
    job = bob.submit("late", "saved", COPY, output=into("sum"))
    eventually("the end of the old leases", lambda: bob.await_state(job, "completed"), 150)
    expect(ada.ask("dataset lineage saved@1")["readerCounts"]["saved@1"] == "2", "a record has replaced another")
    expect(ada.ask("dataset withdraw saved@1 --yes")["affectedCount"] == 3, "the withdrawal misses a version")


CHECKS = [
    withdrawal,
    registry_image,
    ends_of_grants,
    collected_tasks,
    arrays_and_schedules,
    exported_checkpoints,
    strangers,
    services,
    functions,
    gangs,
    mail,
    loss,
    backup,
    kept_output,
]
