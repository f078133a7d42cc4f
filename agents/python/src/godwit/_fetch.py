"""Merges the files of a dataset into a local folder."""

import contextlib
import hashlib
import json
import os
import re
import shutil
import sys
import tempfile
import unicodedata
from collections.abc import Callable
from pathlib import Path

from . import _folder
from ._errors import JSON, Error, FetchConflict, listed, warn
from ._folder import Fetched, digest, kind_of, leads_out, link_target
from ._links import links_as_copies
from ._settings import write_atomically

# Characters that Windows refuses, the start of a device's name, and the ~ of a short name such as GIT~1.
_RESERVED = re.compile(
    r'[\x00-\x1f<>:"\\|?*]|[. ]\Z|(?<=^)(?=(con|prn|aux|nul|conin\$|conout\$|(com|lpt)[0-9¹²³]) *(\.|\Z)).'
    r"|~(?=\d+(\.[^.]{0,3})?\Z)",
    re.IGNORECASE,
)


def _folded(name: str) -> str:
    """What a file system may see of a name: HFS+ also skips invisible characters."""
    letters = unicodedata.normalize("NFD", name.upper().casefold())
    return "".join(letter for letter in letters if unicodedata.category(letter) != "Cf")


def local_paths(paths: list[str], *, is_windows: bool, folds_case: bool) -> dict[str, str]:
    """Gives each path one that this system can hold and tell from the others. Paths that are skipped get none."""
    local, taken = {"": ""}, set[tuple[str, str]]()
    for path in sorted(paths):
        parts = path.split("/")
        if any(part in ("", ".", "..") or "\0" in part for part in parts):
            raise Error(f"the server has listed the invalid path {path!r}")
        for count, name in enumerate(parts):
            parent, own = "/".join(parts[:count]), "/".join(parts[: count + 1])
            # Hooks and settings in .git would run on this machine.
            if _folded(name) in (".git", ".godwit"):
                break
            if own in local:
                continue
            if is_windows:
                name = _RESERVED.sub(lambda found: f"%{ord(found[0]):02X}", name)
            stem, suffix = os.path.splitext(name)
            number = 1
            while (key := (parent, _folded(name) if folds_case else name)) in taken:
                number += 1
                name = f"{stem}-{number}{suffix}"
            taken.add(key)
            local[own] = f"{local[parent]}/{name}".lstrip("/")
    return {path: local[path] for path in paths if path in local}


def _content(entry: JSON) -> str:
    return str(entry.get("target" if entry.get("kind") == "link" else "sha256", ""))


class _Merge:
    def __init__(self, root: Path, entries: dict[str, JSON], overwrite: bool) -> None:
        self.root, self.entries, self.overwrite = root, entries, overwrite
        self.record = Fetched.of(root)
        parents = {path[: found.start()] for path in entries for found in re.finditer("/", path)}
        self.folders = parents | {path for path, entry in entries.items() if entry.get("kind") == "folder"}
        if any(entries[path].get("kind") != "folder" for path in parents & entries.keys()):
            raise Error("the server has listed files below a file or a link")

    def _local(self, path: str) -> tuple[str | None, str | None]:
        kind, local = kind_of(self.root / path), self.root / path
        return kind, link_target(local) if kind == "link" else digest(local)[0] if kind == "file" else None

    def plan(self) -> list[str]:
        """The paths to write, parents first. Raises if one of them holds something of the user's."""
        changes, conflicts, missing = [], [], set[str]()
        for path in sorted(self.folders | self.entries.keys()):
            # What is below a link that will be replaced is not ours to look at.
            kind, content = (None, None) if path.rpartition("/")[0] in missing else self._local(path)
            if path in self.folders:
                if kind == "folder":
                    continue
                missing.add(path)
            elif content == _content(self.entries[path]):
                continue
            changes.append(path)
            if kind == "folder":
                raise Error(f"nothing was fetched, because {self.root / path} is a folder here; move it away")
            if kind and not self.overwrite and (content is None or self.record.files.get(path) != content):
                conflicts.append(path)
        if conflicts:
            raise FetchConflict(conflicts)
        return changes

    def apply(self, changes: list[str], staged: dict[str, Path]) -> list[str]:
        written = []
        try:
            for path in changes:
                local, entry = self.root / path, self.entries.get(path, {})
                # A file of the user that is overwritten stays theirs, and so part of their project.
                is_ours = kind_of(local) is None or path in self.record.files
                if path in self.folders:
                    local.unlink(missing_ok=True)
                    local.mkdir()
                    self.record.files.pop(path, None)
                    self.record.folders.add(path)
                    continue
                _move(staged[path], local)
                written.append(path)
                if is_ours:
                    self.record.files[path] = _content(entry)
        finally:
            record = {
                "files": {path: content for path, content in self.record.files.items() if kind_of(self.root / path)},
                "folders": [path for path in sorted(self.record.folders) if kind_of(self.root / path)],
            }
            write_atomically(self.root / ".godwit/fetched.json", json.dumps(record))
        return written


