"""Faults of north2, whose agent runs in a mount namespace of its own; north1 leads and stays well."""

import contextlib
import ctypes
import functools
import json
import os
import signal
import subprocess
import tarfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, USER, Cluster, is_running, restorable_unix_user, user_folder
from expectations import eventually, expect, expect_equal

NETWORK = False
WELL, FAULTY = "north1", "north2"
THERE = {"node": FAULTY}


@functools.cache
def namespace_holder() -> subprocess.Popen[bytes]:
    """It ends with this program, which has its input."""
    command = ["unshare", "--mount", "--propagation", "slave", "sh", "-c", "echo; exec cat"]
    holder = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    expect(holder.stdout and holder.stdout.readline(), "no mount namespace was made")
    return holder


def in_namespace(*words: object) -> list[str]:
    return ["nsenter", f"--mount=/proc/{namespace_holder().pid}/ns/mnt", *map(str, words)]


def start_faulty(cluster: Cluster) -> None:
    cluster.nodes[FAULTY].start(within=in_namespace("env", "SWIFT_BACKTRACE=enable=no"))


def restart_faulty(cluster: Cluster) -> None:
    cluster.nodes[FAULTY].kill()
    start_faulty(cluster)
    eventually("its answer", lambda: cluster.godwit("job", "list", "--agent", cluster.nodes[FAULTY].address))


@functools.cache
def prepare(cluster: Cluster) -> None:
    with tarfile.open(cluster.folder / "busybox.tar", "w") as archive:
        archive.add("/bin/busybox", "bin/sh")
    cluster.allow_paths(unix_user=restorable_unix_user())
    restart_faulty(cluster)


@contextlib.contextmanager
def hanging(folder: Path) -> Iterator[None]:
    """FUSE without a server blocks as NFS without one does."""
    device = os.open("/dev/fuse", os.O_RDWR)
    options = f"fd={device},rootmode=40000,user_id=0,group_id=0,allow_other"
    mount = in_namespace("mount", "-i", "-t", "fuse", "-o", options, "hung", folder)
    subprocess.run(mount, pass_fds=[device], check=True)
    try:
        yield
    finally:
        os.close(device)
        subprocess.run(in_namespace("umount", "--lazy", folder), check=True)


@contextlib.contextmanager
def emptied(folder: Path) -> Iterator[None]:
    """The folder looks like a mount point without its mount."""
    subprocess.run(in_namespace("mount", "-t", "tmpfs", "empty", folder), check=True)
    try:
        yield
    finally:
        subprocess.run(in_namespace("umount", "--lazy", folder), check=True)


class Job:
    def __init__(self, cluster: Cluster, name: str, script: str, user: str = USER, **keys: Any) -> None:
        self.cluster, self.name, self.user = cluster, name, user
        image = {"rootfsArchive": str(cluster.folder / "busybox.tar")}
        self.document = {"name": name, "image": image, "command": ["/bin/sh", "-ec", script]} | keys
        cluster.jobs.append(name)
        cluster.godwit("job", "submit", "-", text=json.dumps(self.document), user=user)

    def command(self, verb: str, *words: object, status: int = 0) -> str:
        return " ".join(self.cluster.godwit("job", verb, self.name, *words, user=self.user, status=status).split())

    def summary(self) -> dict[str, Any]:
        return self.cluster.ask("job", "show", self.name, user=self.user)["job"]

    def await_state(self, state: str, saying: str = "") -> dict[str, Any]:
        def reached() -> dict[str, Any]:
            summary = self.summary()
            expect(summary["state"] == state and saying in summary["message"], str(summary))
            return summary

        return eventually(f"the state {state} of {self.name}", reached, seconds=60)


def mounts(folder: Path) -> list[dict[str, str]]:
    return [{"source": str(folder), "target": "/data"}]


def await_problem(cluster: Cluster, text: str, *, present: bool = True) -> None:
    def agrees() -> bool:
        return (text in json.dumps(cluster.ask("status", user=ADMINISTRATOR))) == present

    eventually(f"a status {'with' if present else 'without'} '{text}'", agrees)


