"""Runs the checks of some modules of this folder, each module in network and process namespaces of its own.

A module has CHECKS, functions that take a `World`, and may have `prepare`, which runs before them. All checks run, also
after a failure. Exit status: 0 all passed; 1 one failed; 3 some only ran out of time.
"""

import argparse
import contextlib
import importlib
import os
import shutil
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

from expectations import Failure, Late
from world import World, make_account

ISOLATED = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
# As the first process of its namespace, the shell reaps orphans.
REAPER = ["sh", "-c", '"$@"; exit $?', "sh"]


def run_checks(name: str, programs: Path, folder: Path, chosen: list[str]) -> int:
    module = importlib.import_module(name)
    world = World(programs, folder)
    prepare = getattr(module, "prepare", None)
    checks = [check for check in module.CHECKS if not chosen or check.__name__ in chosen]
    failures: list[Exception] = []
    for check in [prepare, *checks] if prepare else checks:
        print(f"{name}.{check.__name__}: {check.__doc__}", flush=True)
        began = time.monotonic()
        try:
            check(world)
            print(f"  passed in {time.monotonic() - began:.1f} s", flush=True)
        except Exception as error:  # noqa: BLE001 (an unexpected answer must not stop the other checks)
            failures.append(error)
            print(f"  FAILED: {error if isinstance(error, Failure) else traceback.format_exc()}", flush=True)
            world.describe()
            if check is prepare:
                break
        world.reset()
    return 0 if not failures else 3 if all(isinstance(error, Late) for error in failures) else 1


def remove_cgroups(name: str) -> None:
    """Those of the agents that ran as root."""
    for top in [*Path("/sys/fs/cgroup").glob(f"{name}-*"), *Path("/sys/fs/cgroup").glob(f"*/{name}-*")]:
        for folder, _, _ in os.walk(top, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(folder)


def main() -> int:
    parser = argparse.ArgumentParser(prog="integration/hpc/run", description=__doc__)
    parser.add_argument("--programs", type=Path, required=True, help="the folder with godwit and godwitd")
    parser.add_argument("--check", action="append", default=[], help="run only this check; can be repeated")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("modules", nargs="+")
    options = parser.parse_args()
    if options.inside:
        return run_checks(options.modules[0], options.programs, options.inside, options.check)
    make_account()
    statuses = []
    for module in options.modules:
        folder = Path(tempfile.mkdtemp(prefix="godwit-hpc-"))
        folder.chmod(0o755)
        words = ["--programs", options.programs.resolve(), "--inside", folder, module]
        words += [word for check in options.check for word in ("--check", check)]
        try:
            statuses.append(subprocess.call([*ISOLATED, *REAPER, sys.executable, "-B", __file__, *words]))
        finally:
            remove_cgroups(folder.name)
        if statuses[-1]:
            shutil.rmtree(folder / "bin", ignore_errors=True)
            print(f"The logs of {module} are in {folder}.")
        else:
            shutil.rmtree(folder)
    return 0 if not any(statuses) else 3 if set(statuses) <= {0, 3} else 1


sys.exit(main())
