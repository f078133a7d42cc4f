"""The user `ada` with a shared folder, an image and a web server, as `using/engines.md` sets them up."""

import contextlib
import functools
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from cluster import Cluster
from paths import REPOSITORY
from web import server

MANUAL = REPOSITORY / "agents/docs/using"
# `nobody`, because the engines look their user up.
UID = 65534
# The address of the scenario itself in the site north.
HOST = "10.1.0.250"
# What the checks and Cromwell's wrapper script run.
TOOLS = "bash sh cat chmod date env find grep id ln ls mkdir mkfifo mktemp mv rm sleep sync tee touch tr wc xargs"


def own_folder(path: Path) -> Path:
    path.mkdir(exist_ok=True)
    os.chown(path, UID, UID)
    return path


def manual(cluster: Cluster, heading: str, number: int = 0, page: str = "engines.md") -> str:
    """A block of code below a heading, with this scenario's shared folder and Unix user."""
    section = (MANUAL / page).read_text().split(f"# {heading}\n")[1]
    block = re.findall(r"^```\w*\n(.*?)^```", section, re.DOTALL | re.MULTILINE)[number]
    return block.replace("/shared", f"{cluster.folder}/shared").replace("1000:1000", f"{UID}:{UID}")


def administer(cluster: Cluster, lines: slice) -> None:
    """Runs some of the manual's commands for the administrator."""
    for line in manual(cluster, "Setup").splitlines()[lines]:
        cluster.admin(*line.split()[1:])


@functools.cache
def shared(cluster: Cluster) -> Path:
    os.umask(0o022)
    cluster.folder.chmod(0o711)
    folder = own_folder(cluster.folder / "shared")
    administer(cluster, slice(2))
    return folder


@functools.cache
def image(cluster: Cluster) -> str:
    """An OCI layout with this machine's shell and tools."""
    layout, root = shared(cluster) / "layout", cluster.folder / "tools"
    for name in ("bin", "tmp"):
        (root / name).mkdir(parents=True)
    programs = [shutil.copy(f"/usr/bin/{name}", root / "bin") for name in TOOLS.split()]
    libraries = set(re.findall(r"(/\S+) \(0x", subprocess.check_output(["ldd", *programs], text=True)))
    subprocess.run(["cp", "--parents", "--dereference", *libraries, root], check=True)
    script = (
        'umoci init --layout "$0"; umoci new --image "$0:1"; umoci insert --image "$0:1" "$1" /; chmod -R a+rX "$0"'
    )
    subprocess.run(["sh", "-ec", script, layout, root], check=True)
    return str(layout)


def token(cluster: Cluster, user: str = "ada") -> str:
    return server.create_token(cluster, user)["secret"]


@contextlib.contextmanager
def web(cluster: Cluster) -> Iterator[server.Client]:
    """A client of a new web server, with a token of ada's."""
    with server.shared_server(cluster) as anonymous:
        yield anonymous.with_token(token(cluster))


def tes_variables(client: server.Client) -> dict[str, str]:
    return {"TES_URL": client.url.rstrip("/"), "TES_TOKEN": client.headers["Authorization"].removeprefix("Bearer ")}
