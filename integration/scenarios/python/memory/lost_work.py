"""Twenty jobs start with 64 MiB and grow to between 80 and 270 MiB, on two nodes of 1 GiB that cannot hold them all."""

import os
import time
from pathlib import Path

from cluster import Cluster
from expectations import expect, expect_in_time, note
from memory.grower import STEPS, Grower

SIZES = range(80, 280, 10)
SECONDS = 5


def machine_cpu_seconds() -> float:
    user, nice, system = map(int, Path("/proc/stat").read_text().split()[1:4])
    return (user + nice + system) / os.sysconf("SC_CLK_TCK")


def run_all(cluster: Cluster, label: str, maximum: int | None) -> float:
    """Submits a killed job again with twice the memory, and returns the CPU time of all repeated steps."""
    began, cpu_before = time.monotonic(), machine_cpu_seconds()
    jobs: list[Grower] = []
    live: dict[str, tuple[int, int]] = {}

    def submit(size: int, memory: int) -> None:
        jobs.append(Grower(cluster, f"{label}-{size}-{memory}", size, SECONDS * 1000, memory=memory, maximum=maximum))
        live[jobs[-1].id] = (size, memory)

    for size in SIZES:
        submit(size, 64)
    while live:
        expect_in_time(label, time.monotonic() - began, 1200)
        time.sleep(2)
        for summary in cluster.ask("job", "list", "--all")["jobs"]:
            if summary["id"] in live and summary["state"] in ("completed", "failed"):
                size, memory = live.pop(summary["id"])
                if summary["state"] == "failed":
                    expect("OOM" in summary["message"], summary["message"])
                    submit(size, 2 * memory)
    seconds, cpu = time.monotonic() - began, machine_cpu_seconds() - cpu_before
    repeated = sum(job.count("step") for job in jobs) - STEPS * len(SIZES)
    expect(repeated >= 0, "some output is missing")
    lost = repeated * SECONDS / STEPS
    history = " ".join(job.history() for job in jobs)
    note(f"{label}: {lost:.1f} s of work repeated, {len(jobs)} submissions, all done after {seconds:.0f} s")
    note(f"  {history.count('limit was raised')} raised limits, {history.count('wait for more memory')} checkpoints")
    note(f"  the whole machine used {cpu:.0f} s of CPU time for {SECONDS * len(SIZES)} s of work")
    return lost


def lost_work(cluster: Cluster) -> None:
    """Growing loses at most a tenth of the CPU time that retrying with twice the memory loses."""
    retrying, growing = run_all(cluster, "retrying", None), run_all(cluster, "growing", 1024)
    expect(retrying > 0, "no job has outgrown its limit")
    expect(growing <= retrying / 10, f"growing lost {growing:.1f} s, and retrying {retrying:.1f} s")


CHECKS = [lost_work]
