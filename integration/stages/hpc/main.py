"""Runs the checks of some modules of this folder, each module in network and process namespaces of its own.

A module has CHECKS, functions that take a `World`, and may have `prepare`, which runs before them. All checks run, also
after a failure. Exit status: 0 all passed; 1 one failed; 3 some only ran out of time.
"""

import argparse
import importlib
import shutil
import sys
import tempfile
from pathlib import Path

from checks import FAILED, LATE, PASSED, exit_status, run_checks
from namespaces import run_isolated
from world import World, make_account


def run_module(name: str, programs: Path, folder: Path, chosen: list[str]) -> int:
    module = importlib.import_module(name)
    world = World(programs, folder)
    prepare = getattr(module, "prepare", None)
    checks = [check for check in module.CHECKS if not chosen or check.__name__ in chosen]
    print(f"--- {name}", flush=True)
    return exit_status(run_checks([prepare, *checks] if prepare else checks, world, essential=prepare))


def main() -> int:
    parser = argparse.ArgumentParser(prog="integration/stages/hpc/run", description=__doc__)
    parser.add_argument("--programs", type=Path, required=True, help="the folder with godwit and godwitd")
    parser.add_argument("--check", action="append", default=[], help="run only this check; can be repeated")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("modules", nargs="+")
    options = parser.parse_args()
    if options.inside:
        return run_module(options.modules[0], options.programs, options.inside, options.check)
    make_account()
    statuses = []
    for module in options.modules:
        folder = Path(tempfile.mkdtemp(prefix="godwit-hpc-"))
        folder.chmod(0o755)
        words = ["--programs", options.programs.resolve(), "--inside", folder, module]
        words += [word for check in options.check for word in ("--check", check)]
        statuses.append(run_isolated(__file__, words, cgroups=f"{folder.name}-*"))
        if statuses[-1]:
            shutil.rmtree(folder / "bin", ignore_errors=True)
            print(f"The logs of {module} are in {folder}.")
        else:
            shutil.rmtree(folder)
    return PASSED if not any(statuses) else LATE if set(statuses) <= {PASSED, LATE} else FAILED


if __name__ == "__main__":
    sys.exit(main())
