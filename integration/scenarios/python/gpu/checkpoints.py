"""Checkpoints of jobs with a stand-in GPU. CRIU is the real one."""

import json
import os
import signal
import subprocess
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, Cluster, is_running, restorable_unix_user
from expectations import eventually, expect, note
from gpu.cuda_job import NODES, CUDAJob, await_held, cuda_processes, fault, image, other, root, take_calls
from gpu.gpu_job import GPUJob, share
from gpu.stand_in import Driver

SUSPEND = ["lock", "lock", "checkpoint", "checkpoint"]
RESUME = ["restore", "restore", "unlock", "unlock"]
# A second file for each device, with a number of its own, as /dev/dri has for real ones. Nothing opens them.
SECOND_FILES = ("/dev/fuse", "/dev/net/tun")


def expect_calls(driver: Driver, wanted: list[str]) -> None:
    calls = take_calls(driver)
    expect(calls == wanted, f"the calls on {driver.node} were {calls}, not {wanted}")


def occupy(driver: Driver, mebibytes: int) -> None:
    """A process that is no job's takes memory on each device."""
    for device in range(2):
        driver.use(device, os.getpid(), mebibytes)


def opt_in(cluster: Cluster) -> None:
    """Without the key, a checkpoint is refused with the remedy and the driver gets no call; `run` has a flag."""
    job = CUDAJob(cluster, "plain", gpus=1)
    job.refused("checkpoint", because="resources.gpus.checkpoint")
    job.await_work()
    expect_calls(job.driver(), [])

    options = ["--detach", "--name", "flagged", "--cpus", "0.2", "--gpu-memory", "1g", "--gpu-checkpoint"]
    cluster.allow_paths(unix_user=restorable_unix_user())
    cluster.godwit("run", *options, root(cluster), "/cuda_job")
    job.select("flagged")
    driver = job.driver()
    eventually("its first kernels", job.progress)
    job.command("checkpoint")
    eventually("the resumption", lambda: (driver.folder / "calls").read_text().count("unlock") == 2)
    expect_calls(driver, SUSPEND + RESUME)


def order(cluster: Cluster) -> None:
    """In a migration, all processes are locked before one is checkpointed."""
    job = CUDAJob(cluster, "order", gpus=share(8) | {"checkpoint": True})
    source = job.driver()
    job.command("migrate", "--to", other(source).node)
    expect(job.await_work() in other(source).uuids, "it has not moved")
    expect_calls(source, SUSPEND)
    expect_calls(other(source), RESUME)


def drained(cluster: Cluster) -> None:
    """A drain migrates a job with two GPUs, which can be suspended and restored on its new node."""
    job = CUDAJob(cluster, "pair", gpus={"count": 2, "checkpoint": True})
    source = job.driver()
    cluster.admin("node", "drain", source.node)
    try:
        job.await_state("running", 2)
        job.await_settled()
        job.command("checkpoint", "--stop")
        job.command("restore")
        expect(job.await_work() in other(source).uuids and job.devices() == [0, 1], "it lacks a GPU of the new node")
    finally:
        cluster.admin("node", "undrain", source.node)


def array_task(cluster: Cluster) -> None:
    """One task of an array migrates while another one shares its device."""
    task = CUDAJob(cluster, "tasks", gpus=share(8) | {"checkpoint": True}, array={"indices": "1-2"})
    source = task.driver()
    eventually("the other task", lambda: cluster.ask("job", "show", "tasks[2]")["job"].get("node") == source.node)
    task.command("migrate", "--to", other(source).node)
    expect(task.await_work() in other(source).uuids, "it has not moved")
    expect_calls(source, SUSPEND)


def new_leader(cluster: Cluster) -> None:
    """The leader is killed while the driver checkpoints a migrating job on another node."""
    eventually("three voters", lambda: len(cluster.ask("status")["voters"]) == 3, seconds=120)
    leader = cluster.leader()
    job = CUDAJob(cluster, "led")
    if job.driver().node == leader.name:
        job.command("migrate")
        job.await_settled()
    source = job.driver()
    with fault(source, "checkpoint.hold"):
        job.command("migrate", "--to", other(source).node, "--detach")
        await_held(source, "checkpoint")
        leader.kill()
    eventually("another leader", lambda: cluster.leader() is not leader)
    leader.start()
    job.await_settled()
    expect(job.await_work() in job.driver().uuids, "it computes on a GPU of another node")
    note(f"it ran on {source.node}, and runs on {job.driver().node}")


