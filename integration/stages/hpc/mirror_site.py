"""A Slurm site whose login node has ada's agent, for the checks of mirrored jobs."""

import itertools
from pathlib import Path
from typing import Any

from expectations import eventually, expect
from slurm import Slurm
from world import World

NODE = "ada--login"


class Site:
    """Both agents get `settings`, and slurm.conf gets `slurm`. Programs in the folder `shims` replace Slurm's."""

    def __init__(self, world: World, *settings: str, slurm: str = "", interval: int = 1, voters: bool = False) -> None:
        self.world, self.slurm, self._numbers = world, Slurm(world, settings=slurm), itertools.count(1)
        world.variables["PATH"] = f"{world.user_home}/shims:{world.variables['PATH']}"
        world.start_home(*settings, "cluster.voterAfter=1s")
        if voters:
            world.add_voters()
        self._settings = (*settings, "batch.mirror=true", f"batch.interval={interval}s", "programs.runtime=none")
        self.agent = world.start_login(*self._settings)

    def restart(self, *settings: str) -> None:
        """Starts the login node's agent again, with further settings."""
        self.agent.kill()
        self.agent = self.world.start_login(*self._settings, *settings)

    def submit(self, script: str, **keys: object) -> str:
        return self.world.submit({"name": f"job-{next(self._numbers)}", "batchScript": script} | keys)

    def show(self, job: str) -> dict[str, Any]:
        return self.world.ask("job", "show", job)["job"]

    def log(self, job: str) -> str:
        return self.world.godwit("job", "logs", job, status=None)

    def await_state(self, job: str, state: str, seconds: float = 60) -> dict[str, Any]:
        """Fails at once if the job ends in another state."""
        states = (state, "completed", "failed", "cancelled")
        eventually(f"the state {state} of {job}", lambda: self.show(job)["state"] in states, seconds)
        shown = self.show(job)
        expect(shown["state"] == state, f"{job} is {shown['state']}, not {state}: {shown.get('message')}")
        return shown

    def folders(self) -> list[Path]:
        return list(self.world.user_home.glob("godwit-batch/jobs/*/*/*"))

    def gate(self, name: str) -> str:
        """A shell command that waits for `open`."""
        return f"until [ -e {self.world.user_home}/{name}.open ]; do sleep 0.2; done"

    def open(self, name: str) -> None:
        (self.world.user_home / f"{name}.open").touch()

    def count(self, name: str) -> str:
        """A shell command whose runs `expect_runs` counts."""
        return f"echo run >>{self.world.user_home}/{name}.runs"

    def expect_runs(self, name: str, count: int) -> None:
        file = self.world.user_home / f"{name}.runs"
        runs = len(file.read_text().split()) if file.exists() else 0
        expect(runs == count, f"the script ran {runs} times, not {count}")
