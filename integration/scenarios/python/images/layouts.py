"""OCI layouts and OSV advisories as datasets."""

import gzip
import json
import platform
import tempfile
import zipfile
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, USER, Cluster
from images.registry import base, digest

OCI = "application/vnd.oci.image."
CRITICAL = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H"
MEDIUM = "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:L/I:N/A:N"


def write_layout(cluster: Cluster, *layers: bytes, **settings: object) -> Path:
    """BusyBox and further layers."""
    folder = Path(tempfile.mkdtemp(dir=cluster.folder, prefix="layout-"))
    (folder / "blobs/sha256").mkdir(parents=True)

    def put(data: bytes, kind: str) -> dict[str, object]:
        (folder / "blobs" / digest(data).replace(":", "/")).write_bytes(data)
        return {"mediaType": OCI + kind, "digest": digest(data), "size": len(data)}

    layers = (base(), *layers)
    configuration = {
        "architecture": {"x86_64": "amd64", "aarch64": "arm64"}[platform.machine()],
        "os": "linux",
        "config": settings,
        "rootfs": {"type": "layers", "diff_ids": [digest(gzip.decompress(data)) for data in layers]},
    }
    manifest = {
        "schemaVersion": 2,
        "mediaType": OCI + "manifest.v1+json",
        "config": put(json.dumps(configuration).encode(), "config.v1+json"),
        "layers": [put(data, "layer.v1.tar+gzip") for data in layers],
    }
    index = {"schemaVersion": 2, "manifests": [put(json.dumps(manifest).encode(), "manifest.v1+json")]}
    (folder / "index.json").write_text(json.dumps(index))
    (folder / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')
    return folder


def store(cluster: Cluster, name: str, folder: Path, *options: str, user: str = USER) -> dict[str, str]:
    """Uploads a folder as the next version, and returns the `image` of a job that follows the newest one."""
    exists = cluster.attempt("dataset", "show", name, user=user).returncode == 0
    cluster.godwit("dataset", "update" if exists else "create", name, folder, *options, user=user)
    return {"dataset": name}


def facts(cluster: Cluster, name: str) -> dict[str, Any]:
    return cluster.ask("image", "show", name)["image"]


def publish_advisories(cluster: Cluster, **ecosystems: dict[str, str]) -> None:
    """Each ecosystem maps packages to the rating of a vulnerability that their version 2 fixes."""
    folder = Path(tempfile.mkdtemp(dir=cluster.folder, prefix="osv-"))
    for ecosystem, packages in ecosystems.items():
        (folder / ecosystem).mkdir()
        with zipfile.ZipFile(folder / ecosystem / "all.zip", "w") as archive:
            for package, score in packages.items():
                affected = {
                    "package": {"ecosystem": "Debian:12" if ecosystem == "Debian" else ecosystem, "name": package},
                    "ranges": [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": "2"}]}],
                }
                advisory = {"id": f"TEST-{package}", "modified": "2026-01-01T00:00:00Z", "affected": [affected]}
                advisory |= {"severity": [{"type": "CVSS_V3", "score": score}]}
                archive.writestr(f"{package}.json", json.dumps(advisory))
    store(cluster, "osv", folder, user=ADMINISTRATOR)
    cluster.admin("access", "images", "advisories", "osv")
