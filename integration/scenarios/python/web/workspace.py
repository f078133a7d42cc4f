"""A cluster with users, homes and templates, and the workspaces on it."""

import contextlib
import functools
import http.client
import json
import os
import re
import socket
import ssl
import subprocess
import sysconfig
import urllib.parse
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, Cluster, python_root
from expectations import eventually, expect
from web.server import PAGES, Client, Reply

JUPYTER = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "godwit/jupyter")
NAVIGATION = {"Sec-Fetch-Dest": "document", "Sec-Fetch-Mode": "navigate"}


@functools.cache
def prepare(cluster: Cluster) -> None:
    """Ada and Bo share an account and its work, and have homes that all nodes reach."""
    identity = cluster.folder / "bo.pem"
    cluster.admin(
        "ca", "issue", "--folder", cluster.folder / "ca", "--user", "bo", "--role", "submit", "--out", identity
    )
    cluster.admin("account", "set", "lab", "--add-member", "ada", "--add-member", "bo", "--share-work")
    # Root, whose cache folder has JupyterLab, and whose processes CRIU restores without CAP_SYS_RESOURCE.
    for user in ("ada", "bo"):
        cluster.admin("access", "unix-users", "set", user, "0:0", "--allow-root")
    (cluster.folder / "storage").mkdir()
    cluster.admin(
        "volume", "storage", "set", "shared", cluster.folder / "storage", "--site", "north", "--home", "1GiB"
    )


def home(cluster: Cluster) -> Path:
    return next(cluster.folder.glob("storage/godwit-volumes/ada/home.*"))


@functools.cache
def own_programs(cluster: Cluster) -> dict[str, Any]:
    """The keys that let a template run this machine's programs, since the tests reach no registry."""
    expect(JUPYTER.exists(), "JupyterLab is missing; run integration/scenarios/python/web/tools install-workspaces")
    root, folders = python_root(cluster), ["/usr", "/etc/fonts", "/etc/xdg", "/etc/alternatives", str(JUPYTER)]
    (root / "tmp").mkdir()
    (root / "tmp").chmod(0o1777)
    for path in (root, *folders):
        cluster.admin("access", "paths", "add", path)
    return {
        "image": {"rootfs": str(root)},
        "mounts": [{"source": path, "target": path, "readOnly": True} for path in folders],
    }


def jupyter_image(cluster: Cluster) -> dict[str, Any]:
    """The keys of a template whose image has this machine's JupyterLab; without mounts it gets a user namespace."""
    library = Path(sysconfig.get_path("stdlib"))
    programs = [f"/usr/bin/{name}" for name in ("python3", "bash", "mkdir", "grep")]
    binaries = [*programs, *library.rglob("*.so"), *JUPYTER.rglob("*.so")]
    needed = subprocess.run(["ldd", *binaries], capture_output=True, text=True, check=False).stdout
    libraries = set(re.findall(r"\s(/(?:usr/)?lib\S+) \(", needed))
    archive = cluster.folder / "jupyter.tar"
    paths = [
        str(path)[1:]
        for path in (*programs, "/bin/bash", *libraries, library, JUPYTER / "lib", JUPYTER / "share", JUPYTER / "etc")
    ]
    subprocess.run(["tar", "-chf", archive, "-C", "/", *paths], check=True)
    # Python finds its virtual environment by these links.
    subprocess.run(["tar", "-rf", archive, "-C", "/", f"{JUPYTER}/bin"[1:], f"{JUPYTER}/pyvenv.cfg"[1:]], check=True)
    cluster.admin("access", "paths", "add", archive)
    return {"image": {"rootfsArchive": str(archive)}, "mounts": []}


def shipped(cluster: Cluster, name: str, **keys: Any) -> dict[str, Any]:
    # Scenarios without the browser's Python environment also use this module.
    import yaml

    template = yaml.safe_load((PAGES.parent / f"workspaces/{name}.yaml").read_text())
    template["env"]["PATH"] = f"{JUPYTER}/bin:/usr/bin"
    return template | own_programs(cluster) | keys