def _move(source: Path, target: Path) -> None:
    if source.lstat().st_dev != target.parent.stat().st_dev:
        beside = target.with_name(f".godwit-{os.getpid()}")
        beside.unlink(missing_ok=True)
        source = Path(shutil.move(source, beside))
    os.replace(source, target)


def _safe_entries(entries: list[JSON], folds_case: bool) -> dict[str, JSON]:
    """The entries that may be written, by their local paths."""
    links = [entry for entry in entries if entry.get("kind") == "link"]
    leading_out = {entry["path"] for entry in links if leads_out(entry["path"], entry["target"])}
    paths = [entry["path"] for entry in entries if entry["path"] not in leading_out]
    local = local_paths(paths, is_windows=_folder.IS_WINDOWS, folds_case=folds_case)
    if skipped := [entry["path"] for entry in entries if entry["path"] not in local]:
        warn(f"not fetched, because it is in .git or .godwit, or a link that leads out: {listed(skipped)}")
    if renamed := [f"{path} as {name}" for path, name in local.items() if name != path]:
        warn(f"this system cannot hold some names, so it gets {listed(renamed)}")
    return {local[entry["path"]]: entry for entry in entries if entry["path"] in local}


def _makes_links(folder: Path) -> bool:
    """Windows allows links only in developer mode, and some file systems have none."""
    with tempfile.TemporaryDirectory(dir=folder) as trial, contextlib.suppress(OSError):
        (link := Path(trial, "link")).symlink_to("target")
        return link.is_symlink()
    return False


def fetch(
    root: Path, entries: list[JSON], download: Callable[[list[tuple[JSON, Path]]], None], overwrite: bool
) -> list[str]:
    """Returns the files and links that were written. No file is replaced until all have arrived."""
    state, is_new = root / ".godwit", not root.exists()
    root.mkdir(parents=True, exist_ok=True)
    if kind_of(state) not in (None, "folder"):
        raise Error(f"{state} is not a folder; move it away")
    state.mkdir(exist_ok=True)
    write_atomically(state / ".gitignore", "*\n")
    folds_case = sys.platform == "darwin" or (root / ".GODWIT").exists()
    if any(entry.get("kind") == "link" for entry in entries) and not _makes_links(state):
        entries = links_as_copies(entries)
    merge = _Merge(root, _safe_entries(entries, folds_case), overwrite)
    if is_new:
        merge.record.folders.add("")
    changes = merge.plan()
    with tempfile.TemporaryDirectory(dir=state) as staging:
        staged = {
            path: Path(staging, hashlib.sha256(path.encode()).hexdigest()[:24])
            for path in changes
            if path not in merge.folders
        }
        files: dict[str, tuple[JSON, Path]] = {}
        copies = []
        for path, file in staged.items():
            if (entry := merge.entries[path]).get("kind") == "link":
                file.symlink_to(Path(entry["target"]) if _folder.IS_WINDOWS else entry["target"])
            elif (source := str(entry.get("copyOf", entry["path"]))) in files:
                copies.append((files[source][1], file))
            else:
                files[source] = (entry | {"path": source}, file)
        download(list(files.values()))
        for original, file in copies:
            shutil.copy(original, file)
        # The user may have edited a file meanwhile.
        return merge.apply([path for path in merge.plan() if path in staged or path in merge.folders], staged)
