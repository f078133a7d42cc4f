"""DatasetContent: the files of datasets, on three nodes in the north and one in the south."""

import contextlib
import hashlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, Cluster
from datasets.catalog import MARKER, User
from expectations import eventually, expect, note
from services.autoscaling import add_machine_class, machines, route_to_machines
from triggers.peers import PROGRAMS, MinIO

MIB = 1 << 20
SUM = "cd /data && find . -type f | sort | while read -r name; do cat \"$name\"; done | sha256sum"
# `prepare` enables it later: with it, a node forwards packets to the machines only if it forwarded before.
NETWORK = False


def sample(cluster: Cluster, name: str, size: int = 3 * MIB) -> Path:
    """A folder with a large file, many small ones, and every other kind of entry."""
    folder = cluster.folder / "sources" / name
    (folder / "empty").mkdir(parents=True)
    (folder / MARKER).mkdir()
    for number in range(100):
        (folder / MARKER / f"slice {number}ä").write_bytes(os.urandom(number * 97))
    (folder / "large").write_bytes(os.urandom(size))
    (folder / "link").symlink_to("large")
    (folder / "tool").write_text("#!/bin/sh\necho ran\n")
    (folder / "tool").chmod(0o755)
    return folder


def checksum(folder: Path) -> str:
    """What SUM prints."""
    files = sorted((path for path in folder.rglob("*") if path.is_file() and not path.is_symlink()), key=bytes)
    return hashlib.sha256(b"".join(path.read_bytes() for path in files)).hexdigest()


def run(user: User, dataset: str, node: str, script: str = SUM, /, **keys: Any) -> str:
    job = user.submit("reader", dataset, script, constraints={"node": node}, **keys)
    user.await_state(job, "completed")
    return user.run(f"job logs {job}")


def expect_mounted(user: User, dataset: str, node: str, folder: Path) -> None:
    expect(checksum(folder) in run(user, dataset, node), f"a job on {node} sees other files in {dataset}")


def expect_failure(user: User, dataset: str, node: str, because: str) -> None:
    user.await_state(user.submit("failing", dataset, constraints={"node": node}), "failed", because)


def expect_download(user: User, dataset: str, folder: Path) -> dict[str, Any]:
    copy = user.cluster.folder / "copy"
    shutil.rmtree(copy, ignore_errors=True)
    reply = user.ask(f"dataset fetch {dataset} {copy}")
    subprocess.run(["diff", "--recursive", "--no-dereference", folder, copy], check=True)
    return reply


def holders(user: User, dataset: str, count: int = 2, without: str = "") -> list[str]:
    def found() -> list[str]:
        names = user.ask(f"dataset show {dataset}")["dataset"]["versions"][0].get("holders", [])
        expect(len(names) == count and without not in names, str(names))
        return names

    return eventually(f"{count} holders of {dataset}", found, 90)


def stored(cluster: Cluster, pattern: str, node: str = "*") -> list[Path]:
    return list(cluster.folder.glob(f"{node}/state/datasets/{pattern}"))


def fetches(cluster: Cluster, node: str, version: str) -> list[str]:
    lines = (cluster.nodes[node].folder / "agent.log").read_text().splitlines()
    return [line for line in lines if "dataset.fetched" in line and version in line]


def at(cluster: Cluster, node: str) -> str:
    return f"--agent {cluster.nodes[node].address}"


@contextlib.contextmanager
def only_node(cluster: Cluster, name: str) -> Iterator[None]:
    """Cordons all others."""
    others = cluster.nodes.keys() - {name}
    try:
        for other in others:
            cluster.admin("node", "cordon", other)
        yield
    finally:
        for other in others:
            cluster.admin("node", "undrain", other)


def await_nodes(cluster: Cluster) -> None:
    def are_active() -> bool:
        return all(member["state"] == "active" for member in cluster.ask("cluster", "members")["members"])

    for node in cluster.nodes:
        eventually(f"an answer of {node}", lambda node=node: cluster.godwit("job", "list", *at(cluster, node).split()))
    eventually("the return of all nodes", are_active)


def prepare(cluster: Cluster) -> None:
    """The cluster network is enabled."""
    route_to_machines(cluster)
    cluster.admin("network", "enable")


