"""Debian's docker-registry behind a relay that adds TLS, counts downloads and injects faults."""

import atexit
import base64
import contextlib
import functools
import gzip
import hashlib
import http.client
import http.server
import io
import json
import os
import platform
import shutil
import ssl
import subprocess
import tarfile
import threading
import time
from collections import Counter
from pathlib import Path
from typing import Any

from cluster import Cluster
from expectations import eventually, expect

# The scenario's own address in the site, and one to which the nodes have no route.
HOST, FAR_HOST = "10.1.0.250", "10.9.0.1"
LOGIN = "ada:S3CR3T"
HTPASSWD = "ada:$2b$04$dhhQOLxlvmz7hgWtFOLBluVvCS14cYKETuX5ikpLAIvL6Jemz8o0S"
DOCKER = "application/vnd.docker."
MEBIBYTE = 1 << 20


def digest(data: bytes) -> str:
    return "sha256:" + hashlib.sha256(data).hexdigest()


def layer(files: dict[str, bytes | str | None]) -> bytes:
    """A compressed layer; bytes make a file, a text makes a link, and None makes a folder."""
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name, value in files.items():
            entry = tarfile.TarInfo(name)
            entry.mode = 0o1777 if name == "tmp" else 0o755
            if value is None:
                entry.type = tarfile.DIRTYPE
            elif isinstance(value, str):
                entry.type, entry.linkname = tarfile.SYMTYPE, value
            else:
                entry.size = len(value)
            tar.addfile(entry, io.BytesIO(value) if isinstance(value, bytes) else None)
    return gzip.compress(archive.getvalue(), 0, mtime=0)


def noise(mebibytes: int = 2) -> bytes:
    return layer({"noise": os.urandom(mebibytes * MEBIBYTE)})


@functools.cache
def base() -> bytes:
    links = {f"bin/{name}": "busybox" for name in ("sh", "cat", "ls", "id", "sleep", "stat", "httpd", "touch", "rm")}
    return layer({"bin": None, "etc": None, "tmp": None, "bin/busybox": Path("/bin/busybox").read_bytes(), **links})


def serve(cluster: Cluster, *command: str | Path) -> None:
    with (cluster.folder / "servers.log").open("a") as log:
        atexit.register(subprocess.Popen(command, stdout=log, stderr=log).kill)


class Relay(http.server.BaseHTTPRequestHandler):
    server: "Registry"

    def do_GET(self) -> None:
        name = self.path.rpartition("/")[2]
        faults = self.server.faults.get(name)
        fault = faults.pop(0) if faults else None
        self.server.requests[name] += 1
        if isinstance(fault, int):
            self.send_error(fault)
            return
        response, body = self.server.ask(self.command, self.path, self._body(), self.headers)
        self.send_response_only(response.status)
        for header in response.getheaders():
            self.send_header(*header)
        self.end_headers()
        step = len(body) // 30 + 1
        with contextlib.suppress(OSError):
            for start in range(0, len(body) // 2 if fault in ("cut", "stall") else len(body), step):
                self.wfile.write(body[start : start + step])
                time.sleep(1 if fault == "slow" else 0)
            if fault == "stall":
                self.rfile.read(1)

    def _body(self) -> bytes | None:
        return self.rfile.read(int(self.headers.get("Content-Length", 0))) or None

    do_HEAD = do_POST = do_PUT = do_PATCH = do_GET

    def log_message(self, *words: object) -> None:
        pass


class Registry(http.server.ThreadingHTTPServer):
    """`faults` has, for a digest or tag, the fate of its next requests: a status, `cut`, `stall` or `slow`."""

    def __init__(self, cluster: Cluster, *, is_private: bool) -> None:
        expect(
            shutil.which("docker-registry"), "docker-registry is missing; run agents/packaging/prerequisites registry"
        )
        super().__init__(("", 0), Relay)
        self.address, self.inner = f"{HOST}:{self.server_port}", f"127.0.0.1:{5000 + is_private}"
        self.faults: dict[str, list[int | str]] = {}
        self.requests: Counter[str] = Counter()
        folder = cluster.folder / f"registry-{self.server_port}"
        folder.mkdir()
        settings = {
            "version": "0.1",
            "storage": {"filesystem": {"rootdirectory": str(folder)}},
            "http": {"addr": self.inner, "relativeurls": True},
            "validation": {"disabled": True},
        }
        if is_private:
            (folder / "htpasswd").write_text(HTPASSWD)
            settings["auth"] = {"htpasswd": {"realm": "test", "path": str(folder / "htpasswd")}}
        (folder / "config.yml").write_text(json.dumps(settings))
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        serve(cluster, "docker-registry", "serve", folder / "config.yml")
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=registry "
        command += f"-addext subjectAltName=IP:{HOST},IP:{FAR_HOST} -keyout key -out ca.crt"
        subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
        for node in cluster.nodes.values():
            for host in (HOST, FAR_HOST):
                trusted = node.folder / f"home/.config/containers/certs.d/{host}:{self.server_port}"
                trusted.mkdir(parents=True)
                shutil.copy(folder / "ca.crt", trusted)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "ca.crt", folder / "key")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()
        eventually("the registry", lambda: subprocess.check_output(["ss", "-Hltn", "src", self.inner]))

    def ask(self, method: str, path: str, body: bytes | None, headers: Any) -> tuple[http.client.HTTPResponse, bytes]:
        with contextlib.closing(http.client.HTTPConnection(self.inner, timeout=60)) as connection:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response, response.read()

    def _send(self, method: str, path: str, body: bytes = b"", kind: str = "application/octet-stream") -> str:
        headers = {"Authorization": "Basic " + base64.b64encode(LOGIN.encode()).decode(), "Content-Type": kind}
        response, answer = self.ask(method, path, body, headers)
        expect(response.status < 300, f"the registry answered {path} with {answer!r}")
        return response.headers["Location"]

    def push(self, name: str, *layers: bytes, foreign: bytes | None = None, **settings: object) -> str:
        """Stores BusyBox and further layers in Docker's format; the layer `foreign` is named, but not stored."""

        def put(data: bytes, kind: str) -> dict[str, object]:
            entry = {"mediaType": DOCKER + kind, "digest": digest(data), "size": len(data)}
            if data == foreign:
                kind = DOCKER + "image.rootfs.foreign.diff.tar.gzip"
                return entry | {"mediaType": kind, "urls": [f"https://{self.address}/nothing"]}
            self._send("PUT", self._send("POST", "/v2/app/blobs/uploads/") + f"&digest={digest(data)}", data)
            return entry

        layers = (base(), *layers)
        configuration = {
            "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
            "os": "linux",
            "config": settings,
            "rootfs": {"type": "layers", "diff_ids": [digest(gzip.decompress(data)) for data in layers]},
            # buildah refuses a base whose history does not list its layers.
            "history": [{"created": "2020-01-01T00:00:00Z"} for _ in layers],
        }
        manifest = {
            "schemaVersion": 2,
            "mediaType": DOCKER + "distribution.manifest.v2+json",
            "config": put(json.dumps(configuration).encode(), "container.image.v1+json"),
            "layers": [put(data, "image.rootfs.diff.tar.gzip") for data in layers],
        }
        self._send("PUT", f"/v2/app/manifests/{name}", json.dumps(manifest).encode(), manifest["mediaType"])
        return f"docker://{self.address}/app:{name}"


@functools.cache
def registry_of(cluster: Cluster, *, is_private: bool = False) -> Registry:
    return Registry(cluster, is_private=is_private)
