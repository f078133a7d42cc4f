"""Submits batch scripts. They run with the node's own programs."""

import json
import shutil
import subprocess

from cluster import Cluster
from expectations import expect
from gangs.gang import YIELDING, mpi_program, root, shared


def allow_scripts(cluster: Cluster) -> None:
    """Scripts may run on the nodes, and get a folder with the MPI program `ranks`."""
    # A script sees whole allowed folders, but not that of the scenario, which has the state of the agents.
    cluster.admin("access", "paths", "add", shared(cluster), "--writable")
    cluster.admin("access", "scripts", "--on-nodes")
    shutil.copy(f"{root(cluster)}{mpi_program(cluster, 'ranks')}", shared(cluster))


def run_script(cluster: Cluster, name: str, text: str) -> str:
    """Returns the output of a script that must succeed."""
    script, output = shared(cluster) / f"{name}.sh", shared(cluster) / f"{name}.out"
    script.write_text(text)
    options = f"--qsub=-V -j oe -o {output}" if "#PBS" in text else f"--sbatch=-o {output}"
    command = [cluster.programs / "godwit", "job", "submit", script, options, "-o", "json"]
    variables = {key: value for key, value in cluster.environment().items() if key.startswith("GODWIT_")}
    variables |= YIELDING | {"HOME": str(script.parent)}
    done = subprocess.run(command, cwd=script.parent, env=variables, capture_output=True, text=True, timeout=90, check=False)
    expect(done.returncode == 0, f"{name} was refused: {done.stdout}{done.stderr}")
    cluster.jobs.append(json.loads(done.stdout)["id"])
    ended = cluster.attempt("job", "wait", cluster.jobs[-1], "--timeout", "85s")
    written = output.read_text() if output.exists() else cluster.attempt("job", "logs", cluster.jobs[-1]).stderr
    expect(ended.returncode == 0, f"{name}: {ended.stdout}{ended.stderr}{written}")
    return written


def expect_lines(text: str, *lines: str) -> None:
    missing = [line for line in lines if line not in text.splitlines()]
    expect(not missing, f"{missing} not in:\n{text[-6000:]}")
