"""Merges the files of a dataset into a local folder."""

import contextlib
import hashlib
import json
import os
import re
import shutil
import sys
import tempfile
import time
import unicodedata
from collections.abc import Callable
from dataclasses import dataclass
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
_TRASH_SECONDS = 7 * 86400


@dataclass
class Run:
    """The job whose results a fetch brings."""

    id: str
    name: str
    is_good: bool
    # Lists the project that the job began with.
    inputs: Callable[[], list[JSON]]


@dataclass
class Outcome:
    """The folder that has got the files, those that were written, and where earlier ones have gone."""

    folder: Path
    written: list[str]
    previous: Path | None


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
    def __init__(self, root: Path, entries: dict[str, JSON], overwrite: bool, run: Run) -> None:
        self.root, self.entries, self.overwrite, self.run = root, entries, overwrite, run
        self.previous: Path | None = None
        self._inputs: dict[str, str] | None = None
        self._replaces_edits = False
        self.record = Fetched.of(root)
        parents = {path[: found.start()] for path in entries for found in re.finditer("/", path)}
        self.folders = parents | {path for path, entry in entries.items() if entry.get("kind") == "folder"}
        if any(entries[path].get("kind") != "folder" for path in parents & entries.keys()):
            raise Error("the server has listed files below a file or a link")

    def _local(self, path: str) -> tuple[str | None, str | None]:
        kind, local = kind_of(self.root / path), self.root / path
        return kind, link_target(local) if kind == "link" else digest(local)[0] if kind == "file" else None

    def _is_input(self, entry: JSON) -> bool:
        """Whether the job has only returned what it was given."""
        if self._inputs is None:
            self._inputs = {given["path"]: _content(given) for given in self.run.inputs()}
        return self._inputs.get(entry["path"]) == _content(entry)

    def _is_as_fetched(self, path: str) -> bool:
        parts = path.split("/")
        # The record may have come with a repository, and a folder may have become a link.
        if any(part in ("", ".", "..") or _folder.IS_WINDOWS and _RESERVED.search(part) for part in parts):
            return False
        is_inside = all(kind_of(self.root.joinpath(*parts[:count])) == "folder" for count in range(1, len(parts)))
        return is_inside and self._local(path)[1] == self.record.files[path]

    def _neighbours(self) -> list[str]:
        """The files of other runs in the top folders of this one."""
        tops = {path.partition("/")[0] for path in self.entries.keys() - self.folders}
        others = [path for path in self.record.files if self.record.run_of(path) != self.run.id]
        return [path for path in others if path.partition("/")[0] in tops and kind_of(self.root / path)]

    def would_mix(self) -> bool:
        """Whether the files of a job that did not complete would mix with those of one that did."""
        failed = self.record.failed_runs
        return not self.run.is_good and any(self.record.run_of(path) not in failed for path in self._neighbours())

    def _stale(self) -> list[str]:
        """The other files of the results that have a path in common with this one, and of failed ones beside it."""
        record = self.record
        neighbours = self._neighbours()
        runs = {record.run_of(path) for path in neighbours if path in self.entries and path not in self.folders}
        runs |= {record.run_of(path) for path in neighbours} & record.failed_runs
        others = record.files.keys() - self.entries.keys() - self.folders
        return sorted(path for path in others if record.run_of(path) in runs and self._is_as_fetched(path))

    def _previous_folder(self, is_disposable: bool) -> Path:
        """Only results that are superseded file by file are deleted later."""
        parent = self.root / ".godwit" / ("trash" if is_disposable else "previous")
        parent.mkdir(exist_ok=True)
        if kind_of(parent) != "folder":
            raise Error(f"{parent} is not a folder; move it away")
        for old in list(parent.iterdir()) if is_disposable else []:
            if old.lstat().st_mtime + _TRASH_SECONDS < time.time():
                shutil.rmtree(old, ignore_errors=True)
        folder, number = parent / f"before-{self.run.name}", 1
        while kind_of(folder):
            number += 1
            folder = parent / f"before-{self.run.name}.{number}"
        return folder

    def _move_aside(self, changes: list[str], shared: list[str]) -> None:
        stale = self._stale()
        # What is below a link that will be replaced is not ours to move.
        new_folders = self.folders.intersection(changes)
        taken = [path for path in changes if path.rpartition("/")[0] not in new_folders and kind_of(self.root / path)]
        if not stale and not taken:
            return
        self.previous = self._previous_folder(not stale and not self._replaces_edits)
        for path in stale + taken + shared:
            (self.previous / path).parent.mkdir(parents=True, exist_ok=True)
        for path in shared:
            # Both results have the file. A hard link would change with the new result.
            shutil.copy2(self.root / path, self.previous / path, follow_symlinks=False)
        for path in stale + taken:
            shutil.move(self.root / path, self.previous / path)
        parents = {path[: found.start()] for path in stale for found in re.finditer("/", path)}
        for path in sorted(parents & self.record.folders - self.folders, reverse=True):
            with contextlib.suppress(OSError):
                (self.root / path).rmdir()

    def _is_touched(self, path: str) -> bool:
        """Whether the results have a local file with the same content and a later time, such as a stamp of make."""
        local, entry = self.root / path, self.entries[path]
        if kind_of(local) != "file" or entry.get("modifiedUnixSeconds", 0) <= local.stat().st_mtime:
            return False
        return self._local(path)[1] == _content(entry)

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
            if kind == "folder":
                raise Error(f"nothing was fetched, because {self.root / path} is a folder here; move it away")
            if kind and (content is None or self.record.files.get(path) != content):
                if path not in self.folders and self._is_input(self.entries[path]):
                    continue
                conflicts.append(path)
            changes.append(path)
        self._replaces_edits = bool(conflicts)
        if conflicts and not self.overwrite:
            raise FetchConflict(conflicts)
        return changes

    def apply(self, changes: list[str], staged: dict[str, Path]) -> list[str]:
        written = []
        unchanged = self.entries.keys() - set(changes)
        shared = [path for path in unchanged if self.record.files.get(path) == _content(self.entries[path])]
        # A file of the user that is overwritten stays theirs, and so part of their project.
        theirs = {path for path in changes if kind_of(self.root / path) and path not in self.record.files}
        try:
            self._move_aside(changes, shared)
            for path in changes:
                local, entry = self.root / path, self.entries.get(path, {})
                if path in self.folders:
                    local.mkdir()
                    self.record.files.pop(path, None)
                    self.record.folders.add(path)
                    continue
                _move(staged[path], local)
                written.append(path)
                if path not in theirs:
                    self.record.files[path] = _content(entry)
                    self.record.runs[path] = self.run.id
            self.record.runs |= dict.fromkeys(shared, self.run.id)
            for path in written + shared + [path for path in unchanged if self._is_touched(path)]:
                if modified := self.entries[path].get("modifiedUnixSeconds"):
                    with contextlib.suppress(OSError):
                        os.utime(self.root / path, (modified, modified))
        finally:
            files = {path: content for path, content in self.record.files.items() if kind_of(self.root / path)}
            runs = {path: run for path, run in self.record.runs.items() if path in files}
            failed_runs = self.record.failed_runs | (set() if self.run.is_good else {self.run.id})
            record = {
                "files": files,
                "runs": runs,
                "failedRuns": sorted(failed_runs.intersection(runs.values())),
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
    root: Path, entries: list[JSON], download: Callable[[list[tuple[JSON, Path]]], None], overwrite: bool, run: Run
) -> Outcome:
    """No file is moved aside until all have arrived."""
    state, is_new = root / ".godwit", not root.exists()
    root.mkdir(parents=True, exist_ok=True)
    if kind_of(state) not in (None, "folder"):
        raise Error(f"{state} is not a folder; move it away")
    state.mkdir(exist_ok=True)
    write_atomically(state / ".gitignore", "*\n")
    folds_case = sys.platform == "darwin" or (root / ".GODWIT").exists()
    needs_copies = any(entry.get("kind") == "link" for entry in entries) and not _makes_links(state)
    merge = _Merge(root, _safe_entries(links_as_copies(entries) if needs_copies else entries, folds_case), overwrite, run)
    if merge.would_mix():
        return fetch(root / run.name, entries, download, overwrite, run)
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
        written = merge.apply([path for path in merge.plan() if path in staged or path in merge.folders], staged)
    return Outcome(root, written, merge.previous)
