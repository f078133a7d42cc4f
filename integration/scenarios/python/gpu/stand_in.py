"""Stand-ins for NVIDIA's driver. `stand_in.py FOLDER NODE=DEVICES ...` compiles them and gives the nodes their devices."""

import json
import subprocess
import sys
import uuid
from pathlib import Path
from typing import Any

from paths import REPOSITORY

HERE = Path(__file__).resolve().parent
VERSION = "580.95.05"
# Where containers get the driver. As with an image of another distribution than the node's, no loader searches it.
LIBRARIES = "/opt/stand-in/lib"


def compile_all(folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    includes = [f"-I{path}" for path in REPOSITORY.glob("Sources/C/*/include")]
    for source in HERE.glob("lib*.c"):
        library, soname = folder / f"{source.stem}.so.{VERSION}", folder / f"{source.stem}.so.1"
        subprocess.run(["cc", "-shared", "-fPIC", *includes, "-o", library, source], check=True)
        library.chmod(0o755)
        soname.symlink_to(library.name)
    (folder / "nvidia-cdi-hook").write_text('#!/bin/sh\necho "$1 ${FROM_JOB:-clean}" >>"$0.calls"\n')
    (folder / "nvidia-cdi-hook").chmod(0o755)
    subprocess.run(["cc", "-static", "-pthread", *includes, "-o", folder / "cuda_job", HERE / "cuda_job.c"], check=True)


def common_edits(folder: Path) -> dict[str, Any]:
    """The hooks and mounts that `nvidia-ctk cdi generate` writes. The libraries have only their full names."""
    calls = [
        f"create-symlinks --link libcuda.so.1::{LIBRARIES}/libcuda.so",
        "create-symlinks --link ../card1::/dev/dri/by-path/pci-0000:01:00.0-card",
        f"enable-cuda-compat --host-driver-version={VERSION}",
        f"update-ldcache --folder {LIBRARIES}",
        "disable-device-node-modification",
    ]
    hook = {"hookName": "createContainer", "path": f"{folder}/nvidia-cdi-hook"}
    options = ["ro", "nosuid", "nodev", "rbind", "rprivate"]
    return {
        "env": ["NVIDIA_VISIBLE_DEVICES=void"],
        "hooks": [hook | {"args": ["nvidia-cdi-hook", *call.split()]} for call in calls],
        "mounts": [
            {"hostPath": f"{folder}/{name}", "containerPath": f"{LIBRARIES}/{name}", "options": options}
            for name in (f"libcuda.so.{VERSION}", f"libnvidia-ml.so.{VERSION}")
        ],
    }


class Driver:
    """The driver of one node. A `device` is a position in `uuids`."""

    def __init__(self, run: Path, node: str) -> None:
        self.node, self.folder = node, run / "gpu-driver" / node

    def _write(self, name: str, text: str) -> None:
        (self.folder / name).parent.mkdir(parents=True, exist_ok=True)
        (self.folder / "next").write_text(text)
        (self.folder / "next").replace(self.folder / name)

    def _lines(self) -> list[list[str]]:
        return [line.split() for line in (self.folder / "devices").read_text().splitlines()]

    def _place(self, device: int) -> tuple[int, int]:
        """The line of its card, and its MIG instance or -1."""
        line = [words[0] for words in self._lines()].index(self.uuids[device])
        parent = int(self._lines()[line][1])
        return (line, -1) if parent < 0 else (parent, line)

    def card(self, device: int) -> str:
        return self._lines()[self._place(device)[0]][0]

    @property
    def uuids(self) -> list[str]:
        """Of the devices that jobs can get: whole cards and MIG slices."""
        parents = {int(words[1]) for words in self._lines()}
        return [words[0] for line, words in enumerate(self._lines()) if line not in parents]

    def set_devices(self, cards: str) -> None:
        """In GiB: `80,10+20` is a whole card, and one with two MIG slices."""
        lines: list[str] = []
        described: list[dict[str, Any]] = []

        def add(name: str, parent: int, size: int, is_usable: bool = True) -> None:
            kind = "GPU" if parent < 0 else "MIG"
            identity = f"{kind}-{uuid.uuid5(uuid.NAMESPACE_DNS, f'{name}.{self.node}')}"
            lines.append(f"{identity} {parent} {size << 10} Stand-in {kind} {size}GB\n")
            (self.folder / identity).mkdir(parents=True, exist_ok=True)
            if is_usable:
                node = {"path": f"/dev/nvidia{len(described)}", "hostPath": "/dev/null"}
                edits = {"deviceNodes": [node], "env": [f"STAND_IN_GPU_{len(described)}={identity}"]}
                described.append({"name": name, "containerEdits": edits})

        for index, card in enumerate(cards.split(",")):
            sizes, line = [int(size) for size in card.split("+")], len(lines)
            add(str(index), -1, sum(sizes), is_usable="+" not in card)
            for slot, size in enumerate(sizes if "+" in card else []):
                add(f"{index}:{slot}", line, size)
        specification = {"cdiVersion": "0.5.0", "kind": "nvidia.com/gpu", "devices": described}
        self._write("cdi/nvidia.json", json.dumps(specification | {"containerEdits": common_edits(self.folder.parent)}))
        self._write("devices", "".join(lines))

    def use(self, device: int, process: int, mebibytes: int, percent: int = 0, is_mps: bool = False) -> None:
        self._write(f"{self.uuids[device]}/{process}", f"{mebibytes << 20} {percent}{' mps' * is_mps}")

    def xid(self, device: int, number: int) -> None:
        card, instance = self._place(device)
        with (self.folder / "events").open("a") as events:
            events.write(f"{card} {number} {instance}\n")

    def set_recovery(self, device: int, action: int) -> None:
        """0 is none, 1 a reset, 2 a reboot, 4 a reset when the jobs have ended."""
        self._write(f"{self.card(device)}/recovery", str(action))

    def switch(self, name: str, is_on: bool) -> None:
        """`hang`, `limits` or `UUID/lost`."""
        if is_on:
            self._write(name, "")
        else:
            (self.folder / name).unlink(missing_ok=True)


def main(run: str, *nodes: str) -> None:
    compile_all(Path(run, "gpu-driver"))
    for node, cards in (word.split("=") for word in nodes):
        Driver(Path(run), node).set_devices(cards)


if __name__ == "__main__":
    main(*sys.argv[1:])