def versions(cluster: Cluster) -> None:
    """Jobs and downloads get the uploaded files, read-only; a node fetches them once, and then only changes."""
    ada, folder = User(cluster, "ada"), sample(cluster, "scans")
    ada.run(f"dataset create scans {folder}")
    expect("south1" not in holders(ada, "scans"), "a replica went to another site without need")
    expect_mounted(ada, "scans", "south1", folder)
    said = run(ada, "scans", "south1", "exec 2>&1; /data/tool; echo x > /data/large; touch /data/new; true")
    expect("ran" in said and said.count("Read-only") == 2, said)
    expect(len(fetches(cluster, "south1", "scans@1")) == 1, "it was not fetched exactly once")
    expect(stored(cluster, "scans")[0].parent.stat().st_mode & 0o77 == 0, "other Unix users can enter the store")
    expect_download(ada, f"scans {at(cluster, 'south1')}", folder)
    expect(ada.ask(f"dataset update scans {folder}").get("unchanged"), "equal files made a new version")

    first = checksum(folder)
    (folder / "large").rename(folder / "renamed")
    (folder / "new").write_bytes(os.urandom(54321))
    reply = ada.ask(f"dataset update scans {folder} {at(cluster, 'south1')}")
    expect((reply["version"], reply["transferredBytes"]) == (2, "54321"), str(reply))
    expect_mounted(ada, "scans", "south1", folder)
    expect("54321" in fetches(cluster, "south1", "scans@2")[0], "the node fetched more than the new file")
    expect(first in run(ada, "scans@1", "north3"), "the first version has changed")
    tasks = ada.submit("tasks", "scans", "test -s /data/new", array={"indices": "1-6", "reuse": True})
    ada.await_state(tasks, "completed")
    ada.run("dataset remove scans")
    ada.run("trash empty --yes")
    eventually("the deletion of its files", lambda: not stored(cluster, "scans/*"))


def file_times(cluster: Cluster) -> None:
    """Mounts, copies, outputs and downloads have the files' times; new times alone make no version."""
    ada, folder = User(cluster, "ada"), cluster.folder / "sources" / "timed"
    folder.mkdir(parents=True)

    def write(name: str, content: str, seconds: int) -> None:
        (folder / name).write_text(content)
        os.utime(folder / name, (seconds, seconds))

    def expect_times(*seconds: int) -> None:
        datasets = [{"name": "timed", "to": "/data"}, {"name": "timed", "to": "/copy", "copy": True}]
        files = [{"from": str(folder), "to": "/files"}]
        output = {"dataset": "timed-out", "paths": ["/copy/*"]}
        script = "stat -c %Y /data/* /copy/* /files/*"
        said = run(ada, "timed", "south1", script, datasets=datasets, files=files, output=output)
        local = [int(path.stat().st_mtime) for path in sorted(folder.iterdir())]
        expect([int(word) for word in said.split()] == [*seconds, *seconds, *local], said)
        for dataset in ("timed", "timed-out"):
            expect_download(ada, dataset, folder)
            found = tuple(path.stat().st_mtime for path in sorted((cluster.folder / "copy").iterdir()))
            expect(found == seconds, f"the download of {dataset} has the times {found}")

    write("a", "same", 2000)
    write("b", "other", 1000)
    ada.run(f"dataset create timed {folder}")
    expect_times(2000, 1000)
    write("a", "same", 3000)
    expect(ada.ask(f"dataset update timed {folder}").get("unchanged"), "a new time made a new version")
    write("b", "same", 4000)
    expect("transferredBytes" not in ada.ask(f"dataset update timed {folder}"), "known content was sent")
    expect_times(2000, 4000)


