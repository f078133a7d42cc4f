"""Machines with other files than this one's, the relocatable archive, and Apptainer."""

import os
import pwd
import shutil
import subprocess
from pathlib import Path
from typing import Any

from expectations import eventually, expect
from paths import REPOSITORY
from rootless_node import Client
from world import USER, Daemon, Host, World

CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "godwit"
APPTAINER = CACHE / "apptainer"
DEFINITION = """Bootstrap: localimage
From: {root}
%environment
    export COLOUR=grey SHAPE=round PATH="/opt/tool:$PATH"
%runscript
    echo "$COLOUR and $SHAPE, $# arguments: $1"
"""


class Machine(Host):
    """A mount namespace in the network of `home`; `script` prepares it as root, with `words` as its arguments."""

    def __init__(self, world: World, script: str, *words: object, home: Path, has_user_namespace: bool = False) -> None:
        self.world, self.home, self.namespaces = world, home, ["--mount"]
        # Only in a network of its own may a user namespace mount /sys.
        self.namespaces += ["--user", "--net"] if has_user_namespace else []
        self.path = world.variables["PATH"]
        self.own_variables: dict[str, str] = {}
        # The shell waits for the map, and becomes root with the next program. `read` then keeps the namespaces.
        outer = ["unshare", "--user", "--net", "sh", "-c", 'read -r _; exec "$@"', "sh"] if has_user_namespace else []
        inner = ["unshare", "--mount", "bash", "-ec", f"{script}\necho ready; read -r _", "bash", *map(str, words)]
        self.process = subprocess.Popen([*outer, *inner], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.holder = self.process.pid
        assert self.process.stdin and self.process.stdout
        if has_user_namespace:
            own = os.readlink("/proc/self/ns/user")
            eventually("a user namespace", lambda: os.readlink(f"/proc/{self.holder}/ns/user") != own, pause=0.01)
            for name in ("uid_map", "gid_map"):
                Path(f"/proc/{self.holder}/{name}").write_text("0 0 4294967295")
            self.process.stdin.write(b"\n")
        expect(self.process.stdout.readline() == b"ready\n", "the machine could not be prepared (see above)")

    def _call(self, words: tuple[object, ...], root: bool, variables: dict[str, str] | None) -> dict[str, Any]:
        account = pwd.getpwnam("root" if root else USER)
        command = [str(shutil.which("nsenter")), f"--target={self.holder}", *self.namespaces, f"--wdns={self.home}"]
        command += [f"--setuid={account.pw_uid}", f"--setgid={account.pw_gid}"]
        environment = {"PATH": self.path, "HOME": "/root" if root else str(self.home)}
        return {"args": [*command, *map(str, words)], "env": environment | self.own_variables | (variables or {})}


def start_alone(host: Host, name: str, port: int, *settings: str) -> tuple[Client, Daemon]:
    """Starts a cluster of one node as the ordinary account, as the manual says."""
    words = [word for setting in ("listen.address=127.0.0.1", *settings) for word in ("--set", setting)]
    host.run("godwitd", "init", "--name", name, "--port", port, *words)
    agent = host.start(name, "godwitd", "run")
    client = Client(host.world, host, {})
    eventually(f"the node {name}", lambda: '"alive"' in client.run("node", "list", "-o", "json"), 90, pause=0.02)
    return client, agent


def build_archive(world: World, *options: str) -> Path:
    words = [REPOSITORY / "agents/packaging/build-archive", "--binaries", world.built, "--output", world.folder, *options]
    return Path(subprocess.check_output(words, text=True).strip())


def find_apptainer(world: World) -> Path:
    """Mounts its installation where the ordinary account reaches it; ends the module if there is none."""
    if not APPTAINER.exists():
        print("not tried: Apptainer (install micromamba, and run integration/stages/hpc/install)")
        raise SystemExit
    folder = world.folder / "apptainer"
    folder.mkdir()
    world.home.run("mount", "--bind", APPTAINER, folder, root=True)
    return folder / "bin/apptainer"


def build_sif(world: World, apptainer: Path) -> Path:
    """Has Apptainer make a SIF file of the folder of `make_image`, with a program that only its PATH finds."""
    root, definition, image = world.folder / "image", world.folder / "image.def", world.folder / "image.sif"
    (root / "opt/tool").mkdir(parents=True)
    (root / "opt/tool/paint").write_text('#!/bin/sh\necho "painted $COLOUR"\n')
    (root / "opt/tool/paint").chmod(0o755)
    definition.write_text(DEFINITION.format(root=root))
    world.home.run(apptainer, "--quiet", "build", "--disable-cache", image, definition, root=True)
    return image


def expect_sif_runs(client: Client, image: object) -> None:
    """The runscript gets the arguments as they are, and the job's variables win over `%environment`."""
    said = client.run("run", "-e", "SHAPE=flat", image, "$(id) 'a", "b")
    expect(said == "grey and flat, 2 arguments: $(id) 'a\n", f"the runscript said {said!r}")
    job = client.start("paint", "paint; sleep 600", image=str(image))
    expect(eventually("a line", job.lines) == ["painted grey"], f"the command said {job.lines()}")
    expect(job.do("exec", "--", "paint") == "painted grey\n", "`job exec` lacks the image's environment")
    job.do("cancel", "--grace", "1ms")
    job.ended("cancelled")
