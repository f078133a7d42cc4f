"""Volumes: the nodes of north share the storage `shared`, and south1 has `local`."""

import json
import re
import shutil
import subprocess
import tarfile
import time
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, Cluster
from expectations import eventually, expect, note
from isolation.tenants import FIRST_ID, HERE, THERE, Job, enrol, image, oci_image

COUNT = "exec 3>>/v/count; i=0; while :; do i=$((i+1)); echo $i >&3; sleep 0.1; done"
FILL = "while :; do head -c 1000000 /dev/zero >>/v/fill; sleep 0.02; done"


def prepare(cluster: Cluster) -> None:
    """Adds a shell to the tenants' image, and names the storage."""
    if (cluster.folder / "shared").exists():
        return
    programs = [f"/bin/{name}" for name in ("sh", "sleep", "cat", "head", "rm")]
    libraries = set(re.findall(r"\s(/\S+) \(", subprocess.check_output(["ldd", *programs], text=True)))
    with tarfile.open(image(cluster), "a", dereference=True) as archive:
        for path in [*programs, *libraries]:
            archive.add(path)
    storage = {"shared": ["--site", "north", "--home", "64MiB"]}
    if "south1" in cluster.nodes:
        storage["local"] = ["--node", "south1"]
    for name, options in storage.items():
        (cluster.folder / name).mkdir()
        cluster.admin("volume", "storage", "set", name, cluster.folder / name, "--user-limit", "2GiB", *options)
    enrol(cluster, "bo")


class Volume:
    """A new volume of ada's, which jobs see at /v."""

    def __init__(self, cluster: Cluster, name: str, quota: str = "64MiB", storage: str = "shared") -> None:
        prepare(cluster)
        self.cluster, self.name = cluster, name
        self.mount = {"name": name, "to": "/v"}
        self.command("create", "--quota", quota, "--storage", storage)
        # Only administrators learn where the files are.
        self.folder = Path(cluster.ask("volume", "show", name, "--user", "ada", user=ADMINISTRATOR)["volume"]["folder"])

    def command(self, verb: str, *words: str, status: int = 0) -> str:
        return self.cluster.godwit("volume", verb, self.name, *words, user="ada", status=status)

    def show(self) -> dict[str, Any]:
        return self.cluster.ask("volume", "show", self.name, user="ada")["volume"]

    def await_state(self, state: str) -> None:
        eventually(f"the state {state} of {self.name}", lambda: self.show()["state"] == state)

    def start(self, script: str, user: str = "ada", **keys: Any) -> Job:
        name = f"{self.name}-{len(self.cluster.jobs)}"
        return Job(self.cluster, user, name, "/bin/sh", "-ec", script, **{"volumes": [self.mount]} | keys)

    def run(self, script: str, user: str = "ada", **keys: Any) -> str:
        job = self.start(script, user, **keys)
        job.await_state("completed")
        return job.command("logs").strip()

    def lines(self, file: str) -> list[str]:
        return (self.folder / file).read_text().split() if (self.folder / file).exists() else []

    def expect_counting(self) -> None:
        """COUNT goes on, and has neither begun anew nor lost a line."""
        before = len(self.lines("count"))
        eventually("further lines", lambda: len(self.lines("count")) > before + 2)
        numbers = [int(line) for line in self.lines("count")]
        expect(numbers == list(range(1, len(numbers) + 1)), f"the file has {numbers}")


def expect_refused(cluster: Cluster, words: str, *command: str, user: str = "ada") -> None:
    done = cluster.attempt(*command, user=user)
    said = " ".join((done.stdout + done.stderr).split())
    expect(done.returncode != 0 and words in said, f"`godwit {' '.join(command)}` said: {said}")


def expect_full(job: Job) -> None:
    eventually("its freeze", lambda: job.summary().get("halt") == "paused")
    said = " ".join(job.command("explain").split())
    expect("volume resize" in said, f"no remedy is given: {said}")


def expect_still(volume: Volume) -> int:
    """Waits until FILL writes no more, and returns the size of its file."""

    def size() -> int:
        before = (volume.folder / "fill").stat().st_size
        time.sleep(1)
        return before if before == (volume.folder / "fill").stat().st_size else 0

    return eventually("the end of the writes", size)