def mistakes(cluster: Cluster) -> None:
    """Bad sources and targets are refused, and so are users without the grant."""
    ada, bo, folder = User(cluster, "ada"), User(cluster, "bo"), sample(cluster, "odd")
    ada.refused(f"dataset create odd {folder}/empty", "has no files")
    ada.refused(f"dataset create odd {folder} --site west", "no site")
    os.mkfifo(folder / "strange")
    ada.refused(f"dataset create odd {folder}", "strange: a dataset cannot hold")
    (folder / "strange").unlink()
    (folder / "strange").symlink_to("../elsewhere")
    ada.refused(f"dataset create odd {folder}", "lead out")
    (folder / "strange").unlink()
    ada.refused("dataset show odd")
    ada.run(f"dataset create odd {folder}")
    ada.refused(f"dataset create odd {folder}", "dataset update")
    ada.refused(f"dataset fetch odd {folder}", "exists")
    bo.refused(f"dataset fetch odd {folder}-copy", "no dataset")
    cluster.introduce("bo")
    ada.run("dataset grant odd --user bo")
    expect_download(bo, "odd", folder)
    bo.refused(f"dataset update odd {folder}", "may only read")
    bo.refused("dataset withdraw odd --file large --yes", "who owns")


def resumption(cluster: Cluster) -> None:
    """An upload and a download that were killed go on in the middle of a file."""
    ada, folder = User(cluster, "ada"), sample(cluster, "big", 150 * MIB)

    def interrupt(line: str, pattern: str) -> None:
        def has_begun() -> bool:
            return any(path.stat().st_size > 2 * MIB for path in cluster.folder.glob(pattern))

        with subprocess.Popen([cluster.programs / "godwit", *line.split()], env=cluster.environment("ada")) as process:
            eventually("the first bytes", has_begun, pause=0.005)
            process.kill()

    line = f"dataset create big {folder} --replicas 1"
    interrupt(line, "north1/state/datasets/big/*/part/large")
    replies = [ada.ask(line)]
    shutil.rmtree(cluster.folder / "copy", ignore_errors=True)
    interrupt(f"dataset fetch big {cluster.folder}/copy", "copy.part-*/large")
    replies.append(expect_download(ada, "big", folder))
    expect(all(int(reply["transferredBytes"]) < 149 * MIB for reply in replies), f"one began anew: {replies}")
    ada.run("dataset remove big")
    ada.run("trash empty --yes")


def restricted(cluster: Cluster) -> None:
    """Only agents in its sites take and give a restricted dataset, wherever the leader is."""
    ada, folder, south = User(cluster, "ada"), sample(cluster, "local"), at(cluster, "south1")
    ada.refused(f"dataset create local {folder} --site south", "node south1 with --agent")
    ada.run(f"dataset create local {folder} --site south {south}")
    for line in (f"fetch local {folder}-copy", f"update local {folder}", "withdraw local --file large -y"):
        ada.refused(f"dataset {line}", "must not leave")
    expect_download(ada, f"local {south}", folder)
    expect(not stored(cluster, "local", "north*"), "a node in the north has some of it")
    ada.run("dataset remove local")
    ada.run("trash empty --yes")


def output(cluster: Cluster) -> None:
    """The output of a job that succeeds becomes a version, which other nodes and users can read."""
    ada, folder = User(cluster, "ada"), sample(cluster, "raw")
    ada.run(f"dataset create raw {folder}")
    result = {"dataset": "model", "paths": ["/out/*"]}
    copy = "umask 77; cp -dR /data /out"
    ada.await_state(ada.submit("broken", "raw", f"{copy}; false", output=result), "failed")
    ada.await_state(ada.submit("idle", "raw", "true", output=result), "failed")
    ada.await_state(ada.submit("partial", "raw", copy, output=result | {"paths": ["/out/*", "/absent"]}), "failed")
    ada.refused("output retry partial", "godwit job fetch")
    run(ada, "raw", "north3", copy, output=result)
    expect(expect_download(ada, "model", folder)["version"] == 1, "a failed job has made a version")
    expect(checksum(folder) in run(ada, "model", "north3", user="1234"), "another user of the container cannot read it")
    expect_mounted(ada, "model", "south1", folder)


