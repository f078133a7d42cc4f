"""The peer of `ServiceBenchmark`: Nomad behind Traefik, with the same server and load.

Usage, as root: unshare --net --pid --mount-proc --kill-child with-harness python3 -B nomad.py PREFIX default|tuned

PREFIX comes from `micromamba create -p PREFIX -c conda-forge nomad traefik`, and `nobody` must be able to read it.
Nomad runs as `nobody`, so that it changes no cgroups. Its tasks are then plain processes, which favours it.
"""

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from client import Endpoint, Load
from cluster import compile_web, resident_megabytes
from expectations import eventually, expect, note
from services.failures import seconds_until_replaced

LOOPBACK = "127.0.0.1"
AGENT = {
    "bind_addr": LOOPBACK,
    "disable_update_check": True,
    "advertise": dict.fromkeys(("http", "rpc", "serf"), LOOPBACK),
    "consul": {"auto_advertise": False, "server_auto_join": False, "client_auto_join": False},
    "server": {"enabled": True, "bootstrap_expect": 1},
    "client": {
        "enabled": True,
        "network_interface": "lo",
        "cpu_total_compute": 4000,
        "options": {
            "fingerprint.denylist": "env_aws,env_gce,env_azure,env_digitalocean,consul,vault",
            "driver.allowlist": "raw_exec",
        },
    },
    "plugin": {"raw_exec": {"config": {"enabled": True}}},
}

JOB = """
job "app" {
  group "app" {
    count = 3
    %(tuning)s
    network {
      port "http" {}
    }
    service {
      name     = "app"
      port     = "http"
      provider = "nomad"
      tags     = %(tags)s
      check {
        type     = "http"
        path     = "/healthz"
        interval = "1s"
        timeout  = "1s"
      }
    }
    task "web" {
      driver = "raw_exec"
      config {
        command = "%(web)s"
        args    = ["serve"]
      }
      env {
        PORT    = "${NOMAD_PORT_http}"
        VERSION = "%(version)d"
      }
    }
  }
}
"""
TUNING = 'shutdown_delay = "3s"\nrestart {\n delay = "0s"\n}'
RETRIES = ["traefik.http.middlewares.again.retry.attempts=3", "traefik.http.routers.app.middlewares=again"]


def measure(programs: Path, folder: Path, is_tuned: bool) -> None:
    def start(program: str, *words: str) -> int:
        with (folder / f"{program}.log").open("w") as log:
            account = {"user": "nobody", "group": "nogroup", "extra_groups": []}
            environment = {"HOME": str(folder), "PATH": "/usr/bin:/usr/sbin"}
            return subprocess.Popen(
                [programs / program, *words], env=environment, stdout=log, stderr=log, **account
            ).pid

    def nomad(*words: str, text: str = "") -> str:
        done = subprocess.run(
            [programs / "nomad", *words], input=text, env={}, capture_output=True, text=True, check=False
        )
        expect(done.returncode == 0, f"nomad {words}: {done.stdout}{done.stderr}")
        return done.stdout

    def deploy(version: int) -> None:
        tags = ["traefik.http.routers.app.rule=Host(`app.example.org`)", *(RETRIES if is_tuned else [])]
        keys = {"tuning": TUNING if is_tuned else "", "tags": json.dumps(tags), "web": web, "version": version}
        nomad("job", "run", "-", text=JOB % keys)

    web = compile_web(folder)
    (folder / "agent.json").write_text(json.dumps(AGENT | {"data_dir": str(folder / "data")}))
    processes = [start("nomad", "agent", "-config", str(folder / "agent.json"))]
    eventually("the start of Nomad", lambda: "ready" in nomad("node", "status"))
    options = ["--global.checkNewVersion=false", "--global.sendAnonymousUsage=false"]
    options += [f"--entryPoints.web.address={LOOPBACK}:8000", f"--providers.nomad.watch={str(is_tuned).lower()}"]
    processes.append(start("traefik", *options, f"--providers.nomad.endpoint.address=http://{LOOPBACK}:4646"))
    time.sleep(30)
    note(f"idle, without a service: {resident_megabytes(processes):.0f} MB resident")

    deploy(1)
    endpoint = Endpoint(LOOPBACK, 8000, "app.example.org")
    eventually("the first answer", endpoint.get)
    count, began = int(os.environ.get("GODWIT_UPDATES", "3")), time.monotonic()
    with Load(endpoint, "/slow/20", rate=200) as load:
        for version in range(2, count + 2):
            deploy(version)
    note(f"{count} updates of {(time.monotonic() - began) / count:.1f} s each: {load}")

    eventually("answers of all instances", lambda: len({endpoint.get()["token"] for _ in range(6)}) == 3)
    victim = int(subprocess.check_output(["pgrep", "--exact", "web"]).split()[0])
    with Load(endpoint, "/slow/20", rate=200) as load:
        seconds = seconds_until_replaced(load, 3, victim)
    note(f"kill -9: the replacement answered after {seconds:.2f} s; {load}")


def main(prefix: str = "", settings: str = "") -> None:
    # Without the namespaces, what it starts would outlive it, and could reach other machines.
    if settings not in ("default", "tuned") or os.getpid() != 1 or len(socket.if_nameindex()) != 1:
        sys.exit(__doc__)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        subprocess.run(["chown", "nobody", folder], check=True)
        measure(Path(prefix, "bin").resolve(), Path(folder), settings == "tuned")


if __name__ == "__main__":
    main(*sys.argv[1:])
