"""A stand-in for the default base image of builds: Debian's Python with pip, on BusyBox."""

import functools
import gzip
import hashlib
import io
import os
import re
import subprocess
import sysconfig
import tarfile
from pathlib import Path

from cluster import Cluster
from images.registry import Registry, registry_of

CACHE = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "godwit"
PYTHON = Path("/usr/bin/python3").resolve()
AUTHORITIES = Path("/etc/ssl/certs/ca-certificates.crt")
PACKAGES = ("pip", "setuptools", "pkg_resources", "_distutils_hack", "distutils-precedence", "wheel")
# Binary wheels expect these of every system.
LIBRARIES = ("libstdc++.so.6", "libgcc_s.so.1", "libpthread.so.0", "libdl.so.2", "librt.so.1", "libutil.so.1")


def _archive() -> bytes:
    library = Path("/usr/lib") / PYTHON.name
    system = Path("/lib") / sysconfig.get_config_var("MULTIARCH")
    linked = subprocess.check_output(["ldd", PYTHON, *library.glob("lib-dynload/*.so")], text=True)
    shared = {Path(path) for path in re.findall(r"(/\S+) \(0x", linked)} | {system / name for name in LIBRARIES}
    installed = [path for path in Path("/usr/lib/python3/dist-packages").iterdir() if path.name.startswith(PACKAGES)]
    applets = subprocess.check_output(["/bin/busybox", "--list"], text=True).split()
    links = {f"bin/{name}": "busybox" for name in applets if name != "busybox"}
    links |= {"usr/bin/python3": PYTHON.name, "usr/bin/python": PYTHON.name, "usr/bin/env": "/bin/busybox"}
    texts = {
        "usr/bin/pip": '#!/bin/sh\nexec python3 -m pip "$@"\n',
        "etc/passwd": "root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n",
        "etc/group": "root:x:0:\nnogroup:x:65534:\n",
    }

    def wanted(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
        name = Path(entry.name).name
        return None if name in ("test", "EXTERNALLY-MANAGED", "sitecustomize.py") or "config-3" in name else entry

    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w", dereference=True) as tar:
        for path in (PYTHON, library, AUTHORITIES, *sorted(installed), *sorted(shared)):
            tar.add(path, filter=wanted)
        for name, target in links.items():
            entry = tarfile.TarInfo(name)
            entry.type, entry.linkname = tarfile.SYMTYPE, target
            tar.addfile(entry)
        for name, text in texts.items():
            entry = tarfile.TarInfo(name)
            entry.mode, entry.size = 0o755, len(text)
            tar.addfile(entry, io.BytesIO(text.encode()))
    return gzip.compress(content.getvalue(), 1, mtime=0)


@functools.cache
def python_layer() -> bytes:
    """The layer with Python, which is kept between runs."""
    version = hashlib.sha256(Path(__file__).read_bytes() + PYTHON.read_bytes()).hexdigest()[:16]
    path = CACHE / f"python-base-{version}.tar.gz"
    if not path.exists():
        CACHE.mkdir(parents=True, exist_ok=True)
        partial = path.with_suffix(f".{os.getpid()}")
        partial.write_bytes(_archive())
        partial.replace(path)
    return path.read_bytes()


@functools.cache
def serve_python_base(cluster: Cluster) -> Registry:
    """Makes `python:TAG` mean the registry's `app:TAG` on all nodes, and stores the base as `3.12-slim`.

    The agents need a home folder of their own, as those of ImagePulls have.
    """
    registry = registry_of(cluster)
    registry.push("3.12-slim", python_layer(), Env=["PATH=/usr/local/bin:/usr/bin:/bin"], Cmd=["python3"])
    rule = f'[[registry]]\nprefix = "docker.io/library/python"\nlocation = "{registry.address}/app"\n'
    for node in cluster.nodes.values():
        (node.folder / "home/.config/containers/registries.conf").write_text(rule)
    return registry