def migration(cluster: Cluster) -> None:
    """A job keeps its open file through a migration and a restore on nodes that lacked the dataset."""
    # The administrator's job has no user namespace, so its mounts differ.
    for user, keys in (("ada", {}), (ADMINISTRATOR, {}), ("bo", {"checkpoint": {"portable": True}})):
        owner, folder = User(cluster, user), cluster.folder / "sources" / user
        folder.mkdir(parents=True)
        (folder / "lines").write_text("first\nsecond\nthird\n")
        owner.run(f"dataset create {user} {folder} --replicas 1")
        step = 'read word <&3; echo "$word $(touch /data/x 2>&1)"; until test -e /$word; do sleep 0.2; done'
        job = owner.submit("mover", user, f"exec 3< /data/lines; while true; do {step}; done", **keys)
        owner.await_log(job, "first")
        others = [node for node in ("north2", "north3", "south1") if not stored(cluster, user, node)]
        owner.run(f"job migrate {job} --to {others[0]}")
        owner.run(f"job exec {job} -- /bin/sh -c >/first")
        owner.await_log(job, "second touch: /data/x: Read-only")
        owner.run(f"job checkpoint {job} --stop")
        with only_node(cluster, others[1]):
            owner.run(f"job restore {job}")
            owner.await_state(job, "running")
        owner.run(f"job exec {job} -- /bin/sh -c >/second")
        owner.await_log(job, "third touch: /data/x: Read-only")


def shared_folder(cluster: Cluster) -> None:
    """A shared folder is read with its creator's rights and mounted in place; a change is noticed."""
    cy, bo, folder = User(cluster, "cy"), User(cluster, "bo"), sample(cluster, "shared")
    line = f"dataset create shared {folder} --shared"
    cy.refused(line, "no Unix user")
    cluster.admin("access", "unix-users", "set", "cy", "4321:4321")
    cluster.folder.chmod(0o711)
    subprocess.run(["chmod", "-R", "a+rX", folder.parent], check=True)
    eventually("the Unix user", lambda: cy.refused(line, "may not use") is None)
    cluster.admin("access", "paths", "add", folder, "--user", "cy")
    (folder / "large").chmod(0o600)
    eventually("the path", lambda: cy.refused(line, "large: a file cannot be accessed") is None)
    (folder / "large").chmod(0o644)
    cy.run(line)
    cluster.introduce("bo")
    cy.run("dataset grant shared --user bo")
    expect_mounted(bo, "shared", "south1", folder)
    expect_download(bo, "shared", folder)
    expect(not stored(cluster, "shared/*/tree"), "its files were copied")
    (folder / MARKER / "slice 1ä").write_bytes(os.urandom(97))
    expect_failure(bo, "shared", "south1", "source has changed")
    expect(cy.ask("dataset update shared")["transferredBytes"] == "97", "unchanged files were read again")
    cy.run(f"dataset withdraw shared --file {MARKER} --yes")
    expect_failure(bo, "shared", "north3", "source has changed")
    shutil.rmtree(folder / MARKER)
    expect_mounted(bo, "shared", "north3", folder)


def bucket(cluster: Cluster) -> None:
    """Objects in MinIO are fetched with their creator's key, and checked against the version."""
    if not PROGRAMS.exists():
        note("not tried: run integration/scenarios/python/triggers/install")
        return
    # Not the leader, which has the key anyway.
    node = "north2" if cluster.leader().name == "north3" else "north3"
    ada, bo, here = User(cluster, "ada"), User(cluster, "bo"), at(cluster, node)
    store, folder = MinIO(cluster.nodes[node], cluster.folder / "minio"), cluster.folder / "sources/objects"

    def put(name: str, size: int) -> None:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(os.urandom(size))
        store.put(f"in/{name}", (folder / name).read_bytes())

    with store.running():
        for name, size in ((f"{MARKER}/a b+ä%41", 2 * MIB), ("none", 0), ("labels", 10)):
            put(name, size)
        store.put(f"in/{MARKER}/", b"")
        line = f"dataset create atlas s3://inbox/in --login storage {here}"
        ada.run("secret set storage", store.login())
        ada.refused(line, "access addresses add")
        cluster.admin("access", "addresses", "add", "127.0.0.1:9000")
        eventually("the scan", lambda: ada.run(line))
        holders(ada, "atlas")
        expect(not stored(cluster, "atlas/*/tree"), "its objects were copied")
        cluster.introduce("bo")
        ada.run("dataset grant atlas --user bo")
        put("labels", 10)
        expect_failure(bo, "atlas", node, "source has changed")
        expect(ada.ask(f"dataset update atlas {here}")["transferredBytes"] == "10", "unchanged objects were read again")
        expect_mounted(bo, "atlas", node, folder)
        put("more", 5)
        ada.run(f"dataset update atlas {here}")
        expect_download(bo, f"atlas {here}", folder)


