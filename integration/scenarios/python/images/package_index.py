"""A site's mirror of the package index: the real uv, Poetry and build backends, and two versions of a small package."""

import functools
import hashlib
import http.server
import io
import os
import re
import subprocess
import threading
import zipfile
from pathlib import Path

from cluster import Cluster
from expectations import expect
from images.registry import HOST

Files = dict[str, str | bytes]
TOOLS = ("uv<1", "poetry<3", "poetry-plugin-pypi-mirror<1", "setuptools", "setuptools-scm")
VERSION = hashlib.sha256(" ".join(TOOLS).encode()).hexdigest()[:16]
FOLDER = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "godwit" / f"package-managers-{VERSION}"


def write(folder: Path, files: Files) -> Path:
    folder.mkdir(exist_ok=True)
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return folder


def wheel(name: str, version: int = 1, data: bytes = b"") -> Files:
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        information = f"{name}-{version}.dist-info"
        archive.writestr(f"{name}.py", f"VERSION = {version}\n")
        if data:
            archive.writestr(f"{name}.bin", data)
        archive.writestr(f"{information}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
        archive.writestr(f"{information}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        archive.writestr(f"{information}/RECORD", "")
    return {f"wheels/{name}-{version}-py3-none-any.whl": content.getvalue()}


@functools.cache
def web_folder(cluster: Cluster) -> tuple[Path, str]:
    """A folder, and the URL at which builds reach it."""

    class Quiet(http.server.SimpleHTTPRequestHandler):
        def log_message(self, *words: object) -> None:
            pass

    folder = write(cluster.folder / "served", {})
    server = http.server.ThreadingHTTPServer((HOST, 0), functools.partial(Quiet, directory=str(folder)))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    cluster.admin("site", "firewall", "add", "--from", "containers", "--to", HOST, "--port", server.server_port)
    return folder, f"http://{HOST}:{server.server_port}"


def download() -> None:
    """Needs PyPI, so it runs before a scenario enters its network namespaces."""
    if (FOLDER / "complete").exists():
        return
    subprocess.run(["/usr/bin/python3", "-m", "venv", "--clear", FOLDER], check=True)
    options = ["--quiet", "--disable-pip-version-check", "--only-binary", ":all:", "--dest", FOLDER / "wheels"]
    subprocess.run([FOLDER / "bin/pip", "download", *options, *TOOLS], check=True)
    (FOLDER / "complete").touch()


@functools.cache
def serve_index(cluster: Cluster) -> tuple[Path, str]:
    """The folder of the index, which has `served` 1 and 2, and its URL."""
    expect((FOLDER / "complete").exists(), "the tools are missing; integration/test downloads them")
    folder, url = web_folder(cluster)
    wheels = {path.name: path.read_bytes() for path in (FOLDER / "wheels").iterdir()}
    wheels |= {Path(name).name: data for name, data in (wheel("served") | wheel("served", 2)).items()}
    by_project = {f"{re.sub('[_.]', '-', name.split('-')[0].lower())}/{name}": data for name, data in wheels.items()}
    return write(folder / "hidden-path", by_project), f"{url}/hidden-path"


def mirror_setting(cluster: Cluster) -> str:
    return f"images.buildEnvironment=[PIP_INDEX_URL={serve_index(cluster)[1]}, PIP_TRUSTED_HOST={HOST}]"


if __name__ == "__main__":
    download()
