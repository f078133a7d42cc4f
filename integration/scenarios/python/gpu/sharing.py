"""Packing on one node, whose device 0 has 80 GiB and device 1 has 40 GiB."""

from cluster import USER, Cluster
from expectations import eventually, expect
from gpu.checkpoints import RESUME, SUSPEND, expect_calls
from gpu.cuda_job import CUDAJob
from gpu.gpu_job import GPUJob, share


def expect_on(job: GPUJob, *devices: int) -> None:
    job.await_state("running")
    expect(job.devices() == list(devices), f"{job.name} has the devices {job.devices()}, not {devices}")


def expect_waiting(job: GPUJob, words: str) -> None:
    def waits() -> bool:
        summary = job.summary()
        expect(summary["state"] == "queued" and words in summary["message"], summary["message"])
        return True

    eventually(f"the wait of {job.name}", waits)


def end(*jobs: GPUJob) -> None:
    for job in jobs:
        job.command("cancel", "--grace", "1ms")
    for job in jobs:
        job.await_state("cancelled")


def packing(cluster: Cluster) -> None:
    """Shares fill one device and leave the other whole; another account does not join them."""
    cluster.admin("account", "set", "guests", "--add-member", "ada")
    first, second = GPUJob(cluster, "first", share(16)), GPUJob(cluster, "second", share(16))
    whole = GPUJob(cluster, "whole", 1)
    for job, device in ((first, 1), (second, 1), (whole, 0)):
        expect_on(job, device)
    third = GPUJob(cluster, "third", share(16))
    # Behind the third, or the queue would hold a device for it.
    guest = GPUJob(cluster, "guest", share(4), user="ada", account="guests", priority=-1)
    expect_waiting(third, "Waits for GPU memory")
    expect_waiting(guest, "other accounts")
    end(first)
    expect_on(third, 1)
    end(whole)
    expect_on(guest, 0)
    end(second, third, guest)


def checkpoints(cluster: Cluster) -> None:
    """A job keeps its GPU memory through a checkpoint, one while it is paused, and a restore."""
    job = CUDAJob(cluster, "saved", gpus=share(8) | {"checkpoint": True})
    driver = job.driver()
    for commands in (["checkpoint"], ["pause", "checkpoint", "resume"], ["checkpoint --stop", "restore"]):
        for command in commands:
            job.command(*command.split())
        job.await_work()
        expect_calls(driver, SUSPEND + RESUME)
    end(job)


def quota_and_fault(cluster: Cluster) -> None:
    """A quota counts fractions, and a job leaves a failed device without using a retry."""
    cluster.admin("account", "set", "lab", "--gpus", "0.3", "--add-member", USER)
    job = GPUJob(cluster, "within", share(10), account="lab")
    expect_on(job, 1)
    expect("0.25 of 0.3" in (listed := cluster.godwit("account", "list")), listed)
    beyond = GPUJob(cluster, "beyond", share(10), account="lab")
    expect_waiting(beyond, "0.3 GPUs")
    job.driver().xid(1, 79)
    job.await_state("running", incarnation=2)
    # On the larger device each is only an eighth.
    expect_on(job, 0)
    expect_on(beyond, 0)
    expect("GPU 1 of node north3 has failed" in (history := job.command("explain")), history)


CHECKS = (packing, checkpoints, quota_and_fault)
