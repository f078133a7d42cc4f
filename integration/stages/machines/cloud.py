"""A cloud whose API is moto's EC2, and whose instances are the virtual machines."""

import contextlib
import json
import shutil
import subprocess
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from expectations import Failure, eventually, expect
from machine import SUBNET, Machine, on_host

ADDRESS = f"{SUBNET}.254"
URL = f"http://{ADDRESS}:5000"
CREDENTIALS = "[default]\naws_access_key_id = test\naws_secret_access_key = test\n"
# One of the images that moto knows; it stands for the machines' own.
STOCK = {"image": "ami-760aaa0f", "type": "t3.micro"}


class Cloud:
    def __init__(self, machines: Sequence[Machine]) -> None:
        self.machines = {machine.number: machine for machine in machines}
        self.folder = machines[0].lab.folder / "cloud"
        self.failures: list[Exception] = []
        # The image from which each instance was booted.
        self.booted: list[str] = []

    def left(self) -> list[str]:
        """What moto has with Godwit's tag."""
        return (self.folder / "left").read_text().split()

    def obey(self, event: dict[str, Any]) -> None:
        machine, image = self.machines[event["machine"]], self.folder / event["image"]
        if event["state"] == "running":
            if not machine.file("disk").exists():
                self.booted.append(event["image"])
                if image.exists():
                    shutil.copyfile(image, machine.file("disk"))
            machine.seed = f"{URL}/{machine.number}/"
            machine.switch_on()
        elif event["state"] == "stopped":
            # The builder of an image admits nobody by now, and has synced by itself.
            with contextlib.suppress(Failure):
                on_host(*machine.ssh(), "sync")
            machine.switch_off()
        elif event["state"] == "image":
            shutil.copyfile(machine.file("disk"), image)
        elif event["state"] == "terminated":
            machine.discard()

    def follow(self, ending: threading.Event) -> None:
        done = 0
        try:
            while not ending.wait(0.2):
                # The last element is empty, or a line that is still being written.
                for line in (self.folder / "events").read_text().split("\n")[done:-1]:
                    self.obey(json.loads(line))
                    done += 1
        except (Failure, OSError) as error:
            self.failures.append(error)


@contextlib.contextmanager
def running(machines: Sequence[Machine], package: Path) -> Iterator[Cloud]:
    """The package is served at URL/godwit.deb. The machines are without a disk before and after."""
    here, cloud = Path(__file__).parent, Cloud(machines)
    python = on_host(here.parent / "providers/with-clouds", "--python", seconds=900)
    shutil.rmtree(cloud.folder, ignore_errors=True)
    cloud.folder.mkdir()
    for machine in machines:
        machine.discard()
    # Without the environment, so that the server sees no keys of a real cloud.
    command = [*machines[0].lab.inside, "env", "-i", python, "-I", here / "cloud_server.py", cloud.folder]
    command += [package.resolve(), ADDRESS, *map(str, cloud.machines)]
    ending, log = threading.Event(), cloud.folder / "log"
    follower = threading.Thread(target=cloud.follow, args=[ending], daemon=True)
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as server:
        try:
            eventually("moto", lambda: (cloud.folder / "events").exists() or server.poll() is not None, 300)
            expect(server.poll() is None, f"moto has not started: {log.read_text()}")
            follower.start()
            yield cloud
        except Failure as failure:
            consoles = "".join(f"\n--- {machine.name}\n{machine.console()}" for machine in machines)
            raise Failure(f"{failure}\n{cloud.failures or ''}{consoles}") from failure
        finally:
            ending.set()
            server.kill()
            if follower.is_alive():
                follower.join()
            for machine in machines:
                machine.discard()
                machine.seed = None
