"""The checks of a scenario of services: main.py MODULE PROGRAMS FOLDER NODE=ADDRESS=PID ...

`Scenarios/Services.swift` starts the agents, and removes everything afterwards. All checks run, also after a failure.
GODWIT_CHECKS can name some of them. Exit status: 0 all passed; 1 one failed; 3 some only ran out of time.
"""

import importlib
import os
import subprocess
import sys
import time
import traceback
from pathlib import Path

from cluster import Cluster, Node, reachable
from expectations import Failure, Late


def main(module: str, programs: str, folder: str, *agents: str) -> int:
    words = [agent.split("=") for agent in agents]
    nodes = [Node(Path(folder, name), address, int(process)) for name, address, process in words]
    cluster = Cluster(Path(programs), Path(folder), nodes)
    checks = importlib.import_module(module).CHECKS
    chosen = os.environ.get("GODWIT_CHECKS", "").split()
    failures: dict[str, Exception] = {}
    for check in checks:
        if chosen and check.__name__ not in chosen and check is not reachable:
            continue
        print(f"{check.__name__}: {check.__doc__}", flush=True)
        began = time.monotonic()
        try:
            check(cluster)
            print(f"  passed in {time.monotonic() - began:.1f} s", flush=True)
        except Exception as error:  # noqa: BLE001 (an unexpected answer must not stop the other checks)
            failures[check.__name__] = error
            print(f"  FAILED: {error if isinstance(error, Failure) else traceback.format_exc()}", flush=True)
            cluster.describe()
            # Without a first service that answers, the other checks would only wait for their timeouts.
            if check is reachable:
                break
        cluster.reset()
    for name, error in failures.items():
        print(f"{name}: {error}", file=sys.stderr)
    is_late = all(isinstance(error, Late | subprocess.TimeoutExpired) for error in failures.values())
    return 0 if not failures else 3 if is_late else 1


sys.exit(main(*sys.argv[1:]))
