"""Lists a local folder as the entries of a dataset."""

import collections
import contextlib
import hashlib
import json
import os
import stat
import sys
from dataclasses import dataclass, field
from pathlib import Path

from ._errors import JSON, Error, listed, warn
from ._http import BLOCK
from ._ignore import Rules

IS_WINDOWS = sys.platform == "win32"
LARGE_BYTES = 256 << 20
# What os.lstat calls a junction on Windows, which leads elsewhere like a link.
_MOUNT_POINT = 0xA0000003


def kind_of(path: Path) -> str | None:
    """folder, link, file or other; None if it does not exist."""
    try:
        status = path.lstat()
    except (FileNotFoundError, NotADirectoryError):
        return None
    if stat.S_ISLNK(status.st_mode) or getattr(status, "st_reparse_tag", 0) == _MOUNT_POINT:
        return "link"
    return "folder" if stat.S_ISDIR(status.st_mode) else "file" if stat.S_ISREG(status.st_mode) else "other"


def link_target(path: Path) -> str:
    return os.readlink(path).replace("\\", "/") if IS_WINDOWS else os.readlink(path)


def leads_out(path: str, target: str) -> bool:
    """Whether a link may lead out of its dataset. `..` after a name may, since that name can be a link too."""
    parts = [part for part in target.split("/") if part not in ("", ".")]
    ups = parts.count("..")
    is_absolute = target.startswith("/") or IS_WINDOWS and (":" in target or "\\" in target)
    return is_absolute or ups > path.count("/") or ".." in parts[ups:]


def _direct_target(root: Path, path: str, target: str) -> str | None:
    """A direct, relative target for a link whose own is absolute or has a `..`, if it ends within `root`."""
    end = (root / path).parent / target
    if ".." in end.parts:
        count = len(end.parts) - end.parts[::-1].index("..")
        if not os.path.isdir(folder := Path(*end.parts[:count])):
            return None
        end = folder.resolve().joinpath(*end.parts[count:])
    if not end.is_relative_to(root):
        return None
    return "./" + "../" * path.count("/") + "/".join(end.relative_to(root).parts)


def digest(path: Path) -> tuple[str, int]:
    """The SHA-256 of a file, and the size that was read."""
    running, size = hashlib.sha256(), 0
    with path.open("rb", buffering=0) as file:
        while chunk := file.read(BLOCK):
            running.update(chunk)
            size += len(chunk)
    return running.hexdigest(), size


def _is_large(paths: list[Path]) -> bool:
    """Whether files and folders have 10 MiB or 1,000 entries; it stops reading as soon as that is clear."""
    pending, size, count = paths[:], 0, len(paths)
    while pending and size < 10 << 20 and count < 1000:
        path = pending.pop()
        with contextlib.suppress(OSError):
            size += path.lstat().st_size
            inner = list(path.iterdir()) if kind_of(path) == "folder" else []
            pending += inner
            count += len(inner)
    return size >= 10 << 20 or count >= 1000


def is_executable(path: Path) -> bool:
    if not IS_WINDOWS:
        return bool(path.stat().st_mode & stat.S_IXUSR)
    # Windows has no executable bit.
    with path.open("rb") as file:
        first = file.readline(256)
    if first.startswith(b"#!") and first.endswith(b"\r\n") and path.suffix != ".py":
        warn(f"{path} has Windows line endings, with which Linux cannot run it; save it with LF")
    return first.startswith((b"#!", b"\x7fELF"))


@dataclass
class Fetched:
    """What fetches have written into a folder: each file's SHA-256 or link's target, and the folders."""

    files: dict[str, str] = field(default_factory=dict)
    folders: set[str] = field(default_factory=set)
    # The ID of the job that each file has come from, and the jobs among them that did not complete.
    runs: dict[str, str] = field(default_factory=dict)
    failed_runs: set[str] = field(default_factory=set)

    def run_of(self, path: str) -> str:
        """Files without a run are grouped by their top folder."""
        return self.runs.get(path, "/" + path.partition("/")[0])

    @staticmethod
    def of(folder: Path) -> "Fetched":
        """Without a readable record, every file counts as the user's own."""
        try:
            record = json.loads((folder / ".godwit/fetched.json").read_bytes())
            runs, failed_runs = dict(record.get("runs", {})), set(record.get("failedRuns", []))
            return Fetched(dict(record["files"]), set(record["folders"]), runs, failed_runs)
        except (OSError, ValueError, KeyError, TypeError):
            return Fetched()


