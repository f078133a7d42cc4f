"""Makes the image that runs in AWS: the function's files, and a layer with the supervisor."""

import fcntl
import gzip
import hashlib
import json
import os
import platform
import re
import shutil
import subprocess
import tarfile
import time
from collections.abc import Callable
from pathlib import Path, PurePosixPath
from typing import Any

from botocore.exceptions import ClientError
from botocore.httpsession import get_cert_path

from .account import Account, code_of
from .attempt import Attempt, Failed, digest

SUPERVISOR = Path(__file__).with_name("supervisor.bash")
# The supervisor brings these programs of the node with their libraries, so it needs nothing of the image.
PROGRAMS = ("bash", "chmod", "curl", "env", "head", "rm", "sleep", "tail", "tar", "wc")
ENTRY_POINT = ["/.godwit/lib/ld.so", "--library-path", "/.godwit/lib", "/.godwit/bin/bash", "/.godwit/supervisor"]
# Where the supervisor unpacks a call's files, since Lambda lets it write only to /tmp.
CALL_ROOT = PurePosixPath("/tmp/.godwit/root")
IS_ARM = platform.machine() == "aarch64"
PUSH_SECONDS = 3600


def mark_of(cluster: str, image: str) -> str:
    """Begins the names of all that AWS has of an image, so that any relay can find and delete it."""
    return digest(cluster, image)[:16] + "-"


def resolve(root: Path, path: PurePosixPath) -> PurePosixPath:
    """Follows the links of a path as the container will, without leaving `root`."""
    found, left, links = PurePosixPath("/"), list(path.parts[1:]), 0
    while left and links < 40:
        name = left.pop(0)
        if name.startswith("/") or name == "..":
            found = found.parent if name == ".." else PurePosixPath("/")
        elif (here := root / (found / name).relative_to("/")).is_symlink():
            left, links = [*here.readlink().parts, *left], links + 1
        else:
            found /= name
    if left:
        raise Failed("its image has a loop of links")
    return found


def links_to_files(root: Path, work: Path, folder: PurePosixPath, real: PurePosixPath) -> dict[str, str]:
    """The links that make a call's files appear at their paths. The files themselves never enter the image."""
    links: dict[str, str] = {}
    for entry in sorted((work / folder.relative_to("/")).iterdir()):
        path, place = folder / entry.name, real / entry.name
        if path == PurePosixPath("/tmp"):
            continue
        target = resolve(root, place)
        # /godwit is never merged, so that the names of inputs stay out of the image.
        is_merged = path != PurePosixPath("/godwit") and entry.is_dir() and not entry.is_symlink()
        if is_merged and (root / target.relative_to("/")).is_dir():
            links |= links_to_files(root, work, path, target)
        else:
            links[str(place)] = str(CALL_ROOT / path.relative_to("/"))
    return links