def owners(cluster: Cluster) -> None:
    """Files outlive their job and are seen on other nodes, but by no other user."""
    volume = Volume(cluster, "notes")
    volume.run("echo secret >/v/a", constraints=HERE)
    expect((volume.folder / "a").stat().st_uid == FIRST_ID, "the job has lost its user namespace")
    reading = [volume.mount | {"readOnly": True}]
    said = volume.run("cat /v/a; rm /v/a 2>&1 || true", volumes=reading, constraints=THERE)
    expect(said.startswith("secret") and "Read-only" in said, said)
    mounting = ["run", "-v", "notes:/v", image(cluster), "/bin/sh"]
    expect_refused(cluster, "has no volume 'notes'", *mounting, user="bo")
    running = ["run", "-v", "home:/v", "-u", "1000", oci_image(image(cluster)), "/tenant"]
    cluster.godwit(*running, "write", "/v/a", "kept")
    expect(cluster.godwit(*running, "read", "/v/a").strip() == "kept", "`godwit run` has lost the file")
    for words in (["list", "--all-users"], ["show", "notes", "--user", "ada"], ["remove", "notes", "-y", "--user", "ada"]):
        expect_refused(cluster, "admin", "volume", *words, user="bo")
    expect("notes" not in cluster.godwit("volume", "list", user="bo"), "bo sees ada's volume")
    expect((cluster.folder / "shared/godwit-volumes").stat().st_mode & 0o77 == 0, "the node's users can enter it")
    home = [{"name": "home", "to": "/v"}]
    for user in ("ada", "bo"):
        expect(volume.run(f"echo {user} >>/v/a; cat /v/a", user, volumes=home) == user, "the homes are not apart")
    expect_refused(cluster, "may have 2", "volume", "resize", "notes", "--quota", "2GiB")
    changes = cluster.godwit("audit", "search", "--kind", "volumeChanged", user="ada")
    expect("ada/notes" in changes, "the audit log lacks it")


def unix_user(cluster: Cluster) -> None:
    """A job that runs as a Unix user writes a volume, but cannot mount its folder by the path."""
    volume = Volume(cluster, "mapped")
    cluster.admin("access", "unix-users", "set", "ada", "1000:1000")
    for path in ("/usr/share", cluster.folder / "shared"):
        cluster.admin("access", "paths", "add", path)
    job = volume.start(COUNT, mounts=[{"source": "/usr/share", "target": "/share", "readOnly": True}])
    expect(job.node_user() == 1000, "it runs as another user")
    volume.expect_counting()
    direct = volume.start("true", mounts=[{"source": str(volume.folder), "target": "/d", "readOnly": True}])
    expect("may not read" in direct.await_state("failed")["message"], "it failed for another reason")


def placement(cluster: Cluster) -> None:
    """Jobs run only where their storage is, and a missing folder is not replaced by an empty one."""
    volume = Volume(cluster, "scratch", storage="local")
    job = volume.start(COUNT)
    expect(job.await_state("running")["node"] == "south1", "it runs elsewhere")
    expect_refused(cluster, "storage of volume 'scratch'", "job", "migrate", job.id, "--to", "north3")
    expect_refused(cluster, "No node has all", "run", "-v", "scratch:/a", "-v", "home:/b", image(cluster), "/bin/sh")
    cluster.admin("node", "cordon", "south1")
    waiting = volume.start("true")
    eventually("its reason", lambda: "storage of volume 'scratch'" in waiting.summary()["message"])
    cluster.admin("node", "undrain", "south1")
    expect(waiting.await_state("completed")["node"] == "south1", "it ran elsewhere")
    job.command("cancel", "--grace", "1ms")
    shutil.rmtree(volume.folder)
    expect("is missing on this node" in volume.start("true").await_state("failed")["message"], "another failure")


def migration(cluster: Cluster) -> None:
    """A job keeps an open file through a restore and a migration, and the new node enforces the quota."""
    for name, portable in {"plain": False, "portable": True}.items():
        volume = Volume(cluster, name, "8MiB")
        job = volume.start(COUNT, checkpoint={"portable": portable})
        job.await_state("running")
        volume.expect_counting()
        job.command("checkpoint", "--stop")
        job.command("restore")
        volume.expect_counting()
        target = "north2" if job.await_state("running")["node"] == "north3" else "north3"
        job.command("migrate", "--to", target)
        expect(job.await_state("running")["node"] == target, "it has not moved")
        volume.expect_counting()
        (volume.folder / "fill").write_bytes(bytes(9 << 20))
        expect_full(job)
        job.command("cancel", "--grace", "1ms")