class _Scan:
    def __init__(self, root: Path) -> None:
        self._root = root
        self.entries: list[JSON] = []
        self.warnings: list[str] = []
        self.results: list[str] = []
        self._fetched = Fetched()

    def add_folder(self, folder: Path, prefix: str, rules: Rules, is_asked_for: bool) -> None:
        rules = rules.entering(folder)
        names = sorted(os.listdir(folder))
        if rules.is_project and ".godwit" in names:
            record = Fetched.of(folder)
            self._fetched.files |= {prefix + path: content for path, content in record.files.items()}
            self._fetched.folders |= {(prefix + path).rstrip("/") for path in record.folders}
        ignored: dict[str, list[Path]] = collections.defaultdict(list)
        for name in names:
            local, path = folder / name, prefix + name
            kind = kind_of(local)
            if kind is None or rules.excludes(local, kind == "folder"):
                if kind is not None and rules.leaves_out_secrets(local, kind == "folder"):
                    place = ".godwitignore" if rules.is_project else "`exclude`"
                    self.warnings.append(f"{path} is left out; a line !{name} in {place} uploads it")
                is_result = path in self._fetched.folders or path in self._fetched.files
                if kind and not is_result and rules.may_hide_data(local, kind == "folder"):
                    ignored[path if kind == "folder" or not prefix else prefix + "*"].append(local)
                continue
            if any("\ud800" <= character <= "\udfff" for character in name):
                raise Error(f"the name {path!r} is not UTF-8; rename it, or exclude it")
            self._add(local, path, kind, rules, is_asked_for or rules.asks_for(local, kind == "folder"))
        remedy = "name it in .godwitignore, with ! to add it, or without to end this note"
        self.warnings += [f"git ignores {name}; {remedy}" for name, paths in ignored.items() if _is_large(paths)]

    def _add(self, local: Path, path: str, kind: str, rules: Rules, is_asked_for: bool) -> None:
        entry: JSON = {"path": path, "kind": kind}
        if kind == "folder":
            count = len(self.entries)
            self.add_folder(local, f"{path}/", rules, is_asked_for)
            is_empty = len(self.entries) == count
            if rules.is_project:
                entry["modifiedUnixSeconds"] = local.stat().st_mtime
            if (is_asked_for or path not in self._fetched.folders) if is_empty else rules.is_project:
                self.entries.append(entry)
            return
        if kind == "other":
            self.warnings.append(f"{path} is left out, because it is a socket, a pipe or a device")
            return
        if kind == "link":
            content = link_target(local)
            if leads_out(path, content):
                content = _direct_target(self._root, path, content) or content
            entry["target"] = content
            if leads_out(path, content):
                remedy = "name it in .godwitignore" if rules.is_project else "exclude it"
                raise Error(f"{local} is a link that may lead out of its folder; {remedy}, or upload a copy")
        else:
            content, size = digest(local)
            entry |= {"sha256": content, "sizeBytes": size, "kind": "executable" if is_executable(local) else "file"}
            entry["modifiedUnixSeconds"] = local.stat().st_mtime
        if self._fetched.files.get(path) == content and not is_asked_for:
            self.results.append(path)
            return
        if rules.is_project and entry.get("sizeBytes", 0) > LARGE_BYTES:
            self.warnings.append(f"{path} has {entry['sizeBytes'] >> 20} MiB; .godwitignore can leave it out")
        self.entries.append(entry)


def scan(root: Path, rules: Rules) -> list[JSON]:
    """The files, links and empty folders that the rules include, and a project's other folders for their times."""
    if not root.is_dir():
        raise Error(f"{root} is not a folder")
    found = _Scan(root)
    try:
        found.add_folder(root, "", rules, False)
    except OSError as error:
        remedy = "name it in .godwitignore" if rules.is_project else "exclude it"
        raise Error(f"cannot read {error.filename}: {error.strerror}; make it readable, or {remedy}") from error
    for warning in found.warnings[:20]:
        warn(warning)
    if len(found.warnings) > 20:
        warn(f"there are {len(found.warnings) - 20} more such warnings")
    if found.results:
        warn(f"fetched results are left out ({listed(found.results)}); a line !PATH in .godwitignore uploads them")
    return found.entries