class Workspace:
    """One of Ada's."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.name = cluster, name

    def command(self, verb: str, *words: object, status: int = 0) -> str:
        return self.cluster.godwit("workspace", verb, self.name, *words, user="ada", status=status)

    def open(self, *words: object) -> dict[str, Any]:
        return json.loads(self.command("open", "--detach", "-o", "json", *words))

    def show(self) -> dict[str, Any]:
        listed = self.cluster.ask("workspace", "list", user="ada").get("workspaces", [])
        return next((one for one in listed if (one["user"], one["name"]) == ("ada", self.name)), {})

    def await_state(self, state: str) -> None:
        eventually(f"the state {state} of {self.name}", lambda: self.show()["state"] == state, seconds=120, pause=0.5)

    def history(self) -> str:
        return self.cluster.godwit("job", "explain", self.show()["jobId"], "--all", user="ada")

    def link(self, api: Client) -> str:
        return api.ask("POST", f"workspaces/{self.name}/link")["url"]


@contextlib.contextmanager
def offered(cluster: Cluster, template: dict[str, Any]) -> Iterator[Workspace]:
    """Stores a template, and afterwards removes it with all workspaces."""
    prepare(cluster)
    cluster.admin("workspace", "template", "apply", "-", text=json.dumps(template))
    workspace = Workspace(cluster, template["workspace"])
    try:
        yield workspace
    except Exception:
        if job := workspace.show().get("jobId"):
            print(workspace.history(), cluster.attempt("job", "logs", job, "--tail", 30, user="ada"), flush=True)
        raise
    finally:
        for one in cluster.ask("workspace", "list", "--all-users", user=ADMINISTRATOR).get("workspaces", []):
            cluster.admin("workspace", "remove", f"{one['user']}/{one['name']}")
        cluster.admin("workspace", "template", "remove", workspace.name)


@contextlib.contextmanager
def drained(cluster: Cluster, node: str) -> Iterator[None]:
    cluster.admin("node", "drain", node)
    try:
        yield
    finally:
        cluster.admin("node", "undrain", node)


def await_copy(cluster: Cluster, job: str) -> None:
    def count_holders() -> int:
        newest = cluster.ask("checkpoint", "list", job, user="ada")["checkpoints"][-1]
        return len(newest["checkpoint"].get("holders", []))

    eventually("a copy of the newest checkpoint", lambda: count_holders() > 1, pause=0.5)


class Visitor:
    """Follows a link to a workspace as a browser does; the server is on the loopback."""

    def __init__(self, link: str, trusted: Path | None = None) -> None:
        address = urllib.parse.urlsplit(link)
        self.host, self.port, self.trusted = address.netloc, address.port, trusted
        self.entrance, self.cookie = f"{address.path}?{address.query}", ""
        reply = self.request(self.entrance)
        expect(reply.status == 303, f"the link gave {reply.status}: {reply.body!r}")
        self.setting = reply.headers["Set-Cookie"]
        self.cookie = self.setting.split(";")[0]

    def connect(self) -> socket.socket:
        plain = socket.create_connection(("127.0.0.1", self.port), 60)
        if not self.trusted:
            return plain
        return ssl.create_default_context(cafile=self.trusted).wrap_socket(plain, server_hostname="127.0.0.1")

    def request(self, path: str = "/", headers: dict[str, str] | None = None, body: bytes | None = None) -> Reply:
        with contextlib.closing(http.client.HTTPConnection(self.host)) as connection:
            connection.sock = self.connect()
            verb = "GET" if body is None else "POST"
            connection.request(verb, path, body, {"Cookie": self.cookie} | (headers or {}))
            response = connection.getresponse()
            return Reply(response.status, response.headers, response.read())

    def visit(self, path: str = "/") -> Reply:
        """Loads a page, which wakes the workspace."""

        def load() -> Reply:
            reply = self.request(path, NAVIGATION)
            expect(reply.status == 200, f"status {reply.status}: {reply.body!r}")
            return reply

        return eventually("the workspace's page", load, seconds=120, pause=0.01)

    def upgrade(self, path: str = "/") -> socket.socket:
        """A connection after a WebSocket handshake."""
        connection = self.connect()
        connection.sendall(
            f"GET {path} HTTP/1.1\r\nHost: {self.host}\r\nCookie: {self.cookie}\r\nConnection: Upgrade\r\n"
            "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
            "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n".encode()
        )
        head = connection.recv(4096)
        expect(head.startswith(b"HTTP/1.1 101"), f"the handshake gave {head!r}")
        return connection


def start_kernel(visitor: Visitor) -> str:
    """Returns the path of a new kernel of JupyterLab."""
    reply = visitor.request("/api/kernels?_xsrf=x", {"Cookie": f"{visitor.cookie}; _xsrf=x"}, b"{}")
    path = f"/api/kernels/{reply.json()['id']}"
    # Jupyter says that a kernel has started only once a client has connected to it.
    with visitor.upgrade(f"{path}/channels"):
        eventually("the kernel", lambda: visitor.request(path).json()["execution_state"] != "starting")
    return path