def hung_mount(cluster: Cluster) -> None:
    """Only the jobs that need a hung mount wait; they say why, can be cancelled, and run when it is back."""
    prepare(cluster)
    share = user_folder(cluster.folder / "share")
    data = user_folder(share / "data")
    running = Job(cluster, "running", "sleep 600", mounts=mounts(data), constraints=THERE)
    running.await_state("running")
    saved = Job(cluster, "saved", "while :; do sleep 1; done", mounts=mounts(data), constraints=THERE)
    saved.await_state("running")
    saved.command("checkpoint", "--stop")
    with hanging(share):
        bound = Job(cluster, "bound", "true", mounts=mounts(data), constraints=THERE)
        Job(cluster, "other", "true", user="ada", constraints=THERE).await_state("completed")
        bound.await_state("queued", saying=str(data))
        await_problem(cluster, f"{share} is not mounted or does not answer on node {FAULTY}")
        expect_equal(
            "the node", Job(cluster, "free", "true", mounts=mounts(data)).await_state("completed")["node"], WELL
        )
        refusal = cluster.attempt("job", "checkpoint", "running").stderr
        expect("does not answer" in " ".join(refusal.split()), refusal)
        restart_faulty(cluster)
        refusal = cluster.attempt("job", "restore", "saved").stderr
        expect("cannot reach" in " ".join(refusal.split()), refusal)
        for job in (Job(cluster, "unwanted", "true", mounts=mounts(data), constraints=THERE), running):
            job.command("cancel")
            job.await_state("cancelled")
    bound.await_state("completed")
    saved.await_state("running")
    await_problem(cluster, "mountUnavailable", present=False)


def hung_copy(cluster: Cluster) -> None:
    """A job is cancelled although the copy of its output hangs, and the node keeps that output."""
    prepare(cluster)
    results = user_folder(cluster.folder / "results")
    # The check before the copy does not look below the destination.
    with hanging(user_folder(results / "out")):
        output = {"to": str(results), "paths": ["/tmp/out"]}
        script = "mkdir -p /tmp/out; echo 42 >/tmp/out/answer; echo done"
        job = Job(cluster, "copying", script, output=output, constraints=THERE)
        eventually("its last line", lambda: "done" in job.command("logs"))
        time.sleep(5)
        job.command("cancel")
        key = job.await_state("cancelled")["id"] + "-1"
        expect("did not answer in time" in job.command("explain"), job.command("explain"))
    cluster.godwit("output", "retry", key)
    expect_equal("the result", (results / "out/answer").read_text(), "42\n")


def missing_storage(cluster: Cluster) -> None:
    """A node without the storage of a volume fails no task, and takes such jobs again when it is mounted."""
    prepare(cluster)
    storage = cluster.folder / "storage"
    storage.mkdir()
    cluster.admin("volume", "storage", "set", "shared", storage, "--site", "north", "--home", "64MiB")
    home = [{"name": "home", "to": "/v"}]
    Job(cluster, "first", "true", volumes=home).await_state("completed")
    with emptied(storage):
        bound = Job(cluster, "new-home", "echo >/v/ada", user="ada", volumes=home, constraints=THERE)
        parts = Job(cluster, "parts", "echo >>/v/parts", array=12, volumes=home, checkpoint={"recovery": "fail"})
        parts.await_state("completed")
        expect_equal("the runs", [len(file.read_text()) for file in storage.rglob("parts")], [12])
        bound.await_state("queued", saying="volume 'home'")
        await_problem(cluster, "Storage 'shared' is not mounted")
    bound.await_state("completed")
    expect(any(file.is_file() for file in storage.rglob("ada")), "a home was made on the empty mount point")
    await_problem(cluster, "mountUnavailable", present=False)


def missing_folder(cluster: Cluster) -> None:
    """Tasks avoid the node that lacks their folder, and a job whose folder no node has still fails."""
    prepare(cluster)
    project = user_folder(cluster.folder / "project")
    data = user_folder(project / "data", restorable_unix_user())
    tasks = Job(cluster, "tasks", "echo >>/data/runs", array=8, mounts=mounts(data), hold=True)
    with emptied(project):
        tasks.command("release")
        tasks.await_state("completed")
    expect_equal("the runs", len((data / "runs").read_text()), 8)
    nowhere = Job(cluster, "nowhere", "true", mounts=mounts(data), hold=True)
    data.rename(project / "gone")
    nowhere.command("release")
    nowhere.await_state("failed", saying="does not exist")


def other_folder(cluster: Cluster) -> None:
    """A job does not migrate to a node that has another folder at the path of its mount."""
    prepare(cluster)
    data = user_folder(cluster.folder / "results")
    (data / "first-half").touch()
    cluster.admin("node", "cordon", FAULTY)
    job = Job(cluster, "mover", "while :; do sleep 1; done", mounts=mounts(data))
    job.await_state("running")
    cluster.admin("node", "undrain", FAULTY)
    with emptied(data):
        done = cluster.attempt("job", "migrate", "mover", "--to", FAULTY)
    expect("is not the folder that the job has written" in " ".join(done.stderr.split()), done.stdout + done.stderr)
    expect_equal("its node", job.await_state("running")["node"], WELL)
    job.command("migrate", "--to", FAULTY)


