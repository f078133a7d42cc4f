"""Runs a workflow engine as an ordinary user, and looks at the jobs that it submits."""

import contextlib
import os
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

from cluster import Cluster
from engines import lab
from expectations import Failure, eventually, expect, note

# What `install` has filled.
ENGINES = Path(os.environ.get("GODWIT_ENGINES", "/nonexistent"))
SECONDS = 240


def if_installed(name: str, *checks: Callable[[Cluster], None]) -> list[Callable[[Cluster], None]]:
    if (ENGINES / name).exists():
        return list(checks)
    note(f"not tried: {', '.join(check.__name__ for check in checks)}; `integration/test engines` runs that")
    return []


class Engine:
    """A working folder with the pipelines, and with the manual's configuration in `file`."""

    def __init__(
        self, cluster: Cluster, heading: str, file: str, variables: dict[str, str], within: Sequence[str] = ()
    ) -> None:
        self.cluster, self.within = cluster, within
        self.earlier: set[str] = set()
        self.earlier = {job["id"] for job in self.jobs()}
        self.folder = lab.shared(cluster) / f"{heading}-{os.urandom(2).hex()}"
        lab.own_folder(shutil.copytree(Path(__file__).parent / "pipelines", self.folder))
        (self.folder / file).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / file).write_text(lab.manual(cluster, heading))
        path = f"{ENGINES}/python/bin:{ENGINES}/cromwell/bin:{lab.shared(cluster)}:/usr/bin:/bin"
        self.variables = {"PATH": path, "HOME": str(self.folder), "USER": "nobody", "LANG": "C.UTF-8"} | variables

    @contextlib.contextmanager
    def running(self, command: str, status: int | None = 0) -> Iterator[subprocess.Popen[bytes]]:
        """After the block, waits until the command has exited with `status`; None allows any."""
        user = ["setpriv", f"--reuid={lab.UID}", f"--regid={lab.UID}", "--clear-groups", "env", "--default-signal"]
        with (self.folder / "engine.log").open("w") as log:
            self.process = subprocess.Popen(
                [*self.within, *user, "bash", "-ec", command],
                cwd=self.folder,
                env=self.variables,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
        try:
            yield self.process
            eventually(f"the end of `{command}`", lambda: self.process.poll() is not None, SECONDS)
            expect(status in (None, self.process.returncode), f"`{command}` exited with {self.process.returncode}")
        except Failure:
            note(self.log()[-5000:])
            raise
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
            self.cluster.jobs += [job["id"] for job in self.jobs("queued", "starting", "running")]

    def run(self, command: str, status: int = 0) -> str:
        with self.running(command, status):
            pass
        return self.log()

    def log(self) -> str:
        return (self.folder / "engine.log").read_text()

    def jobs(self, *states: str) -> list[dict[str, Any]]:
        """Of this engine, without array tasks."""
        (reply,) = eventually("a list of jobs", lambda: [self.cluster.ask("job", "list", "--all", user="ada")])
        own = [job for job in reply.get("jobs", []) if job["id"] not in self.earlier and not job.get("parentId")]
        return [job for job in own if not states or job["state"] in states]

    def await_step(self, has_begun: Callable[[], object] = lambda: True) -> dict[str, Any]:
        """Returns the job that is running."""
        eventually(
            "a running step",
            lambda: self.process.poll() is not None or has_begun() and self.jobs("running"),
            SECONDS,
            1,
        )
        expect(self.process.poll() is None, "the engine has ended before its step ran")
        return self.jobs("running")[0]

    def expect_ends(self, **counts: int) -> None:
        """Godwit's own records must agree with what the engine has reported."""

        def have_ended() -> bool:
            states = [job["state"] for job in self.jobs()]
            expect({state: states.count(state) for state in states} == counts, f"the jobs are {states}")
            return True

        eventually(f"the ends {counts}", have_ended, pause=1)


def await_voters(cluster: Cluster) -> None:
    eventually("three voters", lambda: cluster.ask("status")["health"].get("votersAnswering") == 3, 90, 1)


@contextlib.contextmanager
def disturbed(cluster: Cluster, job: dict[str, Any], migrates: bool = True) -> Iterator[None]:
    """Kills the leader, and drains the node of a running job, which continues on another if it `migrates`."""
    await_voters(cluster)
    leader = cluster.leader()
    leader.kill()
    eventually("another leader", lambda: cluster.leader() is not leader)
    if leader.name == job["node"]:
        leader.start()
        await_voters(cluster)
    cluster.admin("node", "drain", job["node"])

    def has_moved() -> bool:
        now = cluster.ask("job", "show", job["id"], user="ada")["job"]
        expect(now["state"] == "running" and now["node"] != job["node"], str(now))
        return True

    try:
        if migrates:
            eventually("the migration", has_moved, 90, 1)
        note(f"killed the leader {leader.name}, and drained {job['node']}")
        yield
    finally:
        cluster.admin("node", "undrain", job["node"])
