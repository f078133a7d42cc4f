"""UnknownData: data that the cluster has lost track of, on two nodes."""

import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, Cluster
from datasets.catalog import HOLD, MARKER, User
from datasets.content import holders, stored
from expectations import eventually, expect, expect_equal

NETWORK = False
# Prints a name that only its memory holds.
REMEMBER = "read name </proc/sys/kernel/random/uuid; while true; do echo $name; sleep 1; done"
HOME = [{"name": "home", "to": "/home"}]


def submit(user: User, name: str, script: str, **keys: Any) -> str:
    document = user.document("", script, name=name, **keys)
    del document["datasets"]
    user.cluster.jobs.append(user.ask("job submit -", json.dumps(document))["id"])
    return user.cluster.jobs[-1]


def status(cluster: Cluster) -> str:
    """As an ordinary user sees it."""
    return " ".join(cluster.attempt("status", user="ada").stdout.split())


def unknown(cluster: Cluster) -> list[str]:
    """Asks again while a node warns that it is still catching up."""

    def complete_reply() -> dict[str, Any]:
        reply = cluster.ask("cluster", "unknown", "list", user=ADMINISTRATOR)
        expect(not reply["warnings"], str(reply))
        return reply

    return [item["id"] for item in eventually("an answer of every node", complete_reply, 120)["items"]]


def add_storage(cluster: Cluster, name: str, *options: str) -> Path:
    (folder := cluster.folder / name).mkdir()
    cluster.admin("volume", "storage", "set", name, folder, "--user-limit", "1GiB", *options)
    return folder


def remembering(user: User, name: str) -> str:
    job = submit(user, name, REMEMBER, checkpoint={"generations": 1})
    user.await_log(job, "-")
    user.run(f"job checkpoint {job}")
    return job


def expect_resumed(user: User, job: str, name: str) -> None:
    user.await_state(job, "running")
    count = len(user.run(f"job logs {job}").split())
    names = eventually("new lines", lambda: user.run(f"job logs {job}").split()[count:])
    expect_equal("what the job remembers", names[-1], name)


def restore_backup(cluster: Cluster, file: Path) -> None:
    for node in cluster.nodes.values():
        node.kill()
        shutil.rmtree(node.folder / "state/state")
    # The outage is longer than an unfinished upload is kept.
    for folder in stored(cluster, "*/*"):
        os.utime(folder, (0, 0))
    config = cluster.ingress.folder / "agent.yaml"
    subprocess.run([cluster.programs / "godwitd", "restore", file, "--config", config, "--yes"], check=True)
    for node in cluster.nodes.values():
        node.start()
    unknown(cluster)


