"""SlurmEngines: unmodified clients of Slurm's commands, on the first node as their login node."""

import functools
import os
import shutil
import signal

from cluster import Cluster, restorable_unix_user
from engines import lab
from engines.engine import SECONDS, Engine, disturbed, if_installed
from expectations import eventually, expect, note


@functools.cache
def identity(cluster: Cluster) -> str:
    """Completes the setup, and returns a certificate that ada's Unix user can read."""
    # That user may be unable to enter the folder of the programs.
    shutil.copy(cluster.programs / "godwit", lab.shared(cluster))
    lab.administer(cluster, slice(2, None))
    path = shutil.copy(cluster.folder / "ada.pem", cluster.folder / "own.pem")
    os.chown(path, lab.UID, lab.UID)
    return str(path)


def prepare(cluster: Cluster, heading: str, file: str = "configuration.py") -> Engine:
    variables = {"GODWIT_AGENT": cluster.environment()["GODWIT_AGENT"], "GODWIT_IDENTITY": identity(cluster)}
    engine = Engine(cluster, heading, file, variables, ["nsenter", f"--net=/proc/{cluster.ingress.process}/ns/net"])
    engine.variables["PATH"] = engine.run(lab.manual(cluster, "Setup", 1) + 'echo "$PATH"').splitlines()[-1]
    return engine


def snakemake(cluster: Cluster) -> None:
    """Two rules run in turn and one fails; Ctrl-C cancels another."""
    engine = prepare(cluster, "Snakemake", "profiles/default/config.yaml")
    said = engine.run("snakemake --keep-going upper.txt broken.txt", status=1)
    expect("Error in rule broken" in said and "'FAILED'" in said and (engine.folder / "upper.txt").exists(), said)
    expect((engine.folder / "upper.txt").read_text() == "GODWIT\n", "the result is wrong")
    with engine.running("exec snakemake slow.txt", status=None) as process:
        engine.await_step((engine.folder / "starts").exists)
        process.send_signal(signal.SIGINT)
    engine.expect_ends(completed=2, failed=1, cancelled=1)


def dask(cluster: Cluster) -> None:
    """Two workers compute together and report an exception; closing the cluster cancels them."""
    engine = prepare(cluster, "Dask")
    engine.run("python with_dask.py")
    engine.expect_ends(cancelled=2)


def submitit(cluster: Cluster) -> None:
    """An array returns results, a function raises, and a running job is cancelled."""
    engine = prepare(cluster, "submitit")
    engine.run("python with_submitit.py")
    engine.expect_ends(completed=1, failed=1, cancelled=1)


def parsl(cluster: Cluster) -> None:
    """Apps run in a block and one fails; the cleanup cancels the block."""
    engine = prepare(cluster, "Parsl")
    engine.run("python with_parsl.py")
    engine.expect_ends(cancelled=1)


def snakemake_with_faults(cluster: Cluster) -> None:
    """A workflow goes on while the leader is killed and its step's node is drained; the step starts only once."""
    engine = prepare(cluster, "Snakemake", "profiles/default/config.yaml")
    starts = engine.folder / "starts"
    if not (migrates := restorable_unix_user() == lab.UID):
        note("not tried: the migration of a step that is not root's (CAP_SYS_RESOURCE); the drain waits for its end")
    with engine.running("snakemake last.txt") as process:
        step = engine.await_step(starts.exists)
        with disturbed(cluster, step, migrates):
            (engine.folder / "go").touch()
            eventually("the end of the workflow", lambda: process.poll() is not None, SECONDS)
    nodes = [job["node"] for job in engine.jobs() if job["id"] != step["id"]]
    expect(step["node"] not in nodes, "the next step ran on the drained node")
    expect(starts.read_text() == (engine.folder / "last.txt").read_text() == "start\n", starts.read_text())
    engine.expect_ends(completed=2)


CHECKS = if_installed("python", snakemake, dask, submitit, parsl, snakemake_with_faults)
