"""Runs cuda_job.c as a job, and injects faults into the stand-in CUDA driver."""

import contextlib
import functools
import json
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import Cluster
from expectations import Failure, eventually, expect
from gpu.gpu_job import GPUJob
from gpu.stand_in import Driver

NODES = ("north2", "north3")
MEBIBYTES = 24
# Too little for the two processes and a copy of their device memory.
MEMORY_LIMIT = 64 << 20


@functools.cache
def root(cluster: Cluster) -> Path:
    (folder := cluster.folder / "cuda").mkdir()
    # The program writes its progress there, also as a Unix user.
    folder.chmod(0o777)
    shutil.copy(cluster.folder / "gpu-driver/cuda_job", folder)
    return folder


def image(cluster: Cluster) -> dict[str, str]:
    return cluster.image(root(cluster))


def cuda_processes(job: str) -> list[int]:
    found = []
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (folder / "comm").read_text() == "cuda_job\n" and f"/{job}-" in (folder / "cgroup").read_text():
                found.append(int(folder.name))
    return found


def other(driver: Driver) -> Driver:
    return Driver(driver.folder.parents[1], NODES[1 - NODES.index(driver.node)])


def take_calls(driver: Driver) -> list[str]:
    """The calls since the last time; one that failed ends with `!`."""
    file = driver.folder / "calls"
    lines = [line.split() for line in file.read_text().splitlines()] if file.exists() else []
    file.unlink(missing_ok=True)
    return [step + "!" * (result != "0") for step, _, result in lines]


@contextlib.contextmanager
def fault(driver: Driver, name: str) -> Iterator[None]:
    """libcuda.c lists the names."""
    driver.switch(name.split(".")[0] + ".held", False)
    driver.switch(name, True)
    try:
        yield
    finally:
        driver.switch(name, False)


def await_held(driver: Driver, step: str) -> None:
    eventually(f"the call {step} on {driver.node}", (driver.folder / f"{step}.held").exists, pause=0.02)


class CUDAJob(GPUJob):
    def __init__(self, cluster: Cluster, name: str, gpus: object = None, **keys: Any) -> None:
        resources = {"cpus": 0.2, "memory": MEMORY_LIMIT, "gpus": gpus or {"checkpoint": True}}
        super().__init__(cluster, name, None, image=image(cluster), command=["/cuda_job"], resources=resources, **keys)
        if "array" in keys:
            self.select(f"{name}[1]")
        driver = self.driver()
        first = eventually(f"the first kernels of {name}", self.progress)[0]
        self.token = first["token"]
        # In a container, the stand-in cannot know its process ID on the node.
        for process in cuda_processes(self.id):
            driver.use(driver.uuids.index(first["gpu"]), process, MEBIBYTES, 50)
        for each in (driver, other(driver)):
            take_calls(each)

    def process(self) -> int:
        processes = cuda_processes(self.id)
        expect(len(processes) == 2, f"{self.name} has {len(processes)} processes")
        return processes[0]

    def progress(self) -> list[dict[str, Any]]:
        try:
            return [json.loads(Path(f"/proc/{self.process()}/root/progress-{n}").read_text()) for n in range(2)]
        except (OSError, ValueError) as error:
            raise Failure(str(error)) from error

    def memory_limit(self) -> int:
        groups = dict(line.split(":", 2)[1:] for line in Path(f"/proc/{self.process()}/cgroup").read_text().split())
        file = f"memory{groups['memory']}/memory.limit_in_bytes" if "memory" in groups else f"{groups['']}/memory.max"
        return int(Path(f"/sys/fs/cgroup/{file}").read_text().replace("max", "0"))

    def await_work(self) -> str:
        """Waits until both processes compute again, with their memory of the first start; returns their GPU."""
        before: list[dict[str, Any]] = []

        def has_advanced() -> bool:
            earlier, before[:] = list(before), self.progress()
            return bool(earlier) and all(new["runs"] > old["runs"] for old, new in zip(earlier, before, strict=True))

        eventually(f"kernels of {self.name}", has_advanced, seconds=90)
        expect(before[0]["token"] == self.token, f"{self.name} has started from the beginning")
        eventually("the usual memory limit", lambda: self.memory_limit() == MEMORY_LIMIT)
        eventually("no record of a suspension", lambda: not list(self.cluster.folder.glob("*/run/suspended-gpus/*")))
        return before[0]["gpu"]

    def await_settled(self) -> None:
        eventually("the end of its migration", lambda: "migration" not in self.cluster.ask("job", "show", self.id), 90)

    def refused(self, verb: str, *words: object, because: str) -> None:
        done = self.cluster.attempt("job", verb, self.id, *words, user=self.user)
        said = " ".join((done.stdout + done.stderr).split())
        expect(done.returncode != 0 and because in said, f"{verb} should fail with '{because}': {said}")

    def await_history(self, text: str) -> None:
        eventually(f"'{text}' in the history of {self.name}", lambda: text in self.command("explain"), seconds=90)
