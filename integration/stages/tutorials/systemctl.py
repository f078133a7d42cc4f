#!/usr/bin/python3
"""A stand-in for systemctl that starts the agent as its unit does, and waits until the agent reports readiness."""

import json
import socket
import subprocess
import sys
from pathlib import Path

NOTIFY_SOCKET = "/run/systemd/notify"


def start() -> None:
    service = json.loads(Path("/run/systemd/service.json").read_text())
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notifications, open(service["log"], "a") as log:
        notifications.bind(NOTIFY_SOCKET)
        notifications.settimeout(60)
        subprocess.Popen(
            ["godwitd", "run", "--config", "/etc/godwit/agent.yaml"],
            env=service["environment"] | {"NOTIFY_SOCKET": NOTIFY_SOCKET},
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
            cwd="/",
            umask=0o077,
            start_new_session=True,
        )
        while b"READY=1" not in notifications.recv(4096):
            pass


match sys.argv[1:]:
    case ["cat", "godwitd.service"]:
        pass
    case ["enable", "--now", "godwitd.service"]:
        start()
    case ["is-system-running"]:
        print("running")
    case arguments:
        sys.exit(f"the stand-in for systemctl does not know {arguments}")