def changed_files(cluster: Cluster) -> None:
    """A job is restored although its file has grown; after other changes an error or its failure names the file."""
    for name, portable in {"grown": False, "grown-portable": True}.items():
        volume = Volume(cluster, name)
        job = volume.start(COUNT, checkpoint={"portable": portable})
        job.await_state("running")
        volume.expect_counting()
        job.command("checkpoint")
        volume.expect_counting()
        job.command("restore")
        size = len(volume.lines("count"))
        eventually("further lines", lambda volume=volume, size=size: len(volume.lines("count")) > size)
        expect(volume.lines("count").count("1") == 1, "it has begun anew")
        job.command("checkpoint", "--stop")
        (volume.folder / "count").unlink()
        expect_refused(cluster, "v/count", "job", "restore", job.id)
    job = volume.start("exec 4<>/v/database; sleep 600")
    job.await_state("running")
    eventually("its file", (volume.folder / "database").exists)
    job.command("checkpoint", "--stop")
    (volume.folder / "database").write_text("new")
    cluster.attempt("job", "restore", job.id, user="ada")
    expect("/v/database" in job.await_state("failed")["message"], "the failure does not name the file")
    job.command("accept")
    job.await_state("running")
    expect(volume.lines("database") == ["new"], "somebody else's change was undone")
    job.command("restore", "--from-beginning")
    job.await_state("running")


def labelled_storage(cluster: Cluster) -> None:
    """A drain moves a job only once another node has its storage; removing that keeps the files."""
    (folder := cluster.folder / "rack").mkdir()
    options = ["--site", "north", "--label", "rack=a", "--user-limit", "1GiB"]
    cluster.admin("volume", "storage", "set", "rack", folder, *options)
    cluster.admin("node", "label", "north2", "rack=a")
    volume = Volume(cluster, "racked", "1MiB", "rack")
    job = volume.start(COUNT)
    expect(job.await_state("running")["node"] == "north2", "it runs elsewhere")
    volume.command("resize", "--quota", "8MiB")
    cluster.admin("node", "drain", "north2")
    try:
        status = ("status", "-o", "json")
        eventually("a blocked drain", lambda: "drainBlocked" in cluster.attempt(*status, user="ada").stdout)
        (volume.folder / "large").write_bytes(bytes(4 << 20))
        cluster.admin("node", "label", "north3", "rack=a")
        eventually("the migration", lambda: job.await_state("running")["node"] == "north3")
        volume.expect_counting()
    finally:
        cluster.admin("node", "undrain", "north2")
    job.command("cancel", "--grace", "1ms")
    job.await_state("cancelled")
    expect_refused(cluster, "has volumes", "volume", "storage", "remove", "rack", user=ADMINISTRATOR)
    cluster.admin("volume", "storage", "remove", "rack", "--force")
    expect("racked" not in cluster.admin("volume", "list", "--all-users"), "its volume is still listed")
    expect(volume.lines("count"), "the files are gone")
    note(cluster.godwit("volume", "storage", "list"))


def quota(cluster: Cluster) -> None:
    """Writers are frozen beyond the quota, by bytes or by files, until it is raised or another job makes room."""
    volume = Volume(cluster, "small", "32MiB")
    reader = volume.start("sleep 600", volumes=[volume.mount | {"readOnly": True}], constraints=HERE)
    counter = volume.start(COUNT, constraints=HERE)
    for job in (reader, counter):
        job.await_state("running")
    filler = volume.start(FILL, constraints=HERE, timeLimit="10min")
    for job in (filler, counter):
        expect_full(job)
    size = expect_still(volume)
    volume.await_state("full")
    eventually("the status", lambda: "volume resize" in " ".join(cluster.attempt("status", user="ada").stdout.split()))
    expect("halt" not in reader.summary(), "a reader is frozen")
    spent = filler.summary().get("runSeconds")
    expect_still(volume)
    expect(filler.summary().get("runSeconds") == spent, "its time limit runs on")
    volume.command("resize", "--quota", f"{(size >> 20) + 16}MiB")
    eventually("further writes", lambda: (volume.folder / "fill").stat().st_size > size + (8 << 20))
    expect_full(filler)
    filler.command("cancel", "--grace", "1ms")
    filler.await_state("cancelled")
    volume.await_state("full")
    volume.run("echo >/v/history; sleep 1; rm /v/fill", constraints=THERE)
    volume.await_state("ready")
    volume.expect_counting()
    volume.command("resize", "--quota", "2MiB")
    expect_full(volume.start("i=0; while [ $i -lt 600 ]; do : >/v/$i; i=$((i+1)); done; sleep 600"))


