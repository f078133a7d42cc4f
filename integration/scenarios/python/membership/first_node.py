"""FirstNodeLost: three voters, of which north1 has run `godwitd init`."""

import json
import os
import shutil
import subprocess
import time
from pathlib import Path
from typing import Any

from cluster import LATE, Cluster, Node
from datasets.catalog import MARKER, User
from datasets.unknown import HOME, add_storage, submit
from expectations import Failure, Late, eventually, expect, expect_equal
from membership.incidents import await_whole

NETWORK = False
FIRST = {"node": "north1"}
NO_RETRY = {"retries": {"limit": 0}}
NOT_FOUND = 3


class Person:
    """Runs programs with the contexts in a home folder, and without any variable of Godwit."""

    def __init__(self, cluster: Cluster, home: Path) -> None:
        self.cluster, self.home = cluster, home

    def run(self, *words: object, program: str = "godwit") -> str:
        command = [str(word) for word in (self.cluster.programs / program, *words)]
        variables = {"HOME": str(self.home), "PATH": os.environ["PATH"]}
        done = subprocess.run(command, env=variables, capture_output=True, text=True, timeout=90, check=False)
        if done.returncode:
            kind = Late if done.returncode in LATE else Failure
            raise kind(f"`{program} {' '.join(command[1:])}` exited with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout

    def invite(self, *words: str) -> str:
        return next(word for word in self.run(*words).split() if word.startswith("godwit1-"))


def founder(cluster: Cluster) -> Person:
    """The administrator, with the context that `init` has written, on a machine that outlives north1."""
    home = cluster.folder / "laptop"
    if not home.exists():
        shutil.copytree(cluster.folder / "north1/home", home)
    return Person(cluster, home)


def holders_of_key(cluster: Cluster) -> list[str]:
    return sorted(name for name, node in cluster.nodes.items() if (node.folder / "state/voter-ca/ca.key").exists())


def copies(cluster: Cluster, pattern: str, origin: str = "north1") -> list[Path]:
    return list(cluster.folder.glob(f"*/state/output-copies/{origin}.*/{pattern}"))


def has_copied_log(cluster: Cluster, job: str, origin: str = "north1") -> bool:
    """Reads the files, because a second connection to the database would need its locks."""
    packed = any(job.encode() in file.read_bytes() for file in copies(cluster, "logs-packed/*", origin))
    return packed or bool(copies(cluster, f"logs/{job}/*/*", origin))


def ended(user: User, name: str, script: str, state: str = "completed", **keys: Any) -> str:
    job = submit(user, name, script, **({"constraints": FIRST} | NO_RETRY | keys))
    user.await_state(job, state)
    return job


def said(cluster: Cluster, *words: object) -> str:
    done = cluster.attempt(*words, user="ada")
    return " ".join((done.stdout + done.stderr).split())


def erase(node: Node) -> None:
    node.kill()
    subprocess.run(["rm", "-rf", "--one-file-system", node.folder / "state"], check=False)


def offline_authority(cluster: Cluster) -> None:
    """The voters get the CA, but its key is in no database; they delete it when north1 is configured without."""
    await_whole(cluster)
    eventually("the CA on all voters", lambda: holders_of_key(cluster) == sorted(cluster.nodes))
    line = (cluster.folder / "ca/ca.key").read_bytes().splitlines()[1]
    for file in cluster.folder.glob("*/state/state/*"):
        expect(not file.is_file() or line not in file.read_bytes(), f"{file} has the key")
    first, issuer = cluster.nodes["north1"], cluster.folder / "intermediate"
    cluster.admin("ca", "intermediate", "--folder", cluster.folder / "ca", "--out", issuer)
    for replacement in issuer, "":
        first.kill()
        first.start(f"identity.issuer={replacement}")
        try:
            eventually("the deletion of the CA", lambda: not holders_of_key(cluster))
            expect("cluster:ca" not in cluster.admin("trash", "list", "--all-users"), "the CA is in the trash")
            eventually("a refusal", lambda: "root CA" in cluster.admin("user", "invite", "eve", status=1))
            if replacement:
                cluster.admin("node", "invite")
        finally:
            first.kill()
            first.start(f"identity.issuer={cluster.folder}/ca")
        eventually("the CA's return", lambda: holders_of_key(cluster) == sorted(cluster.nodes))


def copies_are_deleted(cluster: Cluster) -> None:
    """A copy is deleted with its original, and by a withdrawal while the original's node is down."""
    await_whole(cluster)
    ada = User(cluster, "ada")
    job = ended(ada, "discarded", "echo draft >/draft; exit 1", "failed")
    eventually("the copy of its files", lambda: copies(cluster, f"kept-files/files.{job}-1/draft"))
    ada.run(f"output remove {job}")
    ada.run("trash empty --yes")
    eventually("the copy's deletion", lambda: not copies(cluster, f"kept-files/files.{job}-1"))

    ada.upload("create patients")
    job = ada.submit("reader", "patients", "cat /data/* | tee /extract; exit 1", constraints=FIRST, **NO_RETRY)
    ada.await_state(job, "failed")
    eventually("its copies", lambda: has_copied_log(cluster, job) and copies(cluster, f"kept-files/files.{job}-1"))
    cluster.nodes["north1"].kill()
    eventually("the withdrawal", lambda: ada.run("dataset withdraw patients@1 --yes"))
    eventually("the deletion of the files", lambda: not copies(cluster, f"kept-files/files.{job}-1"))
    eventually("the deletion of the log", lambda: MARKER not in said(cluster, "job", "logs", job))
    expect(not any(job in file.read_text() for file in copies(cluster, "datasets")), "the job is still listed")


def first_node(cluster: Cluster) -> None:
    """Without north1, its administrator's context reads logs and results, and invites a user and a node."""
    await_whole(cluster)
    ada, admin, first = User(cluster, "ada"), founder(cluster), cluster.nodes["north1"]
    admin.run("status")
    listed = next(admin.home.glob(".config/godwit/contexts/*/agent"))
    expect_equal("the context's agents", listed.read_text().split(), [f"{first.address}:7420"])

    small = ended(ada, "small", "echo one; echo two >&2; echo three")
    large = ended(ada, "large", "seq 50000")
    silent = ended(ada, "silent", "true")
    stored = ended(ada, "stored", "mkdir /out; echo 42 >/out/answer", output={"dataset": "answers", "paths": ["/out/*"]})
    failed = ended(ada, "failed", "echo trace >/trace; exit 1", "failed")
    function = ada.document("", 'cat "$INPUT_FILE_PATH" >"$TMP_OUTPUT_DIR/copy"', function="echo", constraints=FIRST)
    del function["datasets"]
    ada.run("function apply -", json.dumps(function))
    (question := cluster.folder / "question").write_text("data")
    call = ada.ask(f"function call echo {question} --detach")["call"]["id"]
    ada.await_state(call, "completed")
    storage = add_storage(cluster, "homes", "--node", "north1", "--home", "64MiB")
    ended(ada, "homely", "echo mine >/home/file", volumes=HOME)
    ada.upload(f"create single --replicas 1 --agent {first.address}")

    eventually("the logs' copies", lambda: all(has_copied_log(cluster, job) for job in (small, large, silent)))
    eventually("the files' copy", lambda: copies(cluster, f"kept-files/files.{failed}-1"))
    eventually("the result's copy", lambda: copies(cluster, f"results/result.{call}"))
    eventually("two replicas", lambda: len(ada.ask("dataset show answers")["dataset"]["versions"][0]["holders"]) == 2)
    eventually("the CA on all voters", lambda: holders_of_key(cluster) == sorted(cluster.nodes))

    def read_all(round_name: str) -> None:
        folder = cluster.folder / round_name
        expect_equal("the small log", admin.run("job", "logs", small), "one\nthree\n")
        expect_equal("its last line", admin.run("job", "logs", small, "--tail", "1", "--stdout"), "three\n")
        expect_equal("the large log", admin.run("job", "logs", large).split(), [str(n) for n in range(1, 50001)])
        expect_equal("the empty log", admin.run("job", "logs", silent), "")
        expect_equal("the call's result", admin.run("function", "fetch", call), "data")
        admin.run("job", "fetch", failed, folder, "--path", "/trace")
        expect_equal("the kept file", (folder / "trace").read_text(), "trace\n")
        ada.run(f"job fetch {stored} {folder}")
        expect_equal("the result", (folder / "answer").read_text(), "42\n")

    erase(first)
    for folder in (cluster.folder / "ca", first.folder / "ca", first.folder / "home", storage):
        shutil.rmtree(folder)
    eventually("the loss", lambda: "north1" in ada.ask("status").get("health", {}).get("lostNodes", []), 90)
    read_all("while-lost")
    for words in ("dataset", "list"), ("dataset", "show", "single"), ("status",):
        expect("single@1 is lost until node north1 is back" in said(cluster, *words), f"{words} hides the loss")
    expect_equal("the volume's state", ada.ask("volume show home")["volume"]["state"], "lost")

    admin.run("node", "remove", "north1", "--force")
    read_all("after-removal")
    Person(cluster, cluster.folder / "bo").run("join", admin.invite("user", "invite", "bo"))
    Person(cluster, cluster.folder / "bo").run("job", "list")
    (first.folder / "node.pem").unlink()
    joining = ["join", admin.invite("node", "invite"), "--name", "north1", "--folder", first.folder]
    admin.run(*joining, "--set", "identity.issuer=", program="godwitd")
    first.join_through(cluster.nodes["north2"])
    storage.mkdir()
    first.start("identity.issuer=")
    eventually("the new voter's CA", lambda: holders_of_key(cluster) == sorted(cluster.nodes), 90)
    read_all("after-replacement")
    expect_equal("the context's agents", listed.read_text().split(), [f"{first.address}:7420"])
    eventually("a second copy again", lambda: len(copies(cluster, f"logs/{large}/1")) >= 2)
    eventually("the files' second copy", lambda: copies(cluster, f"kept-files/files.{failed}-1", "north[23]"))

    eventually("the missing folder", lambda: "its folder is missing on node north1" in said(cluster, "volume", "list"))
    expect("dataLost" in said(cluster, "status", "-o", "json"), "`status` reports no problem")
    expect("is lost" in said(cluster, "dataset", "fetch", "single", cluster.folder / "single"), "a download is silent")
    ada.upload("update single")
    versions = ada.ask("dataset show single")["dataset"]["versions"]
    expect_equal("the repaired versions", [(one["id"], one["state"]) for one in versions], [("single@1", "valid")])
    ada.run(f"dataset fetch single {cluster.folder}/single")
    ada.run("volume remove home")


def renewal(cluster: Cluster) -> None:
    """A voter's copy of the CA issues by hand, and the voters renew a node's certificate."""
    node = cluster.nodes["north3"]
    file, authority = node.folder / "node.pem", cluster.nodes["north2"].folder / "state/voter-ca"
    cluster.admin("ca", "renew", file, "--folder", authority, "--for", "20s")
    short = file.read_text()
    eventually("the renewal", lambda: file.read_text() != short)
    cluster.admin("ca", "renew", file, "--folder", authority, "--for", "1d")


def successor(cluster: Cluster) -> None:
    """The new machine with north1's name does not take the CA from the voters when it gets an intermediate."""
    first, issuer = cluster.nodes["north1"], cluster.folder / "second-intermediate"
    cluster.admin("ca", "intermediate", "--folder", cluster.nodes["north2"].folder / "state/voter-ca", "--out", issuer)
    first.kill()
    first.start(f"identity.issuer={issuer}")
    await_whole(cluster)
    # An agent takes its CA back within a second of finding the leader.
    time.sleep(3)
    expect_equal("the holders of the CA", holders_of_key(cluster), sorted(cluster.nodes))
    cluster.admin("user", "invite", "cy", "--agent", first.address)


def moved_storage(cluster: Cluster) -> None:
    """A volume is lost if its storage is moved to a node without its files, until they are copied there."""
    await_whole(cluster)
    ada, old, new = User(cluster, "ada"), add_storage(cluster, "old", "--node", "north2"), cluster.folder / "new"
    ada.run("volume create notes --quota 1MiB --storage old")
    ended(ada, "writer", "echo mine >/notes/file", volumes=[{"name": "notes", "to": "/notes"}], constraints={})
    new.mkdir()
    eventually("the move", lambda: cluster.admin("volume", "storage", "set", "old", new, "--node", "north3", "--repoint"))
    eventually("the loss", lambda: "its folder is missing on node north3" in said(cluster, "volume", "show", "notes"))
    subprocess.run(["cp", "--archive", old / "godwit-volumes", new], check=True)
    eventually("its end", lambda: ada.ask("volume show notes")["volume"]["state"] != "lost")


def no_copy(cluster: Cluster) -> None:
    """When all copies are gone, `job logs` and `job fetch` say so, and `image build` builds the image again."""
    await_whole(cluster)
    ada, node = User(cluster, "ada"), cluster.nodes["north3"]
    (context := cluster.folder / "context").mkdir()
    (context / "Dockerfile").write_text("FROM scratch\nCOPY Dockerfile /\n")
    build = ("image", "build", context, "--name", "tool")
    ada.run(" ".join(map(str, build)))
    expect("up to date" in said(cluster, *build), "an unchanged image is built again")
    job = ended(ada, "doomed", "echo gone | tee /gone; exit 1", "failed", constraints={"node": "north3"})

    for other in cluster.nodes.values():
        other.kill()
    erase(node)
    for folder in [*cluster.folder.glob("*/state/output-copies"), *cluster.folder.glob("*/state/datasets")]:
        shutil.rmtree(folder)
    node.join_through(cluster.nodes["north2"])
    for other in cluster.nodes.values():
        other.start()
    eventually("the image's loss", lambda: "tool@1 (lost)" in said(cluster, "image", "list"), 90)
    eventually("the log's loss", lambda: "is lost" in cluster.godwit("job", "logs", job, user="ada", status=NOT_FOUND))
    fetched = said(cluster, "job", "fetch", job, cluster.folder / "doomed", "--path", "/gone")
    expect("is lost" in fetched, f"`job fetch` hides the loss: {fetched}")
    rebuilt = said(cluster, *build)
    expect("up to date" not in rebuilt and "dataset://tool@2" in rebuilt, f"the lost image is not built: {rebuilt}")


def departure(cluster: Cluster) -> None:
    """A voter that leaves the cluster deletes its copy of the CA."""
    eventually("the CA on all voters", lambda: holders_of_key(cluster) == sorted(cluster.nodes), 90)
    cluster.admin("node", "drain", "north3")
    cluster.admin("node", "leave", "north3", "--force")
    eventually("the copy's deletion", lambda: "north3" not in holders_of_key(cluster))


CHECKS = (offline_authority, copies_are_deleted, first_node, renewal, successor, moved_storage, no_copy, departure)
