"""The peer of the benchmark `single-jobs`: nomad_peer.py NOMAD FOLDER PROGRAM STARTS COUNT

It must be the first process of new PID and network namespaces, started by `with-harness`.
Prints the median seconds from `nomad job run` until the job is shown as running, and until its task has started;
then the jobs per second with four submitters.
"""

import json
import os
import shutil
import socket
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from expectations import Failure, eventually
from nomad import AGENT, LOOPBACK

JOB = """
job "%s" {
  type = "batch"
  group "work" {
    ephemeral_disk { size = 10 }
    task "work" {
      driver = "raw_exec"
      config {
        command = "%s"
        args    = ["%s"]
      }
      resources { memory = 32 }
      logs {
        max_files     = 1
        max_file_size = 1
      }
    }
  }
}
"""


def ask(path: str, method: str = "GET") -> Any:
    connection = HTTPConnection(LOOPBACK, 4646, timeout=30)
    try:
        connection.request(method, f"/v1/{path}")
        return json.load(connection.getresponse())
    except (OSError, ValueError) as error:
        raise Failure(f"Nomad does not answer: {error}") from error
    finally:
        connection.close()


def start_agent(nomad: str, folder: Path) -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    shutil.chown(folder, "nobody")
    (folder / "agent.json").write_text(json.dumps(AGENT | {"data_dir": str(folder / "data")}))
    with (folder / "nomad.log").open("w") as log:
        subprocess.Popen(
            [nomad, "agent", "-config", folder / "agent.json"],
            env={"HOME": str(folder), "PATH": "/usr/bin:/usr/sbin"},
            stdout=log,
            stderr=log,
            user="nobody",
            group="nogroup",
            extra_groups=[],
        )
    eventually("the start of Nomad", lambda: any(node["Status"] == "ready" for node in ask("nodes")), 90)


def main(nomad: str, folder: str, program: str, starts: str, count: str) -> None:
    def submit(name: str, argument: str = "true") -> None:
        job = JOB % (name, program, argument)
        command = [nomad, "job", "run", "-detach", "-"]
        subprocess.run(command, input=job, env={}, capture_output=True, text=True, check=True)

    def allocations(name: str, status: str) -> list[dict[str, Any]]:
        return [one for one in ask(f"job/{name}/allocations") if one["ClientStatus"] == status]

    def start(name: str) -> tuple[float, float]:
        began = time.time()
        submit(name, "wait")
        running = eventually(f"the start of {name}", lambda: allocations(name, "running"), pause=0.005)
        shown = time.time()
        ask(f"job/{name}", "DELETE")
        eventually(f"the end of {name}", lambda: allocations(name, "complete"), pause=0.13)
        started = datetime.fromisoformat(running[0]["TaskStates"]["work"]["StartedAt"]).timestamp()
        return shown - began, started - began

    def completed() -> int:
        return sum(job["JobSummary"]["Summary"]["work"]["Complete"] for job in ask("jobs?prefix=short-"))

    start_agent(nomad, Path(folder))
    shown, started = zip(*(start(f"single-{number}") for number in range(int(starts))), strict=True)
    began = time.monotonic()
    with ThreadPoolExecutor(4) as lanes:
        list(lanes.map(submit, (f"short-{number}" for number in range(int(count)))))
    eventually("the end of all jobs", lambda: completed() == int(count), 600, 0.1)
    print(statistics.median(shown), statistics.median(started), int(count) / (time.monotonic() - began))


if __name__ == "__main__":
    if os.getpid() != 1 or len(socket.if_nameindex()) != 1:
        sys.exit(__doc__)
    main(*sys.argv[1:])
