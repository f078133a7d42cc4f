"""One run of a program as a job, and the undisturbed run that it is compared with."""

import functools
import itertools
import os
import shlex
import subprocess
from pathlib import Path
from typing import Any, NamedTuple

from cluster import Cluster, restorable_unix_user
from expectations import Failure, expect
from programs.cases import STEPS, Case
from programs.folders import Listing, describe, listing
from programs.job import Job
from programs.places import SOURCES, Place, home

# The job outlives its program until this file is emptied, so that no fault comes too late. The file has the times at
# which the program began and ended, which show whether the fault hit it and whether it began anew.
TIMES = "tmp/program-times"
WRAPPER = """export PATH=$PATH:/usr/bin HOME=/tmp SOURCES=/sources PAUSE={pause} OMP_NUM_THREADS=1
began=$EPOCHREALTIME
bash -eo pipefail -c {script} || exit
echo $began $EPOCHREALTIME >/{times}
while [ -s /{times} ]; do sleep 0.3; done
"""
DIRECTIVES = """#!/bin/bash
#SBATCH --job-name={name} --output=slurm.out --container-image={image}
#GODWIT checkpoint.interval=6h mounts="[{{source: /usr, target: /usr, readOnly: true}}]"
"""
numbers = itertools.count(1)


@functools.cache
def inputs(cluster: Cluster, case: Case) -> Path:
    folder = cluster.folder / "inputs" / case.name
    folder.mkdir(parents=True, exist_ok=True)
    variables = {"PATH": "/usr/bin", "SOURCES": str(SOURCES)}
    command = ["bash", "-ec", case.inputs]
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, text=True, check=False)
    expect(done.returncode == 0, f"the inputs of {case.name} cannot be made: {done.stderr}")
    return folder


class Run:
    job: Job

    def __init__(self, cluster: Cluster, case: Case, place: str) -> None:
        self.cluster = cluster
        self.case = case
        self.name = f"{case.name}-{next(numbers)}"
        self.place = Place(cluster, place, self.name)
        self.place.fill(inputs(cluster, case))
        self.output = home(cluster) / f"{self.name}-output"

    def submit(self, seconds: float, **keys: Any) -> None:
        """A program with a gauge sleeps for `seconds` in all."""
        script = WRAPPER.format(pause=seconds / STEPS, script=shlex.quote(self.case.script), times=TIMES)
        if self.case.is_sbatch:
            self.job = self._sbatch(script)
            return
        if self.case.members > 1:
            keys |= {"nodes": self.case.members, "launch": "mpi", "resources": {"cpus": 0.2}}
        if self.case.stores_stdout:
            self.output.mkdir()
            os.chown(self.output, restorable_unix_user(), restorable_unix_user())
            keys["output"] = {"to": str(self.output)}
        self.job = Job.submit(self.cluster, self.name, script, self.place.keys | keys)

    def _sbatch(self, script: str) -> Job:
        done = subprocess.run(
            [self.cluster.programs / "godwit", "slurm", "sbatch", "--export=NONE", "--parsable"],
            input=DIRECTIVES.format(name=self.name, image=self.cluster.folder / "image") + script,
            cwd=self.place.folder,
            env=self.cluster.environment(),
            capture_output=True,
            text=True,
            check=False,
        )
        expect(done.returncode == 0, done.stderr)
        return Job(self.cluster, done.stdout.strip())

    def work(self) -> float:
        """In bytes of the gauge, or in CPU seconds of the present container."""
        gauge = self.place.folder / self.case.gauge
        return gauge.stat().st_size if self.case.gauge else self.job.container().cpu_seconds()

    def times(self) -> list[float]:
        """Empty while the program runs."""
        file = self.job.container().root / TIMES
        return [float(word) for word in file.read_text().split()] if file.exists() else []

    def complete(self) -> dict[str, Any]:
        os.truncate(self.job.container().root / TIMES, 0)
        return self.job.await_completion()

    def files(self) -> Listing:
        stored = {"stored stdout": describe(self.output / "stdout")} if self.case.stores_stdout else {}
        return listing(self.place.folder, self.case.varying) | stored


class Reference(NamedTuple):
    files: Listing
    work: float


@functools.cache
def reference(cluster: Cluster, case: Case) -> Reference:
    run = Run(cluster, case, "mount")
    before = listing(run.place.folder, case.varying)
    run.submit(0, checkpoint={"recovery": "restart"})
    try:
        run.job.watch("the end of the program", run.times)
    except Failure as failure:
        raise type(failure)(f"the undisturbed run: {failure}\n{run.job.history()}") from failure
    work = run.work()
    run.complete()
    expect(run.files() != before, f"{case.name} writes nothing")
    return Reference(run.files(), work)
