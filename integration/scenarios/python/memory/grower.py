"""A job whose memory grows, and whose output shows each repeated step."""

import contextlib
import functools
import json
import os
import signal
import subprocess
from pathlib import Path
from typing import Any

from cluster import USER, Cluster
from expectations import eventually, expect_equal
from isolation.tenants import Job
from paths import WORKLOADS

STEPS = 100


@functools.cache
def image(cluster: Cluster) -> dict[str, str]:
    root = cluster.folder / "grower"
    root.mkdir()
    subprocess.run(["cc", "-O1", "-static", "-o", root / "grower", WORKLOADS / "grower.c"], check=True)
    return cluster.image(root)


class Grower(Job):
    """Runs `grower.c`; `memory` and `maximum` are in MiB."""

    def __init__(
        self, cluster: Cluster, name: str, *words: object, memory: int = 64, maximum: int | None = 4096, **keys: Any
    ) -> None:
        resources = {"cpus": 0.1, "memory": f"{memory}MiB"} | ({"maxMemory": f"{maximum}MiB"} if maximum else {})
        owner = keys.pop("owner", USER)
        super().__init__(cluster, owner, name, "/grower", *words, image=image(cluster), resources=resources, **keys)

    def count(self, word: str) -> int:
        return sum(line.startswith(word) for line in self.command("logs").splitlines())

    def limit(self) -> int:
        return int(json.loads(self.command("show", "--output", "json"))["memoryLimitBytes"]) >> 20

    def history(self) -> str:
        return " ".join(entry["sentence"] for entry in json.loads(self.command("explain", "-o", "json"))["decisions"])

    def process(self) -> int | None:
        for folder in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (folder / "comm").read_text() == "grower\n" and f"/{self.id}-" in (folder / "cgroup").read_text():
                    return int(folder.name)
        return None

    def await_start(self) -> str:
        """Returns its node."""
        node = self.await_state("running")["node"]
        eventually(f"the start of {self.name}", lambda: self.count("start"))
        return node

    def release(self) -> None:
        """Lets a program in the mode `signal` begin."""
        os.kill(eventually(f"the process of {self.name}", self.process), signal.SIGUSR1)

    def await_end(self) -> dict[str, Any]:
        eventually(f"the end of {self.name}", lambda: self.summary()["state"] in ("completed", "failed"), seconds=150)
        return self.summary()

    def expect_undisturbed(self) -> dict[str, Any]:
        summary = self.await_end()
        expect_equal(f"the state of {self.name} ({summary.get('message')})", summary["state"], "completed")
        expect_equal("its starts, steps and results", [*map(self.count, ("start", "step", "intact"))], [1, STEPS, 1])
        return summary
