"""A job that holds memory, verifies it, and reports its pauses."""

import shutil
import subprocess
import time
from pathlib import Path

from cluster import Cluster
from expectations import eventually, expect_equal
from isolation.tenants import Job, image
from paths import WORKLOADS


def resident_image(cluster: Cluster) -> dict[str, str]:
    root = cluster.folder / "resident"
    if not root.exists():
        root.mkdir()
        image(cluster)
        shutil.copy(cluster.root / "tenant", root)
        subprocess.run(["cc", "-O2", "-static", "-o", root / "resident", WORKLOADS / "resident.c"], check=True)
    return cluster.image(root)


def disable_post_copy(cluster: Cluster, prelude: str = "") -> None:
    """Restarts the agents with a CRIU that has no `userfaultfd.so` beside it, for the rest of the scenario.

    The shell command `prelude` runs before each call of CRIU.
    """
    installed = shutil.which("criu", path="/usr/lib/godwit/criu/bin:/opt/godwit/criu/bin") or shutil.which("criu")
    wrapper = Path(cluster.folder, "criu/bin/criu")
    wrapper.parent.mkdir(parents=True)
    wrapper.write_text(f'#!/bin/sh\n{prelude}\nexec {installed} "$@"\n')
    wrapper.chmod(0o755)
    for node in cluster.nodes.values():
        node.kill()
        node.start(f"programs.criu={wrapper}")
        eventually(f"an answer of {node.name}", lambda node=node: cluster.admin("job", "list", "--agent", node.address))
    eventually(
        "the return of all nodes",
        lambda: all(node["state"] == "alive" for node in cluster.ask("node", "list")["nodes"]),
    )


class Resident(Job):
    """Runs `resident.c`, and waits until its memory is filled."""

    def __init__(self, cluster: Cluster, user: str, mebibytes: int, *words: str) -> None:
        keys = {"image": resident_image(cluster), "resources": {"cpus": 0.5, "memory": f"{2 * mebibytes + 64}MiB"}}
        super().__init__(cluster, user, "resident", "/resident", mebibytes, *words, **keys)
        eventually("the filled memory", lambda: "ready" in self.command("logs"))

    def migrate(self) -> float:
        """Returns the longest pause that the program saw meanwhile."""
        began = time.time()
        self.command("migrate")

        def pauses() -> list[float]:
            lines = [line.split() for line in self.command("logs").splitlines() if line.startswith("pause ")]
            return [float(seconds) for _, end, seconds in lines if float(end) > began]

        return max(eventually("a reported pause", pauses))

    def expect_intact(self) -> None:
        before = self.command("logs").count("intact")
        self.attempt("write", "/check", "")
        eventually("the verified memory", lambda: self.command("logs").count("intact") > before)
        expect_equal("the number of starts", self.command("logs").count("ready"), 1)

    def logged(self, event: str) -> str:
        """The line in which the agent of its present node has logged an event about it; empty if there is none."""
        log = self.cluster.nodes[self.await_state("running")["node"]].folder / "agent.log"
        return next((line for line in log.read_text().splitlines() if event in line and self.id in line), "")
