#!/usr/bin/python3
"""A stand-in for systemctl, which runs the installed units of Godwit as their files say, without restarting them."""

import contextlib
import os
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

RUNTIME = Path("/run/systemd")
# Variables for all units, like systemd's DefaultEnvironment.
DEFAULTS = RUNTIME / "environment"


def assignments(file: Path) -> dict[str, str]:
    return dict(line.split("=", 1) for line in file.read_text().splitlines() if "=" in line and line[0] != "#")


class Unit:
    def __init__(self, name: str) -> None:
        self.name = name.removesuffix(".service")
        self.file = Path(f"/usr/lib/systemd/system/{self.name}.service")
        self.link = Path(f"/etc/systemd/system/multi-user.target.wants/{self.name}.service")
        self.record = RUNTIME / f"{self.name}.pid"

    def process(self) -> int:
        with contextlib.suppress(OSError):
            number = int(self.record.read_text())
            status = Path(f"/proc/{number}/status").read_text()
            return 0 if "State:\tZ" in status and "Threads:\t1\n" in status else number
        return 0

    def note(self, event: str) -> None:
        with Path("/var/log/units").open("a") as log:
            log.write(f"{time.monotonic()} {self.name} {event}\n")

    def start(self) -> None:
        if self.process():
            return
        keys = assignments(self.file)
        variables = assignments(DEFAULTS) if DEFAULTS.exists() else {}
        variables |= assignments(Path(keys["EnvironmentFile"].removeprefix("-")))
        environment = {key: value.strip('"') for key, value in variables.items()}
        environment["STATE_DIRECTORY"] = f"/var/lib/{keys['StateDirectory']}"
        Path(environment["STATE_DIRECTORY"]).mkdir(mode=0o700, exist_ok=True)
        credentials = RUNTIME / f"{self.name}.credentials"
        if "LoadCredential" in keys:
            prefix, folder = keys["LoadCredential"].split(":")
            shutil.rmtree(credentials, ignore_errors=True)
            credentials.mkdir(mode=0o700)
            for file in Path(folder).iterdir():
                shutil.copy(file, credentials / f"{prefix}_{file.name}")
            environment["CREDENTIALS_DIRECTORY"] = str(credentials)
        command = []
        for word in shlex.split(keys["ExecStart"].replace("%d", str(credentials))):
            command += environment[word[1:]].split() if word[0] == "$" else [word]
        address = RUNTIME / f"{self.name}.notify"
        address.unlink(missing_ok=True)
        with (
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notifications,
            Path(f"/var/log/{self.name}.log").open("a") as log,
        ):
            notifications.bind(str(address))
            notifications.settimeout(0.1)
            process = subprocess.Popen(
                command,
                env=environment | {"NOTIFY_SOCKET": str(address)},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                cwd="/",
                umask=0o077,
                start_new_session=True,
            )
            self.record.write_text(str(process.pid))
            while keys["Type"] == "notify":
                with contextlib.suppress(TimeoutError):
                    if b"READY=1" in notifications.recv(4096):
                        break
                if process.poll() is not None:
                    sys.exit(f"Job for {self.name}.service failed.")
        self.note("started")

    def stop(self) -> None:
        if number := self.process():
            self.note("stopping")
            os.kill(number, signal.SIGTERM)
            while self.process():
                time.sleep(0.02)


def perform(verb: str, unit: Unit) -> bool:
    if not unit.file.exists():
        return verb == "try-restart"
    match verb:
        case "cat" | "reset-failed":
            pass
        case "is-active":
            return bool(unit.process())
        case "is-enabled":
            return unit.link.is_symlink()
        case "show":
            print(unit.process())
        case "enable":
            unit.link.parent.mkdir(parents=True, exist_ok=True)
            if not unit.link.is_symlink():
                unit.link.symlink_to(unit.file)
        case "disable":
            unit.link.unlink(missing_ok=True)
        case "start":
            unit.start()
        case "stop":
            unit.stop()
        case "restart" | "try-restart":
            if verb == "restart" or unit.process():
                unit.stop()
                unit.start()
        case _:
            sys.exit(f"the stand-in for systemctl does not know {verb}")
    return True


def main() -> int:
    verb, *names = [word for word in sys.argv[1:] if word[0] != "-" and word != "MainPID"]
    if verb == "is-system-running":
        print("running")
    verbs = [verb, {"enable": "start", "disable": "stop"}[verb]] if "--now" in sys.argv else [verb]
    results = [perform(verb, Unit(name)) for name in names for verb in verbs]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
