"""TrackingBenchmark: what it costs to record the files that a job writes. With `recovery: restart`, nothing does."""

import os
import signal
import statistics
import time

from cluster import Cluster
from expectations import note
from programs.job import Job, send
from programs.places import PLACES, Place
from programs.run import numbers

ROUNDS = int(os.environ.get("GODWIT_ROUNDS", "7"))
FILES = int(os.environ.get("GODWIT_FILES", "1000000"))
WORKLOADS = {
    "1 GiB": "dd if=/dev/zero of=large bs=64K count=16K status=none",
    "10,000 files": "for i in {1..10000}; do printf %4096d $i >$i; done",
}
# Prints the longest time between two of its steps whenever it gets SIGUSR1.
# Without -I, an import would list the folder and keep all its names in the memory that is dumped.
STEPPER = """exec python3 -Iuc '
import signal, time
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
log = open("steps", "ab", buffering=0)
longest, last = 0, time.time()
while log.write(b"."):
    is_asked = signal.sigtimedwait([signal.SIGUSR1], 0.002)
    now = time.time()
    longest, last = max(longest, now - last), now
    if is_asked and is_asked.si_signo == signal.SIGUSR1:
        print(longest)
        longest = 0
'"""


def spread(seconds: list[float]) -> str:
    return f"{statistics.median(seconds):.3f} s ({min(seconds):.3f} to {max(seconds):.3f})"


def compare(what: str, measured: list[float], baseline: list[float]) -> None:
    ratio = statistics.median(measured) / statistics.median(baseline)
    note(f"{what}: {spread(measured)} against {spread(baseline)}: {ratio:.2f} times")


def timed(cluster: Cluster, kind: str, script: str, recovery: str) -> tuple[float, float]:
    """The seconds of the program, and those from the job's submission to its end."""
    place = Place(cluster, kind, f"writer-{next(numbers)}")
    os.sync()
    keys = place.keys | {"checkpoint": {"recovery": recovery}}
    job = Job.submit(cluster, place.name, f"TIMEFORMAT=%R; time {{ {script}; }}", keys)
    summary = job.await_completion()
    # A volume is deleted in the background, which would disturb the next run.
    for file in place.folder.iterdir():
        file.unlink()
    place.remove()
    return float(job.log()), summary["endedUnixSeconds"] - summary["submittedUnixSeconds"]


def run_time(cluster: Cluster) -> None:
    """Jobs that do nothing but write, with tracking against without; medians of alternating runs."""
    for kind in PLACES:
        for name, script in WORKLOADS.items():
            # The first run is slower, with or without tracking.
            timed(cluster, kind, script, "restart")
            runs = [timed(cluster, kind, script, recovery) for recovery in ("restore", "restart") * ROUNDS]
            for index, part in enumerate(("program", "whole job")):
                seconds = [run[index] for run in runs]
                compare(f"{name} in a {kind}, {part}", seconds[::2], seconds[1::2])


def pauses(cluster: Cluster, kind: str, files: int) -> list[float]:
    place = Place(cluster, kind, f"stepper-{next(numbers)}")
    for number in range(files):
        os.mknod(f"{place.folder}/{number}")
    os.sync()
    job = Job.submit(cluster, place.name, STEPPER, place.keys)
    job.watch("its first step", (place.folder / "steps").exists)
    for _ in range(ROUNDS):
        job.command("checkpoint")
        send(signal.SIGUSR1, [job.container().process])
        time.sleep(1)
    seconds = [float(word) for word in job.command("logs").split()]
    job.cancel()
    return seconds


def checkpoint_pause(cluster: Cluster) -> None:
    """The pause that a program sees, when its folder has many files that it never touches against none."""
    for kind in PLACES:
        baseline = pauses(cluster, kind, 0)
        compare(f"beside {FILES:,} files in a {kind}", pauses(cluster, kind, FILES), baseline)


CHECKS = (run_time, checkpoint_pause)