def for_everybody(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Lambda chooses the user, who must be able to read everything."""
    if entry.isdev():
        return None
    entry.mode = entry.mode & 0o777 | (0o555 if entry.isdir() or entry.mode & 0o111 else 0o444)
    entry.uid, entry.gid, entry.uname, entry.gname, entry.mtime = 0, 0, "", "", int(entry.mtime)
    return entry


def add_supervisor(layer: tarfile.TarFile, links: dict[str, str]) -> None:
    files = {"/.godwit/supervisor": str(SUPERVISOR), "/.godwit/certificates.pem": get_cert_path(True)}
    for name in PROGRAMS:
        program = shutil.which(name, path="/usr/bin:/bin")
        listing = subprocess.run(["ldd", program or ""], capture_output=True, text=True, check=False)
        if not program or listing.returncode:
            raise Failed(f"the node needs {name} as a dynamically linked program; an administrator installs it")
        files[f"/.godwit/bin/{name}"] = program
        for library in re.findall(r"(/\S+) \(0x", listing.stdout):
            base = Path(library).name
            files["/.godwit/lib/" + ("ld.so" if base.startswith("ld-linux") else base)] = library
    folders = {str(parent) for path in (*files, *links) for parent in PurePosixPath(path).parents} - {"/"}
    for path in sorted({*folders, "/tmp", *files, *links}):
        entry = tarfile.TarInfo(path[1:])
        entry.mode = 0o1777 if path == "/tmp" else 0o755
        if path in files:
            entry.size = os.stat(files[path]).st_size
            with open(files[path], "rb") as content:
                layer.addfile(entry, content)
        else:
            entry.type, entry.linkname = (tarfile.SYMTYPE, links[path]) if path in links else (tarfile.DIRTYPE, "")
            layer.addfile(entry)


class Layout:
    """An OCI image layout with one image."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.blobs = folder, folder / "blobs/sha256"
        self.blobs.mkdir(parents=True)
        self.layers: list[dict[str, Any]] = []
        self.contents: list[str] = []

    def keep(self, kind: str) -> dict[str, Any]:
        """Names the file `new` after its content."""
        new = self.blobs / "new"
        with new.open("rb") as file:
            name = hashlib.file_digest(file, "sha256").hexdigest()
        size = new.rename(self.blobs / name).stat().st_size
        return {"mediaType": f"application/vnd.oci.image.{kind}", "digest": f"sha256:{name}", "size": size}

    def add_layer(self, fill: Callable[[tarfile.TarFile], None]) -> None:
        with gzip.GzipFile(self.blobs / "new", "wb", 1, mtime=0) as packed, tarfile.open(None, "w", packed) as layer:
            fill(layer)
        with gzip.open(self.blobs / "new") as content:
            self.contents.append("sha256:" + hashlib.file_digest(content, "sha256").hexdigest())
        self.layers.append(self.keep("layer.v1.tar+gzip"))

    def add_document(self, kind: str, document: dict[str, Any]) -> dict[str, Any]:
        (self.blobs / "new").write_text(json.dumps(document))
        return self.keep(kind)

    def finish(self) -> None:
        configuration = {
            "architecture": "arm64" if IS_ARM else "amd64",
            "os": "linux",
            # The image's own variables come with each call, because they could break the supervisor.
            "config": {"Entrypoint": ENTRY_POINT, "Env": ["NVIDIA_DRIVER_CAPABILITIES=all"]},
            "rootfs": {"type": "layers", "diff_ids": self.contents},
        }
        manifest = {"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json"}
        manifest |= {"config": self.add_document("config.v1+json", configuration), "layers": self.layers}
        index = {"schemaVersion": 2, "manifests": [self.add_document("manifest.v1+json", manifest)]}
        (self.folder / "index.json").write_text(json.dumps(index))
        (self.folder / "oci-layout").write_text('{"imageLayoutVersion": "1.0.0"}')


class Image:
    def __init__(self, attempt: Attempt, account: Account, root: Path | None) -> None:
        if root is None or not any(root.iterdir()):
            raise Failed("its image is no longer on the node")
        self.attempt, self.account, self.root = attempt, account, root
        top = PurePosixPath("/")
        self.links = links_to_files(root, attempt.work, top, top)
        call = attempt.call
        self.mark = mark_of(call["attempt"][0], call["image"])
        self.tag = self.mark + digest(call["owner"], call["image"], self.links, IS_ARM, SUPERVISOR.read_text())
        self.uri = f"{attempt.settings['repository']}:{self.tag}"

    def exists(self) -> bool:
        name = self.attempt.settings["repository"].partition("/")[2]
        try:
            found = self.account.client("ecr").describe_images(repositoryName=name, imageIds=[{"imageTag": self.tag}])
        except ClientError as error:
            if code_of(error) != "ImageNotFoundException":
                raise
            return False
        return bool(found["imageDetails"])

    def provide(self) -> None:
        """Pushes the image unless ECR has it. A node pushes one at a time, so the calls of a burst share the work."""
        if self.exists():
            return
        self.attempt.record(note="Its image is being copied to AWS. Later calls use that copy.")
        with (self.attempt.folder.parent / "push.lock").open("w") as lock:
            for _ in self.attempt.polls(until=time.time() + 2 * PUSH_SECONDS):
                try:
                    fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except BlockingIOError:
                    continue
                folder = self.attempt.folder / "image"
                try:
                    return None if self.exists() else self.push(folder)
                finally:
                    shutil.rmtree(folder, ignore_errors=True)
        raise Failed("its node was busy copying other images to AWS")

    def add_files(self, layer: tarfile.TarFile) -> None:
        def select(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
            self.attempt.require_wanted()
            return for_everybody(entry)

        for entry in sorted(self.root.iterdir()):
            if entry.name not in ("tmp", ".godwit", "godwit"):
                layer.add(entry, entry.name, filter=select)

    def push(self, folder: Path) -> None:
        shutil.rmtree(folder, ignore_errors=True)
        layout = Layout(folder)
        layout.add_layer(self.add_files)
        layout.add_layer(lambda layer: add_supervisor(layer, self.links))
        layout.finish()
        settings = self.attempt.settings
        token = self.account.client("ecr").get_authorization_token()["authorizationData"][0]["authorizationToken"]
        (folder / "login.json").write_text(json.dumps({"auths": {self.uri.partition("/")[0]: {"auth": token}}}))
        command = [settings["skopeo"], "--insecure-policy", "copy", "--quiet", "--retry-times", "2"]
        command += ["--dest-authfile", "login.json"]
        command += ["--dest-tls-verify=false"] if settings["endpoint"].startswith("http://") else []
        command += ["oci:.", f"docker://{self.uri}"]
        with (
            (folder / "errors").open("wb") as errors,
            subprocess.Popen(command, cwd=folder, stdout=errors, stderr=errors) as skopeo,
        ):
            try:
                for _ in self.attempt.polls(until=time.time() + PUSH_SECONDS):
                    if skopeo.poll() is not None:
                        break
            finally:
                skopeo.kill()
        # Another node may have pushed the same tag meanwhile, which a repository with immutable tags refuses.
        if skopeo.returncode and not self.exists():
            said = (folder / "errors").read_text(errors="replace").strip().splitlines() or ["it took too long"]
            raise Failed(f"its image was not pushed to {settings['repository']}: {said[-1][-300:]}")
