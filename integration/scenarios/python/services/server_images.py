"""Images of this machine's PostgreSQL, MariaDB, Redis, nginx and Orthanc.

`agents/packaging/prerequisites servers` has those, and its group `triggers` has Orthanc.
"""

import glob
import os
import re
import shutil
import subprocess
from dataclasses import dataclass, field
from pathlib import Path

from cluster import Cluster
from expectations import expect
from paths import REPOSITORY

SERVER_ID = 999
TOOLS = "bash sh cat chmod chown dirname env expr locale mkdir rm sed setpriv sleep"


@dataclass(frozen=True)
class Recipe:
    user: str
    command: list[str]
    # Files and folders of this machine.
    files: list[str]
    # These belong to `user`.
    folders: list[str]
    # For `umoci config`.
    settings: list[str] = field(default_factory=list)
    links: dict[str, str] = field(default_factory=dict)


POSTGRES = max(glob.glob("/usr/lib/postgresql/*"), default="/usr/lib/postgresql")
RECIPES = {
    "postgres": Recipe(
        "postgres",
        ["postgres"],
        [f"{POSTGRES}/bin/{name}" for name in ("postgres", "initdb", "pg_ctl", "psql", "pg_isready")]
        + [f"{POSTGRES}/lib/{name}.so" for name in ("plpgsql", "dict_snowball")]
        + [POSTGRES.replace("/lib/", "/share/"), "/usr/share/zoneinfo/UTC"],
        ["var/lib/postgresql/data", "var/run/postgresql"],
        [f"env=PATH={POSTGRES}/bin:/usr/bin", "env=PGDATA=/var/lib/postgresql/data", "stopsignal=SIGINT"],
    ),
    "mariadb": Recipe(
        "mysql",
        ["mariadbd"],
        [f"/usr/bin/{name}" for name in ("mariadb", "mariadb-install-db", "my_print_defaults", "resolveip", "uname")]
        + ["/usr/sbin/mariadbd", "/usr/share/mysql"],
        ["var/lib/mysql", "run/mysqld"],
    ),
    "redis": Recipe(
        "redis", ["redis-server"], ["/usr/bin/redis-server", "/usr/bin/redis-cli"], ["data"], ["workingdir=/data"]
    ),
    "nginx": Recipe(
        "nginx",
        ["nginx", "-g", "daemon off;"],
        ["/usr/sbin/nginx", "/usr/share/nginx/html"],
        ["etc/nginx", "var/lib/nginx", "var/log/nginx"],
        ["stopsignal=SIGQUIT"],
        {"var/log/nginx/access.log": "/dev/stdout", "var/log/nginx/error.log": "/dev/stderr"},
    ),
    "orthanc": Recipe(
        "orthanc",
        ["Orthanc", "/etc/orthanc"],
        ["/usr/sbin/Orthanc", "/usr/share/zoneinfo/UTC", "/usr/lib/locale/C.utf8", *glob.glob("/usr/share/libdcmtk*")],
        ["etc/orthanc", "var/lib/orthanc/db"],
        links={"etc/localtime": "/usr/share/zoneinfo/UTC"},
    ),
}


def fill(root: Path, name: str, recipe: Recipe) -> None:
    files = [f"/usr/bin/{tool}" for tool in TOOLS.split()] + recipe.files
    expect(all(map(os.path.exists, files)), f"{name} is missing; run agents/packaging/prerequisites servers")
    # ldd fails for the files that are not programs.
    needed = subprocess.run(["ldd", *files], capture_output=True, text=True, check=False).stdout
    libraries = set(re.findall(r"\s(/\S+) \(", needed))
    subprocess.run(["install", "-d", *(root / folder for folder in ("", "etc", "tmp", *recipe.folders))], check=True)
    # One at a time, because cp skips a second path to the same file.
    for path in (*files, *libraries):
        subprocess.run(["cp", "-RL", "--parents", path, root], check=True, umask=0o022)
    shutil.copy(REPOSITORY / "integration/fixtures/entry-points" / name, root / "entry-point")
    (root / "etc/passwd").write_text(f"root:x:0:0::/:/bin/sh\n{recipe.user}:x:{SERVER_ID}:{SERVER_ID}::/:/bin/sh\n")
    (root / "etc/group").write_text(f"root:x:0:\n{recipe.user}:x:{SERVER_ID}:\n")
    for path, mode in {"tmp": 0o1777, "etc/passwd": 0o644, "etc/group": 0o644, "entry-point": 0o755}.items():
        (root / path).chmod(mode)
    for folder in recipe.folders:
        os.chown(root / folder, SERVER_ID, SERVER_ID)
    for path, target in (recipe.links | {"bin": "usr/bin"}).items():
        (root / path).symlink_to(target)


def image(cluster: Cluster, name: str) -> dict[str, str]:
    """The value of the key `image` for one of `RECIPES`."""
    folder = cluster.folder / f"{name}-image"
    archive = folder / "image.tar"
    if not archive.exists():
        recipe = RECIPES[name]
        fill(folder / "root", name, recipe)
        settings = ["entrypoint=/entry-point", *(f"cmd={word}" for word in recipe.command), *recipe.settings]
        for command in (
            ["tar", "-cf", "layer.tar", "-C", "root", "."],
            ["umoci", "init", "--layout", "layout"],
            ["umoci", "new", "--image", "layout"],
            ["umoci", "raw", "add-layer", "--image", "layout", "layer.tar"],
            ["umoci", "config", "--image", "layout", *(f"--config.{setting}" for setting in settings)],
            ["tar", "-cf", archive, "-C", "layout", "."],
        ):
            subprocess.run(command, cwd=folder, check=True)
    return {"ociArchive": str(archive)}
