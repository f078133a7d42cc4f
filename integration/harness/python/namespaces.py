"""Runs a stage in namespaces whose end stops its processes and undoes its mounts, and where no port is the machine's."""

import contextlib
import os
import subprocess
import sys
from pathlib import Path

UNSHARE = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
# As the first process of its namespace, the shell reaps orphans.
REAPER = ["bash", "-c", '"$@"; exit', "-"]


def run_isolated(script: str, words: list[str | Path], cgroups: str) -> int:
    """Returns the status of a Python script. `cgroups` is a pattern for those that its agents leave."""
    try:
        return subprocess.call([*UNSHARE, *REAPER, sys.executable, "-B", script, *words])
    finally:
        root = Path("/sys/fs/cgroup")
        for top in [*root.glob(cgroups), *root.glob(f"*/{cgroups}")]:
            for folder, _, _ in os.walk(top, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(folder)
