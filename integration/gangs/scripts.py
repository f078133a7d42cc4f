"""Submits batch scripts, which run in the image of `gang`."""

import json
import subprocess
from collections.abc import Sequence
from pathlib import Path

from cluster import Cluster
from expectations import expect
from gang import YIELDING, root, shared


def run_script(cluster: Cluster, name: str, text: str, folders: Sequence[Path] = ()) -> str:
    """Returns the output of a script that must succeed. `folders` of this machine are mounted too."""
    script, output = shared(cluster) / f"{name}.sh", shared(cluster) / f"{name}.out"
    script.write_text(text)
    options = f"--qsub=-V -j oe -o {output}" if "#PBS" in text else f"--sbatch=-o {output}"
    command = [cluster.programs / "godwit", "job", "submit", script, options, "--image", root(cluster), "-o", "json"]
    command += ["--accept", "paths"] + [f"--mount={folder}" for folder in ("/usr", *folders)]
    variables = {key: value for key, value in cluster.environment().items() if key.startswith("GODWIT_")}
    variables |= YIELDING | {"HOME": str(script.parent)}
    done = subprocess.run(command, cwd=script.parent, env=variables, capture_output=True, text=True, timeout=90, check=False)
    expect(done.returncode == 0, f"{name} was refused: {done.stdout}{done.stderr}")
    cluster.jobs.append(json.loads(done.stdout)["id"])
    ended = cluster.attempt("job", "wait", cluster.jobs[-1], "--timeout", "85s")
    written = output.read_text() if output.exists() else ""
    expect(ended.returncode == 0, f"{name}: {ended.stdout}{ended.stderr}{written}")
    return written


def expect_lines(text: str, *lines: str) -> None:
    missing = [line for line in lines if line not in text.splitlines()]
    expect(not missing, f"{missing} not in:\n{text[-6000:]}")
