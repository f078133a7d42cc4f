"""Jobs on several nodes, in an image that has this machine's shell, Python and Open MPI."""

import contextlib
import functools
import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

from cluster import USER, Cluster, restorable_unix_user
from expectations import eventually, expect
from paths import WORKLOADS

FINAL = ("completed", "failed", "cancelled")
# The ranks of a test outnumber the machine's cores.
YIELDING = {"OMPI_MCA_mpi_yield_when_idle": "1"}


def root(cluster: Cluster) -> Path:
    """A root file system that needs /usr mounted in it, which the first call allows."""
    folder = cluster.folder / "mpi"
    if not folder.exists():
        cluster.allow_paths()
        for name in ("alternatives", "openmpi"):
            shutil.copytree(f"/etc/{name}", folder / "etc" / name, symlinks=True)
        (folder / "etc/passwd").write_text("root:x:0:0::/tmp:/bin/sh\n")
        for name in ("bin", "lib", "lib64"):
            (folder / name).symlink_to(f"usr/{name}")
        for writable in (folder / "tmp", cluster.folder / "shared"):
            writable.mkdir()
            writable.chmod(0o1777)
    return folder


def shared(cluster: Cluster) -> Path:
    """The folder that all members have as /shared."""
    return root(cluster).with_name("shared")


def mpi_program(cluster: Cluster, name: str) -> str:
    """Compiles `workloads/NAME.c` into the image, and returns its path there."""
    if not (program := root(cluster) / name).exists():
        subprocess.run(["mpicc.openmpi", "-O1", "-o", program, WORKLOADS / f"{name}.c"], check=True)
    return f"/{name}"


@functools.cache
def allow_checkpoints(cluster: Cluster) -> None:
    """Later jobs run as a Unix user that CRIU can restore on this machine."""
    root(cluster)
    cluster.allow_paths(unix_user=restorable_unix_user())


def enable_network(cluster: Cluster) -> None:
    """The cluster network is switched on."""
    cluster.admin("network", "enable")


def document(cluster: Cluster, name: str, *command: object, **keys: Any) -> dict[str, Any]:
    mounts = [
        {"source": "/usr", "target": "/usr", "readOnly": True},
        {"source": str(shared(cluster)), "target": "/shared"},
    ]
    plain = {"name": name, "image": {"rootfs": str(root(cluster))}, "command": [str(word) for word in command]}
    return plain | {"mounts": mounts, "nodes": 3, "resources": {"cpus": 0.2}} | keys


class Gang:
    """A submitted job; by default three members that each run the command."""

    def __init__(self, cluster: Cluster, name: str, *command: object, owner: str = USER, **keys: Any) -> None:
        self.cluster, self.name, self.owner = cluster, name, owner
        text = json.dumps(document(cluster, name, *command, **keys))
        self.id = json.loads(cluster.godwit("job", "submit", "-", "--output", "json", text=text, user=owner))["id"]
        cluster.jobs.append(self.id)

    def reference(self, member: int | None = None) -> str:
        return self.name if member is None else f"{self.name}[{member}]"

    def command(self, verb: str, *words: object, member: int | None = None, status: int = 0) -> str:
        return self.cluster.godwit("job", verb, self.reference(member), *words, status=status, user=self.owner)

    def summary(self, member: int | None = None) -> dict[str, Any]:
        return json.loads(self.command("show", "--output", "json", member=member))["job"]

    def logs(self, member: int | None = None) -> str:
        done = self.cluster.attempt("job", "logs", self.reference(member), user=self.owner)
        return done.stdout + done.stderr

    def await_state(self, state: str, seconds: float = 60) -> dict[str, Any]:
        """Fails at once if the job ends in another state."""

        def reached() -> dict[str, Any]:
            summary = self.summary()
            expect(summary["state"] in (state, *FINAL), f"it is {summary['state']}: {summary.get('message')}")
            return summary

        summary = eventually(f"the state {state} of {self.name}", reached, seconds, pause=0.3)
        if summary["state"] != state:
            expect(False, f"{self.name} is {summary['state']}: {summary.get('message')}\n{self.logs(0)[-4000:]}")
        return summary

    def result(self, seconds: float = 60) -> str:
        """What member 0 has printed when the job has completed."""
        self.await_state("completed", seconds)
        return self.logs(0)

    def processes(self, member: int) -> list[int]:
        """Those in a member's container, as the kernel knows them."""
        mark, found = f"/{self.summary(member)['id']}-", []
        for folder in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if mark in (folder / "cgroup").read_text():
                    found.append(int(folder.name))
        return found