def kinds_of_work(cluster: Cluster) -> None:
    """Tasks, members, runs of a schedule, calls and a sleeping service all have the volume."""
    volume = Volume(cluster, "work")
    for reuse in (False, True):
        array = {"indices": "1-20", "reuse": reuse}
        volume.start(f"echo $GODWIT_TASK_INDEX >>/v/{reuse}", array=array).await_state("completed")
        expect(len(set(volume.lines(str(reuse)))) == 20, "tasks are missing")
    volume.start("echo $GODWIT_MEMBER >>/v/members", nodes=2).await_state("completed")
    expect(sorted(volume.lines("members")) == ["0", "1"], "members are missing")
    volume.start("echo run >/v/runs", schedule="@yearly").command("trigger")
    eventually("the run", lambda: volume.lines("runs"))
    expect_refused(cluster, "in use", "volume", "remove", "work", "--yes")
    common = {"image": {"rootfsArchive": image(cluster)}, "volumes": [volume.mount]}
    function = {"function": "note", "input": "none", "command": ["/bin/sh", "-c", "echo call >/v/calls"]}
    cluster.godwit("function", "apply", "-", text=json.dumps(common | function), user="ada")
    cluster.godwit("function", "call", "note", user="ada")
    eventually("the call", lambda: volume.lines("calls"))
    cluster.admin("access", "hosts", "add", "keeper.example.org")
    command = ["/bin/sh", "-c", f"({COUNT}) & exec /web serve"]
    sleepy = {"instances": {"min": 0, "max": 1}, "sleep": {"after": "2s"}}
    common["volumes"] = [volume.mount | {"shared": True}]
    service = cluster.service("keeper", command=command, **sleepy, **common)
    cluster.godwit("service", "apply", "-", "--wait", text=json.dumps(service.document), user="ada")

    def is_asleep() -> bool:
        instances = cluster.ask("service", "show", "keeper", user="ada")["service"].get("instances", [])
        return any(instance["state"] == "asleep" for instance in instances)

    eventually("its sleep", is_asleep)
    before = volume.lines("count")
    eventually("its answer", service.endpoint.get)
    eventually("further lines", lambda: volume.lines("count") != before)


def restricted(cluster: Cluster) -> None:
    """Restricted data in a volume confines the jobs that mount it, also running ones, and their output."""
    volume = Volume(cluster, "derived")
    (source := cluster.folder / "scans").mkdir()
    (source / "scan").write_text("patient\n")
    cluster.godwit("dataset", "create", "scans", source, "--site", "north", user="ada")
    output = {"dataset": "copy", "paths": ["/out"]}
    earlier = volume.start("until [ -s /v/scan ]; do sleep 0.1; done; cat /v/scan >/out", output=output)
    earlier.await_state("running")
    volume.run("cat /in/scan >/v/scan", datasets=[{"name": "scans", "to": "/in"}])
    expect(volume.show().get("sites") == ["north"], "the volume is not restricted")
    earlier.await_state("completed")
    (version,) = cluster.ask("dataset", "show", "copy", user="ada")["dataset"]["versions"]
    expect(version.get("sites") == ["north"], f"its output may leave: {version}")
    later = volume.start("cat /v/scan")
    later.await_state("completed")
    expect(later.command("logs") == "patient\n", "it cannot be read at its site")
    expect_refused(cluster, "north", "job", "logs", later.id, "--agent", cluster.nodes["south1"].address)
    expect_refused(cluster, "admin", "volume", "release", "derived")
    released = cluster.ask("volume", "release", "derived", "--user", "ada", user=ADMINISTRATOR)
    expect(not released["volume"]["sites"], "it is not released")


def restart_and_removal(cluster: Cluster) -> None:
    """A restarted leader enforces the quota of its job; a removal deletes the files, and follows no link."""
    volume = Volume(cluster, "brief", "8MiB", "local" if cluster.leader().name == "south1" else "shared")
    node = cluster.leader()
    job = volume.start(f"until [ -L /v/go ]; do sleep 0.1; done; {FILL}", constraints={"node": node.name})
    job.await_state("running")
    node.kill()
    node.start()
    eventually("its answer", lambda: cluster.godwit("volume", "list", "--agent", node.address))
    (volume.folder / "go").symlink_to(cluster.root)
    expect_full(job)
    size = expect_still(volume)
    node.kill()
    node.start()
    eventually("its answer", lambda: cluster.godwit("volume", "list", "--agent", node.address))
    expect(expect_still(volume) == size, "the restart has thawed it")
    job.command("cancel", "--grace", "1s")
    job.await_state("cancelled")
    volume.command("remove")
    expect(volume.folder.exists(), "the files are not in the trash")
    cluster.godwit("trash", "empty", "--kind", "volume", "--yes", user="ada")
    eventually("the removal", lambda: "brief" not in cluster.godwit("volume", "list", user="ada"))
    expect(not volume.folder.exists() and (cluster.root / "web").exists(), "the wrong files were deleted")
    expect(Volume(cluster, "brief").run("echo /v/*") == "/v/*", "the new volume is not empty")


CHECKS = [owners, unix_user, placement, migration, changed_files, labelled_storage]
CHECKS += [quota, kinds_of_work, restricted, restart_and_removal]
