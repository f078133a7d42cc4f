"""Runs the examples of the manual, with software of this machine in place of their images."""

import json
import re
import shutil
import subprocess
from pathlib import Path

from cluster import Cluster
from expectations import eventually, expect, note
from gangs.gang import FINAL, YIELDING, mpi_program, root, shared
from gangs.scripts import allow_scripts, expect_lines, run_script
from paths import REPOSITORY, WORKLOADS

MANUAL = REPOSITORY / "agents/docs/using/mpi.md"
SOFTWARE = Path("/opt/godwit/multi-node")
SIX_RANKS = "6 ranks on member-0 member-0 member-1 member-1 member-2 member-2"


def block(first_line: str) -> str:
    return next(text for text in re.findall(r"```\w+\n(.*?)```", MANUAL.read_text(), re.DOTALL) if text.startswith(first_line))


def is_installed(name: str) -> bool:
    if not (SOFTWARE / name).exists():
        note(f"not tried: {name} (run integration/scenarios/python/gangs/install)")
    return (SOFTWARE / name).exists()


def run_example(cluster: Cluster, name: str, *software: str, **more: object) -> str:
    folders = [str(SOFTWARE / package) for package in software] + ["/usr"]
    cluster.admin("access", "paths", "add", SOFTWARE)
    keys = more | {
        "image": {"rootfs": str(root(cluster))},
        "mounts": [{"source": folder, "target": folder, "readOnly": True} for folder in folders],
        "env": YIELDING | {"PATH": ":".join(f"{folder}/bin" for folder in folders)},
    }
    lines = [line for line in block(f"name: {name}").splitlines() if not line.startswith("image:")]
    text = "\n".join(lines + [f"{key}: {json.dumps(value)}" for key, value in keys.items()])
    for script in re.findall(r"from: (\w+\.py)", text):
        (cluster.folder / script).write_text(block(f"# {script}"))
    (file := cluster.folder / f"{name}.yaml").write_text(text)
    cluster.jobs.append(job := cluster.ask("job", "submit", file)["id"])
    eventually(f"the end of {name}", lambda: cluster.ask("job", "show", job)["job"]["state"] in FINAL, 400, pause=1)
    logs = cluster.attempt("job", "logs", f"{name}[0]")
    summary = cluster.ask("job", "show", job)["job"]
    expect(summary["state"] == "completed", f"{summary['message']}\n{logs.stdout}{logs.stderr[-6000:]}")
    return logs.stdout


def open_mpi_4(cluster: Cluster) -> None:
    """The job file and the Slurm script, with Debian's Open MPI."""
    for folder in (root(cluster), shared(cluster)):
        shutil.copy(f"{root(cluster)}{mpi_program(cluster, 'ranks')}", folder / "solve")
    expect_lines(run_example(cluster, "solve"), SIX_RANKS)
    expect_lines(run_script(cluster, "manual", block("#!/bin/bash")), "member-2", SIX_RANKS)


def other_mpi(cluster: Cluster, name: str) -> None:
    if not is_installed(name):
        return
    prefix = SOFTWARE / name
    options = [f"-I{prefix}/include", f"-L{prefix}/lib", f"-Wl,-rpath,{prefix}/lib", "-lmpi"]
    subprocess.run(["cc", "-o", root(cluster) / "solve", WORKLOADS / "ranks.c", *options], check=True)
    shutil.copy(root(cluster) / "solve", shared(cluster))
    expect_lines(run_example(cluster, "solve", name), SIX_RANKS)
    text = f"""#!/bin/bash
#SBATCH -N 2
{"srun ./solve || echo wrong mpirun" if name == "mpich" else ""}
PATH={prefix}/bin:$PATH
srun -l ./solve
srun -n1 -l ./solve
mpirun ./solve
srun sh -c 'exec ./solve' || echo refused
"""
    said = run_script(cluster, name, text)
    expect_lines(said, "0: 2 ranks on member-0 member-1", "0: 1 ranks on member-0", "2 ranks on member-0 member-1", "refused")
    expect(said.count("1 ranks") == 1 and "its-own-mpirun" in said, said)


def open_mpi_5(cluster: Cluster) -> None:
    """mpirun and srun with Open MPI 5."""
    other_mpi(cluster, "openmpi5")


def open_mpi_5_on_hosts(cluster: Cluster) -> None:
    """The same program on the nodes' own network."""
    if is_installed("openmpi5"):
        expect_lines(run_example(cluster, "solve", "openmpi5", hostNetwork=True), SIX_RANKS)


def mpich(cluster: Cluster) -> None:
    """mpirun and srun with MPICH, whose ranks do not run alone under Open MPI's mpirun either."""
    other_mpi(cluster, "mpich")


def torchrun(cluster: Cluster) -> None:
    """Two ranks train one weight."""
    if is_installed("torch"):
        expect_lines(run_example(cluster, "train", "torch"), "rank 0 of 2: weight 0.50")


def spark(cluster: Cluster) -> None:
    """An executor on each member adds up a part."""
    if is_installed("torch"):
        said = run_example(cluster, "spark", "torch", "java")
        parts = dict(re.findall(r"\('(member-\d)', (\d+)\)", said))
        expect(len(parts) == 2 and sum(map(int, parts.values())) == 500500, said)


CHECKS = [allow_scripts, open_mpi_4, open_mpi_5, open_mpi_5_on_hosts, mpich, torchrun, spark]