def restore(cluster: Cluster) -> None:
    """What is newer than a restored backup is kept and reported, and its owner gets it back."""
    ada, file = User(cluster, "ada"), cluster.folder / "backup"
    add_storage(cluster, "homes", "--site", "north", "--home", "64MiB")
    ada.upload("create scans", "first")
    early = remembering(ada, "early")
    cluster.admin("cluster", "backup", file, "--unencrypted")

    ada.upload("update scans", "second")
    ada.upload("create labels --site north", "third")
    ada.upload("create junk")
    bob = User(cluster, "bob")
    bob.await_state(submit(bob, "other", "true", volumes=HOME), "completed")
    ada.await_state(submit(ada, "writer", "echo thesis >/home/file", volumes=HOME), "completed")
    late = remembering(ada, "late")
    names = {job: ada.run(f"job logs {job}").split()[0] for job in (early, late)}
    ada.run(f"job checkpoint {early}")
    eventually("the end of checkpoint 1", lambda: not list(cluster.folder.glob(f"*/state/checkpoints/{early}/1")))
    ada.run(f"job checkpoint {early} --stop")
    expect_equal("the unknown data before the restore", unknown(cluster), [])
    restore_backup(cluster, file)

    eventually("the report", lambda: "godwit cluster unknown list" in status(cluster))
    eventually("the wait for an adoption", lambda: ada.await_state(early, "suspended", "unknown adopt"), 120)
    ada.await_state(submit(ada, "homeless", "true", volumes=HOME), "failed", "unknown adopt")
    ada.refused("cluster unknown list", "admin")
    cluster.admin("cluster", "unknown", "remove", "dataset/junk", "--yes")
    expect_equal("the deleted files", stored(cluster, "junk/*"), [])
    cluster.admin("cluster", "unknown", "remove", "volume/homes/bob", "--yes")
    expect_equal("the deleted volume", list(cluster.folder.glob("homes/*/bob/*")), [])
    said = cluster.admin("cluster", "unknown", "adopt", "--all", status=1)
    expect(said.count("is adopted") == 4 and "--like" in said, said)
    ada.run(f"job cancel {(model := submit(ada, 'late', REMEMBER, hold=True))}")
    cluster.admin("cluster", "unknown", "adopt", f"checkpoint/{late}", "--like", model)

    for job, name in names.items():
        expect_resumed(ada, job, name)
    ada.await_log(ada.submit("reader", "scans@2", "cat /data/* /home/file", volumes=HOME), "secondthesis")
    ada.await_log(ada.submit("labelled", "labels"), "third")
    expect_equal("the sites", ada.ask("dataset show labels")["dataset"]["sites"], ["north"])
    cluster.admin("cluster", "unknown", "remove", "logs", "--yes")
    expect_equal("what is left", unknown(cluster), [])
    eventually("the end of the report", lambda: "problems none" in status(cluster).lower())


def scrub(cluster: Cluster) -> None:
    """A changed replica is repaired unasked; a changed only copy is reported and refused until it is uploaded again."""
    ada = User(cluster, "ada")
    ada.upload("create pair")
    holders(ada, "pair")
    (file := stored(cluster, f"pair/*/tree/{MARKER}")[0]).write_text(MARKER.upper())
    eventually("the repair", lambda: file.exists() and file.read_text() == MARKER, 60)

    ada.upload("create single --replicas 1")
    there = {"node": holders(ada, "single", 1)[0]}
    ada.await_log(job := ada.submit("exposed", "single", HOLD, constraints=there))
    keys = {"checkpoint": {"recovery": "fail"}, "output": {"dataset": "derived", "paths": ["/out"]}}
    script = "cat /data/* >/out; cat /out; echo; until [ -e /go ]; do sleep 0.2; done"
    ada.await_log(writer := ada.submit("deriving", "single", script, constraints=there, **keys))
    stored(cluster, f"single/*/tree/{MARKER}")[0].write_text(MARKER.upper())
    eventually("the report", lambda: "are damaged" in status(cluster))
    ada.await_state(job, "failed", "was damaged")
    # Without checkpoints a job runs to its end, and its version counts only once it is accepted.
    eventually("the doubt", lambda: "was damaged" in str(ada.ask(f"job show {writer}")["job"].get("warnings")))
    cluster.attempt("job", "exec", writer, "--", "/bin/sh", "-c", ":>/go", user="ada")
    ada.await_state(writer, "failed", "Its program succeeded, but its result is in doubt")
    expect("incomplete" in ada.run("dataset show derived"), "its version is not marked")
    ada.run(f"job accept {writer}")
    ada.await_state(writer, "completed")
    ada.await_log(ada.submit("following", "derived"))
    ada.await_state(ada.submit("spared", "single", constraints=there), "failed", "damaged")
    ada.upload("update single")
    ada.await_log(ada.submit("served", "single", constraints=there))
    eventually("the end of the report", lambda: "are damaged" not in status(cluster))


def removed_dataset(cluster: Cluster) -> None:
    """A reader keeps the logs of his jobs when their dataset is removed, until his grant is revoked."""
    ada, bob = User(cluster, "ada"), User(cluster, "bob")
    ada.upload("create brief")
    cluster.introduce("bob")
    ada.run("dataset grant brief --user bob")
    bob.await_state(job := bob.submit("reader", "brief"), "completed")
    ada.run("dataset remove brief")
    bob.await_log(job)
    ada.run("dataset revoke brief --user bob")
    eventually("the refusal", lambda: bob.refused(f"job logs {job}", "was removed") or True)


