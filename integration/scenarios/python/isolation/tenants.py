"""Users with the role `submit`, and their jobs."""

import contextlib
import json
import subprocess
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import Cluster
from expectations import eventually, expect
from paths import WORKLOADS

PORT = 8080
FIRST_ID = 0x7000_0000
HERE, THERE = {"node": "north3"}, {"node": "north2"}


def enrol(cluster: Cluster, user: str) -> None:
    if not (identity := cluster.folder / f"{user}.pem").exists():
        cluster.admin(
            "ca", "issue", "--folder", cluster.folder / "ca", "--user", user, "--role", "submit", "--out", identity
        )


def image(cluster: Cluster) -> str:
    """An archive with `web` and `tenant`. It is uploaded, so its users need no Unix user."""
    archive = cluster.folder / "tenant.tar"
    if not archive.exists():
        source = WORKLOADS / "tenant.c"
        subprocess.run(["cc", "-O1", "-static", "-Wl,-w", "-o", cluster.root / "tenant", source], check=True)
        with tarfile.open(archive, "w") as packed:
            for name in ("web", "tenant"):
                packed.add(cluster.root / name, name)
    return str(archive)


def oci_image(archive: Path | str) -> str:
    """Makes an OCI layout of a root file system archive, which `godwit run` does not take."""
    layout = str(archive).removesuffix(".tar")
    script = 'umoci init --layout "$0"; umoci new --image "$0"; umoci raw add-layer --image "$0" "$1"'
    subprocess.run(["sh", "-ec", script, layout, archive], check=True)
    # umoci keeps its files private, and an allowed path is read as the Unix user.
    subprocess.run(["chmod", "-R", "a+rX", layout], check=True)
    return layout


def document(cluster: Cluster, name: str, *command: object, **keys: Any) -> str:
    words = [str(word) for word in command] or ["/web", "serve"]
    plain = {"name": name, "image": {"rootfsArchive": image(cluster)}, "command": words, "env": {"PORT": str(PORT)}}
    return json.dumps(plain | {"resources": {"cpus": 0.1}} | keys)


class Job:
    """A job of one user, by default a web server."""

    def __init__(self, cluster: Cluster, user: str, name: str, /, *command: object, **keys: Any) -> None:
        enrol(cluster, user)
        self.cluster, self.user, self.name = cluster, user, name
        text = document(cluster, name, *command, **keys)
        self.id = json.loads(cluster.godwit("job", "submit", "-", "--output", "json", text=text, user=user))["id"]
        cluster.jobs.append(self.id)

    def command(self, verb: str, *words: object) -> str:
        return self.cluster.godwit("job", verb, self.id, *words, user=self.user)

    def summary(self) -> dict[str, Any]:
        return json.loads(self.command("show", "--output", "json"))["job"]

    def await_state(self, state: str) -> dict[str, Any]:
        def reached() -> dict[str, Any]:
            summary = self.summary()
            expect(summary["state"] == state, f"it is {summary['state']}: {summary.get('message')}")
            return summary

        return eventually(f"the state {state} of {self.name}", reached)

    @property
    def address(self) -> str:
        return self.await_state("running")["address"].partition("/")[0]

    def attempt(self, *words: object) -> str | None:
        """Runs `tenant` in its container; None if that could not do it."""
        done = self.cluster.attempt("job", "exec", self.id, "--", "/tenant", *words, user=self.user)
        expect(
            done.returncode in (0, 1) and not done.stderr, f"`job exec` exited with {done.returncode}: {done.stderr}"
        )
        return done.stdout.strip() if done.returncode == 0 else None

    def reaches(self, address: str, port: int = PORT) -> bool:
        return self.attempt("connect", address, port) is not None

    def await_reaching(self, address: str, port: int = PORT) -> None:
        eventually(f"a connection from {self.name} of {self.user} to {address}", lambda: self.reaches(address, port))

    def answer(self) -> dict[str, Any]:
        """Of its own server, through its loopback interface."""
        return eventually("an answer", lambda: json.loads(self.command("exec", "--", "/web", "get", "127.0.0.1", PORT)))

    def node_user(self) -> int:
        """As whom the node's kernel runs its first process."""
        return node_user(self.cluster, self.await_state("running"))


def node_user(cluster: Cluster, summary: dict[str, Any]) -> int:
    """As whom the node's kernel runs the first process of a job."""
    folder = cluster.folder / summary["node"] / f"state/containers/{summary['id']}-{summary['incarnation']}"
    process = (folder / "init").read_text().split()[1]
    return int(Path(f"/proc/{process}/status").read_text().partition("Uid:")[2].split()[0])


def await_no_jobs(cluster: Cluster) -> None:
    """Cancels the jobs of a check, and waits until their containers are removed."""
    cluster.reset()
    containers = Path(f"/proc/{cluster.ingress.process}/root{cluster.ingress.folder}/state/containers")
    eventually("the removal of all containers", lambda: not list(containers.iterdir()))


@contextlib.contextmanager
def agent_within(cluster: Cluster, *command: str) -> Iterator[None]:
    """Runs the only agent through a command that gives it namespaces of its own."""
    node = cluster.ingress
    await_no_jobs(cluster)
    node.kill()
    node.start(within=command)
    try:
        eventually("an answer of the agent", lambda: cluster.godwit("job", "list"))
        yield
    finally:
        await_no_jobs(cluster)
        node.kill()
        node.start()
        eventually("an answer of the agent", lambda: cluster.godwit("job", "list"))


@contextlib.contextmanager
def own_user_namespace() -> Iterator[list[str]]:
    """Gives the command that enters a user namespace, whose limits can change without affecting the machine."""
    with subprocess.Popen(["unshare", "--user", "--mount", "cat"], stdin=subprocess.PIPE) as holder:
        own = Path("/proc/self/ns/user").readlink()
        eventually("a user namespace", lambda: Path(f"/proc/{holder.pid}/ns/user").readlink() != own)
        # Not all IDs, or runc would expect to have the rights of the initial namespace.
        for name in ("uid_map", "gid_map"):
            Path(f"/proc/{holder.pid}/{name}").write_text("0 0 4294967294")
        yield ["nsenter", f"--target={holder.pid}", "--user", "--mount"]


def expect_same_program(job: Job, token: str) -> None:
    expect(job.answer()["token"] == token, "the program has begun anew")
    expect(job.attempt("read", "/kept") == "written", "its file is lost")
    expect(job.node_user() == FIRST_ID, "it has lost its user namespace")
