"""A Slurm site whose login node has ada's agent with the provider `slurm`, for the checks of pilots."""

import itertools
import json
import subprocess
from typing import Any

from expectations import eventually, expect
from paths import WORKLOADS
from slurm import Slurm
from world import USER, World

CLASS = "ada--pilots"
# A class's options and times, which every check begins with.
USUAL = {"cpus": 2, "memory": "512MiB", "maximum": 3, "time-limit": "5m", "drain-time": "10s", "idle": "3s"}
USUAL |= {"boot": "5s", "pause": "2s", "option": "partition=main", "day-budget": "none"}


class PilotSite:
    """Programs in the account's folder `shims` replace Slurm's.

    `login` adds to the settings of the login node's agent, and `provider` to the provider's file. With `voters`
    the cluster has three.
    """

    def __init__(
        self, world: World, interval: int = 1, login: tuple[str, ...] = (), *, voters: bool = False, **provider: object
    ) -> None:
        partitions = "PartitionName=short Nodes=ALL MaxTime=1\nPartitionName=graceful Nodes=ALL GraceTime=60"
        self.world, self.slurm, self._numbers = world, Slurm(world, settings=partitions, gpus=2), itertools.count(1)
        self.root = world.folder / "counter"
        self.root.mkdir()
        source = WORKLOADS / "counter.c"
        subprocess.run(["cc", "-O1", "-static", "-pthread", "-o", self.root / "counter", source], check=True)
        deaf = "#include <signal.h>\n__attribute__((constructor)) static void ignore(void) { signal(SIGTERM, SIG_IGN); }"
        words = ["cc", "-O1", "-static", "-pthread", "-o", self.root / "deaf-counter", source, "-x", "c", "-"]
        subprocess.run(words, input=deaf, text=True, check=True)
        world.variables["PATH"] = f"{world.user_home}/shims:{world.variables['PATH']}"
        self.scratch = world.write("scratch/.keep", "").parent
        file = {"kind": "slurm", "scratch": str(self.scratch), "settings": ["machines.cutOffTimeout=15s"]} | provider
        providers = world.write("providers/slurm.yaml", json.dumps(file)).parent
        world.start_home("cluster.voterAfter=1s")
        if voters:
            world.add_voters()
        settings = (f"machines.providers={providers}", f"batch.interval={interval}s", "programs.runtime=none")
        self.agent = world.start_login(*settings, *login, site="hpc")

    def set_class(self, **options: object) -> None:
        """`time_limit` stands for --time-limit. After the check the class has no pilots, and is removed."""
        given = USUAL | {key.replace("_", "-"): value for key, value in options.items()}
        words = [word for key, value in given.items() for word in (f"--{key}", value)]
        eventually("the provider", lambda: self.world.godwit("scale", "set", CLASS, "--provider", "slurm", *words))
        if self._remove_class not in self.world.cleanups:
            self.world.cleanups.append(self._remove_class)

    def _remove_class(self) -> None:
        self.world.godwit("scale", "set", CLASS, "--maximum", 0)
        self.await_no_pilots()
        self.world.godwit("scale", "remove", CLASS)

    def shim(self, program: str, text: str) -> None:
        """Replaces one of Slurm's programs for the agent and this module, until the check ends."""
        path = self.world.write(f"shims/{program}", f"#!/bin/sh\n{text}\n", 0o755)
        self.world.cleanups.append(lambda: path.unlink(missing_ok=True))

    def submit(self, *arguments: object, **keys: object) -> str:
        return self.world.submit(self.document(*arguments, **keys))

    def document(self, *arguments: object, **keys: object) -> dict[str, Any]:
        """Runs `counter ARGUMENT ...` on a pilot; without arguments it counts for ever, and can be checkpointed."""
        document = {
            "name": f"job-{next(self._numbers)}",
            "image": {"rootfs": str(self.root)},
            "command": ["/counter", *map(str, arguments or (0, 0, 8))],
            "resources": {"cpus": 2, "memory": "64MiB"},
            "constraints": {"labels": {"godwit-owner": "ada"}},
        }
        return document | ({} if arguments else {"checkpoint": {"portable": True}}) | keys

    def show(self, job: str) -> dict[str, Any]:
        return self.world.ask("job", "show", job)["job"]

    def await_running(self, job: str, incarnation: int = 1, seconds: float = 90) -> dict[str, Any]:
        """Waits for the job's container with this number, or a later one."""

        def running() -> dict[str, Any]:
            shown = self.show(job)
            expect(shown["state"] == "running" and int(shown["incarnation"]) >= incarnation, str(shown))
            return shown

        return eventually(f"container {incarnation} of {job}", running, seconds, pause=0.5)

    def counts(self, job: str) -> list[int]:
        lines = self.world.godwit("job", "logs", job).splitlines()
        return [int(line.split()[1]) for line in lines if line.startswith("count ")]

    def expect_counting(self, job: str) -> None:
        """The counter goes on, and has neither skipped nor repeated a number."""
        before = len(eventually("the log", lambda: self.counts(job)))
        counts = eventually("further numbers", lambda: (found := self.counts(job))[before + 3 :] and found)
        wrong = next((index for index, count in enumerate(counts) if index != count), None)
        expect(wrong is None, f"line {wrong} of the log is wrong: {counts[max(0, (wrong or 0) - 2) :][:6]}")

    def status(self) -> dict[str, Any]:
        return self.world.ask("scale", "status")

    def await_no_pilots(self) -> None:
        def gone() -> bool:
            left = self.status().get("machines") or self.slurm.jobs()
            expect(not left, str(left))
            return True

        eventually("the end of all pilots", gone, 90, pause=0.5)

    def expect_nothing_left(self) -> None:
        """Neither files nor processes of pilots are left."""

        def leftovers() -> list[object]:
            files = [*self.scratch.glob("godwit.*"), *self.world.user_home.glob("godwit-batch/pilots/pilot:*")]
            listed = self.world.login.run("ps", "-u", USER, "-o", "args=", root=True, status=None)
            return [*files, *(line for line in listed.splitlines() if str(self.scratch) in line or "counter" in line)]

        eventually("the clean-up", lambda: expect(not leftovers(), str(leftovers())) or True)