def withdrawal(cluster: Cluster) -> None:
    """A withdrawn folder leaves every node, also one that was away, and the other files stay without a transfer."""
    ada, folder = User(cluster, "ada"), sample(cluster, "study")
    (folder / MARKER).rename(folder / "early")
    ada.run(f"dataset create study {folder}")
    (folder / "early").rename(folder / MARKER)
    smallest = (folder / MARKER / "slice 11ä").read_bytes()
    ada.run(f"dataset update study {folder}")
    before = holders(ada, "study")
    expect_mounted(ada, "study", "south1", folder)
    ada.refused("dataset withdraw study --file unknown --yes", "nothing was withdrawn")
    ada.run(f"dataset withdraw study --file {MARKER} --dry-run")
    cluster.nodes["south1"].kill()
    reply = eventually("the withdrawal", lambda: ada.ask(f"dataset withdraw study --file ./{MARKER}/ --yes"))
    expect([version["id"] for version in reply["affected"]] == ["study@1", "study@2"], str(reply))
    expect(holders(ada, "study@3") == before, "the successor has other holders")
    expect("bytes=0" in fetches(cluster, before[1], "study@3")[0], "a holder fetched the remaining files again")
    expect(stored(cluster, f"study/*/tree/{MARKER}", "south1"), "the absent node had no copy")

    def progress() -> str:
        return ada.ask("dataset show study@2")["dataset"]["versions"][0]["message"]

    eventually("the reports of the other nodes", lambda: "unfinished: south1 may" in progress())
    cluster.nodes["south1"].start()
    await_nodes(cluster)
    eventually("the end of the withdrawal", lambda: "unfinished" not in progress())
    expect(not stored(cluster, "study/**/slice*"), "the withdrawal has ended before the purge")
    eventually("the purge", lambda: not stored(cluster, ".trash/*"))
    expect(all(b"slice" not in path.read_bytes() for path in stored(cluster, "study/*/manifest")), "a name is left")
    (folder / MARKER).rename(folder / "again")
    ada.refused(f"dataset update study {folder}", "withdrawn from this dataset before")
    ada.run(f"dataset update study {folder} --allow-withdrawn")
    shutil.rmtree(folder / "again")
    expect_mounted(ada, "study@3", "south1", folder)
    (folder / "stray").write_bytes(smallest)
    ada.refused(f"dataset update study {folder}", "stray: a file was withdrawn")


def damage(cluster: Cluster) -> None:
    """A download or a job passes a damaged copy over, and its holder fetches the damaged file again."""
    ada, folder, south = User(cluster, "ada"), sample(cluster, "worn"), at(cluster, "south1")
    ada.run(f"dataset create worn {folder} --replicas 4 {south}")
    holders(ada, "worn", 4)
    stored(cluster, "worn/*/tree/large", "south1")[0].write_bytes(bytes(3 * MIB))
    expect_download(ada, f"worn {south}", folder)
    (line,) = eventually("the repair", lambda: fetches(cluster, "south1", "worn@1"))
    expect(f"bytes={3 * MIB} " in line, line)
    expect_mounted(ada, "worn", "south1", folder)
    ada.run("dataset remove worn")
    ada.run("trash empty --yes")

    ada.run(f"dataset create torn {folder} {south}")
    near = holders(ada, "torn")[0]
    stored(cluster, "torn/*/tree/large", near)[0].write_bytes(bytes(3 * MIB))
    expect_mounted(ada, "torn", "north2" if near == "north3" else "north3", folder)
    eventually("the check", lambda: "dataset.damaged" in (cluster.nodes[near].folder / "agent.log").read_text())