def deleted_files(cluster: Cluster) -> None:
    """A deleted file that a job keeps open counts for the quota of its volume."""
    ada = User(cluster, "ada")
    add_storage(cluster, "small", "--site", "north")
    ada.run("volume create tight --quota 4MiB --storage small")
    script = "exec 3>/v/file; rm /v/file; head -c 20000000 /dev/zero >&3; sleep 600"
    job = submit(ada, "hiding", script, volumes=[{"name": "tight", "to": "/v"}])
    ada.await_state(job, "running", "over its quota")
    ada.run(f"job cancel {job} --grace 1ms")
    ada.await_state(job, "cancelled")


def repoint(cluster: Cluster) -> None:
    """The only node of a volume leaves only by force, and a waiting job follows the repointed storage."""
    ada, mounts = User(cluster, "ada"), [{"name": "results", "to": "/v"}]
    folder = add_storage(cluster, "local", "--node", "north2")
    ada.run("volume create results --quota 8MiB --storage local")
    ada.await_state(submit(ada, "first", "echo kept >/v/file", volumes=mounts), "completed")
    cluster.admin("node", "drain", "north2")
    eventually("the refusal", lambda: "storage 'local'" in cluster.admin("node", "leave", "north2", status=1))
    cluster.admin("node", "leave", "north2", "--force")
    del cluster.nodes["north2"]
    eventually("the report", lambda: "No node has the volumes" in status(cluster))
    job = submit(ada, "second", "cat /v/file", volumes=mounts)
    change = ("volume", "storage", "set", "local", folder.rename(cluster.folder / "moved"), "--node", "north1")
    expect("--repoint" in (said := cluster.admin(*change, status=1)), said)
    cluster.admin(*change, "--repoint")
    ada.await_log(job, "kept")


def found_new_cluster(cluster: Cluster) -> None:
    node = cluster.ingress
    node.kill()
    shutil.rmtree(node.folder / "state/state")
    for trace in [*node.folder.glob("state/sealing*.key"), *node.folder.glob("*.pem.started")]:
        trace.unlink()
    node.start()


def new_cluster(cluster: Cluster) -> None:
    """A new cluster on the same disk keeps the old one's checkpoints, so a restore still finds them."""
    ada, file = User(cluster, "ada"), cluster.folder / "second-backup"
    job = remembering(ada, "survivor")
    name = ada.run(f"job logs {job}").split()[0]
    ada.run(f"job checkpoint {job} --stop")
    cluster.admin("cluster", "backup", file, "--unencrypted")
    found_new_cluster(cluster)
    eventually("the report", lambda: f"checkpoint/{job}" in unknown(cluster))
    restore_backup(cluster, file)
    expect(f"checkpoint/{job}" not in unknown(cluster), "a listed checkpoint is still reported")
    ada.run(f"job restore {job}")
    expect_resumed(ada, job, name)


def newer_container(cluster: Cluster) -> None:
    """On a single node, a container that is newer than the restored backup gets its stop signal."""
    ada, file = User(cluster, "ada"), cluster.folder / "third-backup"
    found_new_cluster(cluster)
    eventually("the new cluster", lambda: unknown(cluster) or True)
    folder = add_storage(cluster, "single", "--node", "north1", "--home", "8MiB")
    cluster.admin("cluster", "backup", file, "--unencrypted")
    script = "trap 'echo saved >/home/last; exit' TERM; echo ready; while true; do sleep 1; done"
    ada.await_log(submit(ada, "saver", script, volumes=HOME), "ready")
    restore_backup(cluster, file)
    eventually("the saved file", lambda: list(folder.glob("*/ada/home.*/last")))


CHECKS = (restore, scrub, removed_dataset, deleted_files, repoint, new_cluster, newer_container)