def signal_blocked_thread(process: int) -> None:
    """Sends SIGILL to the first thread that waits for the mount; the signal arrives when that is released."""

    def blocked() -> list[int]:
        found = []
        for thread in Path(f"/proc/{process}/task").iterdir():
            with contextlib.suppress(OSError):
                if "fuse" in (thread / "wchan").read_text():
                    found.append(int(thread.name))
        return found

    thread = min(eventually("a thread that waits for the mount", blocked, pause=0.05))
    expect_equal("the result of tgkill", ctypes.CDLL(None).tgkill(process, thread, signal.SIGILL), 0)


def crashing_job(cluster: Cluster) -> None:
    """A job on which its agent crashes twice is held and named; kills hold nothing, and other jobs run on."""
    prepare(cluster)
    node = cluster.nodes[FAULTY]
    neighbour = Job(cluster, "neighbour", "sleep 600", user="ada", constraints=THERE, checkpoint={"recovery": "fail"})
    neighbour.await_state("running")
    for _ in range(2):
        restart_faulty(cluster)
    folder = user_folder(cluster.folder / "trap")
    job = Job(cluster, "crasher", "true", mounts=mounts(folder), hold=True)
    cluster.admin("node", "cordon", WELL)
    try:
        for begin in (lambda: job.command("release"), lambda: start_faulty(cluster)):
            with hanging(folder):
                begin()
                signal_blocked_thread(node.process)
            eventually("the crash", lambda: not is_running(node.process))
    finally:
        cluster.admin("node", "undrain", WELL)
    start_faulty(cluster)
    job.await_state("queued", saying=f"the agent of node {FAULTY} crashed")
    await_problem(cluster, f"Job 'crasher' of {USER} is held")
    expect(cluster.attempt("job", "release", "crasher").returncode, "its owner has released it")
    expect_equal("the neighbour", neighbour.summary()["state"], "running")
    cluster.admin("job", "release", job.summary()["id"])
    job.await_state("completed")


def memory_hog(cluster: Cluster) -> None:
    """A job without a memory limit fails once, and a job within its limit runs on."""
    prepare(cluster)
    parent = (cluster.nodes[FAULTY].folder / "agent.yaml").read_text().partition("\n  parent: ")[2].split()[0]
    files = [Path(f"/sys/fs/cgroup/memory{parent}/memory.limit_in_bytes"), Path(f"/sys/fs/cgroup{parent}/memory.max")]
    next(file for file in files if file.exists()).write_text(str(600 << 20))
    restart_faulty(cluster)
    fill = "dd if=/dev/zero bs=1M of=/dev/shm/x count="
    keys = {"resources": {"memory": "128MiB"}, "checkpoint": {"recovery": "fail"}, "constraints": THERE}
    modest = Job(cluster, "modest", f"{fill}100; echo filled; sleep 600", user="ada", **keys)
    eventually("its memory", lambda: "filled" in modest.command("logs"))
    hog = Job(cluster, "hog", f"{fill}700", constraints=THERE, objective={"cpuTime": "10s", "deadline": "10m"})
    expect_equal("its starts", hog.await_state("failed", saying="resources.memory")["incarnation"], 1)
    expect_equal("the other job", modest.summary()["state"], "running")


def default_limits(cluster: Cluster) -> None:
    """The most processes that a job file allows can start; administrators cap them, and set a default memory limit."""
    prepare(cluster)
    many = Job(cluster, "many", "true", resources={"processes": 4194304})
    many.await_state("completed")
    leader = cluster.leader()
    leader.kill()
    leader.start("limits.processes=5000", "limits.defaultMemory=32MiB")
    eventually("its answer", lambda: cluster.godwit("job", "list", "--agent", leader.address))
    refusal = cluster.attempt("job", "submit", "-", text=json.dumps(many.document)).stderr
    expect("limits.processes" in refusal, refusal)
    Job(cluster, "large", "dd if=/dev/zero of=/dev/null bs=100M count=1").await_state("failed", saying="of 32 MiB")


CHECKS = [hung_mount, hung_copy, missing_storage, missing_folder, other_folder, crashing_job, memory_hog, default_limits]