def change_devices(cluster: Cluster, name: str, **keys: Any) -> None:
    driver = Driver(cluster.folder, NODES[0])
    file = driver.folder / "cdi/nvidia.json"
    specification = json.loads(file.read_text())
    for device, path in zip(specification["devices"], SECOND_FILES, strict=True):
        device["containerEdits"]["deviceNodes"].append({"path": path})
    file.write_text(json.dumps(specification))
    here = {"constraints": {"node": driver.node}}
    try:
        job = CUDAJob(cluster, name, **here, **keys)
        blocker = GPUJob(cluster, f"{name}-first", 1, **here)
        blocker.await_state("running")
        for turn in range(2):
            old = driver.uuids.index(job.await_work())
            job.command("checkpoint", "--stop")
            # Only the suspended job's device is free.
            blocker, earlier = GPUJob(cluster, f"{name}-{turn}", 1, **here), blocker
            blocker.await_state("running")
            earlier.command("cancel", "--grace", "1ms")
            earlier.await_state("cancelled")
            job.command("restore")
            expect(job.await_work() == driver.uuids[1 - old], "it is not on the other device")
            files = [file for file in Path(f"/proc/{job.process()}/root/dev").rglob("*") if not file.is_symlink()]
            numbers = {file.stat().st_rdev for file in files}
            has = [os.stat(path).st_rdev in numbers for path in SECOND_FILES]
            expect(has[1 - old] and not has[old], f"after leaving device {old} it has the files {has}")
    finally:
        driver.set_devices("40,40")


def other_device(cluster: Cluster) -> None:
    """A suspended job frees its device for another job, and resumes on another device without the first one's files."""
    change_devices(cluster, "moved")


def not_isolated(cluster: Cluster) -> None:
    """The same for an administrator's job, which has no user namespace."""
    change_devices(cluster, "not-isolated", user=ADMINISTRATOR)


def portable(cluster: Cluster) -> None:
    """The same with CRIU inside the container."""
    node = cluster.nodes[NODES[0]]
    node.kill()
    node.start("limits.portableJobs=true")
    change_devices(cluster, "portable", checkpoint={"portable": True})


def preempted(cluster: Cluster) -> None:
    """A job with a deadline takes the device of one without, which resumes afterwards."""
    here = {"constraints": {"node": NODES[0]}}
    job = CUDAJob(cluster, "patient", **here)
    GPUJob(cluster, "unsavable", 1, **here).await_state("running")
    urgent = GPUJob(cluster, "urgent", 1, objective={"runTime": "60s", "deadline": "2h"}, **here)
    eventually("the preemption", lambda: urgent.summary()["state"] == "running", seconds=150)
    expect_calls(urgent.driver(), SUSPEND)
    urgent.command("cancel", "--grace", "1ms")
    job.await_work()


def failures(cluster: Cluster) -> None:
    """A driver call that fails, crashes or hangs fails the checkpoint or migration, and the job runs on."""
    job = CUDAJob(cluster, "failures")
    driver, undone = job.driver(), ["lock", "lock", "unlock", "unlock"]
    for verb, name, reason, calls in [
        ("checkpoint", "init.fail", "cuInit failed", []),
        ("checkpoint", "inspect.hold", "did not return within 5", []),
        ("checkpoint", "lock.fail", "CUDA_ERROR_NOT_SUPPORTED (801)", ["lock!"]),
        ("checkpoint", "lock.busy", "gpus.checkpointTimeout", []),
        ("checkpoint", "checkpoint.crash", "helper process ended", undone),
        ("checkpoint", "checkpoint.hold", "did not return within 10", undone),
        ("migrate", "checkpoint.fail", "Checkpoint failed", ["lock", "lock", "checkpoint!", "unlock", "unlock"]),
    ]:
        with fault(driver, name):
            job.refused(verb, because=reason)
            job.await_work()
        expect_calls(driver, calls)
    for name in ("restore.crash", "unlock.crash"):
        with fault(driver, name):
            job.command("checkpoint")
            job.await_work()
        expect_calls(driver, SUSPEND + RESUME)
    expect(job.summary()["incarnation"] == 1, "it has lost its container")


def ruined(cluster: Cluster) -> None:
    """A process that the driver ruins, at the source or the destination, is replaced from the last checkpoint."""
    job = CUDAJob(cluster, "ruined")
    job.command("checkpoint")
    job.await_work()
    with fault(job.driver(), "checkpoint.ruin"):
        job.refused("checkpoint", because="(304)")
    job.await_history("GPU state could not be restored")
    job.await_state("running", 2)
    job.await_work()
    with fault(other(job.driver()), "restore.ruin"):
        job.refused("migrate", because="")
    job.await_state("running", 4)
    job.await_work()


def unrestorable(cluster: Cluster) -> None:
    """A recovery that the driver keeps failing ends in a suspension, and the checkpoint stays usable."""
    job = CUDAJob(cluster, "unrestorable")
    driver = job.driver()
    job.command("checkpoint")
    job.await_work()
    with fault(driver, "restore.fail"), fault(other(driver), "restore.fail"):
        with fault(driver, "checkpoint.ruin"):
            job.refused("checkpoint", because="(304)")
        eventually("the last attempt", lambda: job.summary()["state"] == "suspended", seconds=120)
    attempts = (take_calls(driver) + take_calls(other(driver))).count("restore!")
    expect(attempts == 6, f"the restore was tried {attempts} times")
    job.command("restore")
    job.await_work()