def small_disk(cluster: Cluster) -> None:
    """A store on a disk of its own takes output, and refuses what does not fit."""
    ada, folder, node = User(cluster, "ada"), sample(cluster, "wide", 9 * MIB), cluster.nodes["south1"]
    store = node.folder / "state/datasets"
    store.mkdir(mode=0o700, exist_ok=True)
    node.kill()
    node.start(within=["unshare", "-m", "sh", "-c", f'mount -t tmpfs -o size=8m disk {store}; exec "$@"', "sh"])
    try:
        await_nodes(cluster)
        ada.refused(f"dataset create wide {folder} --replicas 4 {at(cluster, 'south1')}", "too little")
        ada.run(f"dataset update wide {folder}")
        expect_failure(ada, "wide", "south1", "too little")
        eventually("the warning", lambda: "lack replicas" in cluster.attempt("status", user="ada").stdout)
        eventually("its code", lambda: "datasetStorage" in cluster.attempt("status", "-o", "json", user="ada").stdout)
        ada.run("dataset remove wide")
        ada.run("trash empty --yes")
        (folder / "large").write_text("small")
        ada.run(f"dataset create narrow {folder}")
        run(ada, "narrow", "south1", "cp -dR /data /out", output={"dataset": "across", "paths": ["/out/*"]})
        holders(ada, "across")
        expect_download(ada, "across", folder)
    finally:
        node.kill()
        node.start()
        await_nodes(cluster)


def repair(cluster: Cluster) -> None:
    """A lost or drained holder is replaced, also if it was the leader."""
    ada, folder, leader = User(cluster, "ada"), sample(cluster, "kept"), cluster.leader()
    ada.run(f"dataset create kept {folder} {at(cluster, leader.name)}")
    expect(leader.name in holders(ada, "kept"), "the asked agent is no holder")
    leader.kill()
    holders(ada, "kept", without=leader.name)
    expect_download(ada, "kept", folder)
    leader.start()
    await_nodes(cluster)

    ada.run(f"dataset create single {folder} --replicas 1 {at(cluster, 'north3')}")
    expect("only replica" in cluster.admin("node", "leave", "north3", status=1), "the only holder may leave")
    cluster.admin("node", "drain", "north3")
    (holder,) = holders(ada, "single", 1, without="north3")
    cluster.admin("node", "undrain", "north3")
    # Now only the cache of north3 has it.
    shutil.rmtree(stored(cluster, "single", holder)[0])
    eventually("the repair from a cache", lambda: expect_download(ada, "single", folder))


def eviction(cluster: Cluster) -> None:
    """Beyond its limit a node evicts cached versions, but never a replica."""
    ada, folder, node = User(cluster, "ada"), sample(cluster, "cached"), cluster.nodes["south1"]
    ada.run(f"dataset create cached {folder}")
    ada.run(f"dataset create held {folder} --replicas 1 {at(cluster, 'south1')}")
    expect_mounted(ada, "cached", "south1", folder)
    node.kill()
    for entry in stored(cluster, "*/*", "south1"):
        os.utime(entry, (0, 0))
    node.start("limits.datasetCache=1MiB")
    await_nodes(cluster)
    eventually("the eviction", lambda: not stored(cluster, "cached/*", "south1"), 150)
    expect_download(ada, "held", folder)
    expect_mounted(ada, "cached", "south1", folder)


def autoscaling(cluster: Cluster) -> None:
    """What a job writes on an autoscaled machine outlasts that machine."""
    ada, folder = User(cluster, "ada"), sample(cluster, "remote")
    add_machine_class(cluster, "--cpus", 1, "--boot", "3s", "--idle", "1s")
    await_nodes(cluster)
    # The machine's network is behind the first node, where a leader in the south would not reach it.
    cluster.nodes["south1"].kill()
    eventually("a leader in the north", lambda: cluster.leader().name != "south1")
    ada.run(f"dataset create remote {folder}")
    keys = {"constraints": {"labels": {"godwit-class": "extra"}}, "output": {"dataset": "far", "paths": ["/out/*"]}}
    job = ada.submit("far", "remote", "cp -dR /data /out", **keys)
    eventually("the job", lambda: ada.await_state(job, "completed"), 120)
    eventually("the end of the machine", lambda: not machines(cluster), 120)
    expect_download(ada, "far", folder)


def file_names(cluster: Cluster) -> None:
    """After all of that, no log has the name of a file."""
    texts = [cluster.admin("audit", "export"), cluster.admin("job", "list", "--all", "-o", "json")]
    texts += [(node.folder / "agent.log").read_text() for node in cluster.nodes.values()]
    expect(MARKER not in "".join(texts), "a file's name is shown")


CHECKS = (prepare, versions, file_times, mistakes, resumption, restricted, output, migration, shared_folder, bucket)
CHECKS += (withdrawal, repair, small_disk, damage, eviction, autoscaling, file_names)