def no_room(cluster: Cluster) -> None:
    """No restore is tried on a full device; the job stays or waits, and loses nothing."""
    job = CUDAJob(cluster, "crowded")
    source = job.driver()
    try:
        occupy(other(source), 40 << 10)
        job.refused("migrate", "--to", other(source).node, because="the job needs 48")
        job.await_work()
        expect_calls(source, SUSPEND + RESUME)

        occupy(source, 40 << 10)
        job.command("checkpoint")
        job.await_history("GPU work stays suspended")
        expect_calls(source, SUSPEND)
        occupy(source, 0)
        job.await_work()

        job.command("checkpoint", "--stop")
        occupy(source, 40 << 10)
        job.refused("restore", because="the job needs 48")
        expect_calls(other(source), [])
    finally:
        for driver in (source, other(source)):
            occupy(driver, 0)
    job.await_work()


def agent_stops(cluster: Cluster) -> None:
    """An agent that is stopped during a checkpoint resumes the GPU first; a job can be cancelled during one."""
    job = CUDAJob(cluster, "stopped", checkpoint={"interval": "8s"})
    driver = job.driver()
    node = cluster.nodes[driver.node]
    with fault(driver, "checkpoint.hold"):
        await_held(driver, "checkpoint")
        os.kill(node.process, signal.SIGTERM)
        event = f"gpu.suspend.failed container={job.id}"
        eventually("the interruption", lambda: event in (node.folder / "agent.log").read_text())
    eventually("the agent's end", lambda: not is_running(node.process))
    job.await_work()
    with fault(driver, "checkpoint.hold"):
        node.start()
        await_held(driver, "checkpoint")
        job.command("cancel", "--grace", "1ms")
        job.await_state("cancelled")


def sleep(cluster: Cluster) -> None:
    """A sleeping model server holds no device, and a request wakes it with its GPU memory."""
    resources = {"cpus": 0.2, "memory": "64MiB", "gpus": {"checkpoint": True}}
    keys = {"instances": {"min": 0, "max": 1}, "sleep": {"after": "3s"}, "resources": resources}
    model = cluster.service("model", image=image(cluster), command=["/cuda_job", "serve"], **keys).begin()
    before = model.endpoint.get()
    (instance,) = eventually("its sleep", lambda: model.instances("asleep"))
    eventually("the end of its process", lambda: not cuda_processes(instance["id"]))
    jobs = [GPUJob(cluster, f"while-asleep-{number}", 1) for number in range(4)]
    nodes = [job.await_state("running")["node"] for job in jobs]
    elsewhere = next(node for node in NODES if before["gpu"] not in Driver(cluster.folder, node).uuids)
    jobs[nodes.index(elsewhere)].command("cancel", "--grace", "1ms")
    after = model.endpoint.get()
    expect(after["token"] == before["token"] and after["runs"] > before["runs"], f"a cold start: {before}, {after}")
    expect(after["gpu"] in Driver(cluster.folder, elsewhere).uuids, "it is on a device of another job")


def doctor(cluster: Cluster) -> None:
    """`doctor --gpu-test` passes, finds lost device memory and a driver that containers lack, and skips the rest."""
    driver = Driver(cluster.folder, "doctor")
    driver.set_devices("40,40")
    variables = os.environ | {"LD_LIBRARY_PATH": str(driver.folder.parent), "GODWIT_GPU_STAND_IN": str(driver.folder)}
    variables["GODWIT_GPUS_CDI_FOLDERS"] = str(driver.folder / "cdi")

    def run(*words: str) -> subprocess.CompletedProcess[str]:
        command = [cluster.programs / "godwitd", "doctor", *words]
        return subprocess.run(command, env=variables, capture_output=True, text=True, timeout=120, check=False)

    def expect_report(failed: list[str], skipped: list[str]) -> None:
        done = run("--gpu-test", "--output", "json")
        absent = {row["name"]: row["isRequired"] for row in json.loads(done.stdout) if not row["isPresent"]}
        wanted = dict.fromkeys(failed, True) | dict.fromkeys(skipped, False)
        expect(absent == wanted and done.returncode == int(bool(failed)), done.stdout + done.stderr)

    for words in ([], ["--help"], ["--gpu-test"]):
        expect("never run on a real GPU" in " ".join(run(*words).stdout.split()), f"doctor {words} has no warning")
    with fault(driver, "restore.corrupt"):
        expect_report(["gpu.suspend"], ["gpu.limits.driver", "gpu.limits.mps"])
    with fault(driver, "init.fail"):
        expect_report(["gpu.kernel"], [])

    mps = driver.folder / "mps"
    for name in (f"{uuid}/{part}" for uuid in driver.uuids for part in ("pipe", "shm")):
        (mps / name).mkdir(parents=True)
    (mps / "nvidia-cuda-mps-control").symlink_to("/bin/cat")
    variables |= {"PATH": f"{mps}:{os.environ['PATH']}", "GODWIT_GPUS_MPS_FOLDER": str(mps)}
    driver.switch("limits", True)
    expect_report([], [])
    file = driver.folder / "cdi/nvidia.json"
    file.write_text(json.dumps(json.loads(file.read_text()) | {"containerEdits": {}}))
    expect_report(["gpu.container"], [])


CHECKS = [opt_in, order, drained, array_task, other_device, not_isolated, portable, preempted]
CHECKS += [failures, ruined, unrestorable, no_room, agent_stops, sleep, doctor, new_leader]
