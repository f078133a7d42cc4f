"""The files of datasets and volumes."""

import contextlib
import functools
import hashlib
import io
import json
import os
import re
import secrets
import zipfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import IO, Any

from . import _fetch
from ._bodies import FileChanged, Range, StrPath, joined, part
from ._errors import JSON, APIError, Error
from ._folder import digest, is_executable, scan
from ._http import BLOCK, Backoff, Connection, Read, segment
from ._ignore import Rules

Progress = Callable[[int, int], None]
# The content of one request. Small files come in archives of this size, which are held in memory.
BATCH_BYTES = 32 << 20
# Proxies commonly allow 8 KiB for a request's line.
QUERY_BYTES = 6000


def copy(read: Read, to: IO[bytes], report: Callable[[int], None] = lambda _: None) -> str:
    """Replaces the content of `to`, and returns its SHA-256."""
    to.seek(0)
    to.truncate()
    running = hashlib.sha256()
    while chunk := read(BLOCK):
        to.write(chunk)
        running.update(chunk)
        report(to.tell())
    return running.hexdigest()


def _size(entry: JSON) -> int:
    return int(entry.get("sizeBytes", 0))


class _Store:
    def __init__(self, connection: Connection, collection: str, name: str) -> None:
        self.name, self._connection, self._path = name, connection, f"/{collection}/{segment(name)}"

    def _pages(self, **query: Any) -> Iterator[JSON]:
        while True:
            page = self._connection.json("GET", f"{self._path}/files", **query)
            yield page
            if "nextPageToken" not in page:
                return
            query["pageToken"] = page["nextPageToken"]

    def entries(self, folder: str = "") -> list[JSON]:
        """What a folder holds, each with `path`, `kind` and `sizeBytes`."""
        entries = [entry for page in self._pages(path=folder) for entry in page.get("entries", [])]
        return [{"kind": "file"} | entry | {"sizeBytes": _size(entry)} for entry in entries]

    def read(self, path: str) -> bytes:
        content = io.BytesIO()
        self._connection.download(f"{self._path}/files/{segment(path)}", functools.partial(copy, to=content))
        return content.getvalue()

    def get(self, path: str, target: StrPath, *, overwrite: bool = False) -> None:
        """Saves one file as `target`, whole or not at all."""
        local = Path(target)
        if not overwrite and os.path.lexists(local):
            raise Error(f"{local} exists; name another file, or pass overwrite=True")
        partial = local.with_name(f".godwit-{secrets.token_hex(6)}")
        try:
            with partial.open("xb") as file:
                self._connection.download(f"{self._path}/files/{segment(path)}", functools.partial(copy, to=file))
            os.replace(partial, local)
        finally:
            partial.unlink(missing_ok=True)


class Volume(_Store):
    """`Client.volume` returns one."""

    def __init__(self, connection: Connection, name: str) -> None:
        super().__init__(connection, "volumes", name)

    def put(self, path: str, content: bytes | StrPath, *, replace: bool = False) -> None:
        """Stores bytes or a local file. A path that ends with a slash is a folder, in which the file keeps its name."""
        if not path or path.endswith("/"):
            if isinstance(content, bytes):
                raise Error(f"{path!r} is a folder; add a name for the file")
            path += Path(content).name
        body = joined([part(content)])
        query = {"replace": replace, "executable": not isinstance(content, bytes) and is_executable(Path(content))}
        self._connection.json("PUT", f"{self._path}/files/{segment(path)}", body, **query)


class Dataset(_Store):
    """`Client.dataset` returns one."""

    def __init__(self, connection: Connection, name: str, progress: Progress | None = None) -> None:
        super().__init__(connection, "datasets", name)
        self._progress = progress

    def upload(self, folder: StrPath, *, exclude: Sequence[str] = ()) -> int:
        """Makes a folder the newest version, and returns its number. `exclude` has lines as in .gitignore.

        Credentials, such as .env and .git, are left out unless a line like "!.env" includes them.
        A missing dataset is created. Only content that the cluster lacks is sent.
        """
        root = Path(folder).resolve()
        rules = Rules.of_dataset(root, [exclude] if isinstance(exclude, str) else exclude)
        return upload(self._connection, self.name, root, rules, self._progress)

    def fetch(self, folder: StrPath, *, overwrite: bool = False) -> list[str]:
        """Merges the files into a folder, and returns those that it has written.

        The files of an earlier fetch that they take the place of are moved to `.godwit` in that folder.
        If that would replace a file that no fetch has written, or that was edited since, it raises `FetchConflict`.
        """
        return self._merge(folder, overwrite).written

    def _all_entries(self) -> list[JSON]:
        return [entry for page in self._pages(recursive=True) for entry in page.get("entries", [])]

    def _merge(self, folder: StrPath, overwrite: bool, results: JSON | None = None) -> _fetch.Outcome:
        """`results` describes the job that has written the version."""
        # All requests must be for one version, although a newer one may appear.
        number = next(self._pages(pageSize=1))["version"]
        version = Dataset(self._connection, f"{self.name.partition('@')[0]}@{number}", self._progress)
        job = results or {"job": version.name, "name": version.name, "state": "completed"}

        def inputs() -> list[JSON]:
            with contextlib.suppress(APIError):
                return Dataset(self._connection, job["code"])._all_entries() if job.get("code") else []
            return []

        name = re.sub("[^a-zA-Z0-9]", "-", job["name"][:100])
        run = _fetch.Run(job["job"], name, job.get("state") == "completed", inputs)
        return _fetch.fetch(Path(folder).resolve(), version._all_entries(), version._download, overwrite, run)

    def _download(self, files: list[tuple[JSON, Path]]) -> None:
        done, total = 0, sum(_size(entry) for entry, _ in files)

        def report(count: int) -> None:
            if self._progress:
                self._progress(done + count, total)

        def store(read: Read, entry: JSON, target: Path) -> None:
            mode = 0o777 if entry.get("kind") == "executable" else 0o666
            with open(target, "wb", opener=lambda name, flags: os.open(name, flags, mode)) as file:
                if copy(read, file, report) != entry.get("sha256"):
                    raise Error(f"{entry['path']} of {self.name} has arrived damaged; fetch it again")
            if modified := entry.get("modifiedUnixSeconds"):
                with contextlib.suppress(OSError):
                    os.utime(target, (modified, modified))

        for batch in _batches(files):
            if len(batch) == 1:
                entry, target = batch[0]
                receive = functools.partial(store, entry=entry, target=target)
                self._connection.download(f"{self._path}/files/{segment(entry['path'])}", receive)
                done += _size(entry)
                continue
            content, paths = io.BytesIO(), [entry["path"] for entry, _ in batch]
            self._connection.download(f"{self._path}/archive", functools.partial(copy, to=content), paths=paths)
            with zipfile.ZipFile(content) as archive:
                members = {member.orig_filename: member for member in archive.infolist()}
                for entry, target in batch:
                    with archive.open(members[entry["path"]]) as member:
                        store(member.read, entry, target)
                    done += _size(entry)


def _batches(files: list[tuple[JSON, Path]]) -> Iterator[list[tuple[JSON, Path]]]:
    batch: list[tuple[JSON, Path]] = []
    size = length = 0
    for entry, target in files:
        own_length = len(f"&paths={segment(entry['path'])}")
        if batch and (size + _size(entry) > BATCH_BYTES or length + own_length > QUERY_BYTES):
            yield batch
            batch, size, length = [], 0, 0
        batch.append((entry, target))
        size, length = size + _size(entry), length + own_length
    if batch:
        yield batch


def upload(connection: Connection, name: str, root: Path, rules: Rules, progress: Progress | None) -> int:
    """Uploads a folder as a version, and reads it again if a file changes meanwhile."""
    for _ in range(2):
        try:
            return _send(connection, name, root, scan(root, rules), progress)
        except FileChanged:
            continue
    return _send(connection, name, root, scan(root, rules), progress)


def _send(connection: Connection, name: str, root: Path, entries: list[JSON], progress: Progress | None) -> int:
    by_path = {entry["path"]: entry for entry in entries}
    backoff, reply, least = Backoff(), JSON(), None
    total = stalls = failures = 0
    while "version" not in reply:
        paths, ranges = _next_batch(root, by_path, reply)
        head = {"entries": entries, "create": True, "contents": paths, "offsetBytes": reply.get("offsetBytes", 0)}
        body = joined([json.dumps(head, separators=(",", ":")).encode() + b"\n", *ranges])
        try:
            reply = connection.json_once("POST", f"/datasets/{segment(name)}/uploads", body)
        except FileChanged:
            raise
        except Error as error:
            # A server that refuses a file closes the connection, which can hide its answer.
            failures += 1
            if isinstance(error, APIError) and error.status == 409 or failures == 3:
                _require_unchanged(root, [by_path[path] for path in paths])
            backoff.wait_or_raise(error, connection.retry_seconds)
            # A request without contents tells where to go on.
            reply = {}
            continue
        missing = int(reply.get("missingBytes", 0))
        total = max(total, missing)
        if least is None or missing < least:
            least, stalls, failures = missing, 0, 0
            backoff.reset()
        elif paths and (stalls := stalls + 1) == 3 and "version" not in reply:
            raise Error(f"the upload to {name} makes no progress; try again")
        if progress and total:
            progress(total - missing, total)
    return int(reply["version"]["version"])


def _next_batch(root: Path, entries: dict[str, JSON], reply: JSON) -> tuple[list[str], list[Range]]:
    paths: list[str] = []
    ranges: list[Range] = []
    # Each request repeats the entries, so a long list gets larger batches.
    start, left = int(reply.get("offsetBytes", 0)), max(BATCH_BYTES, 1000 * len(entries))
    for path in reply.get("missing", []):
        if path not in entries:
            raise Error(f"the server asks for {path!r}, which is not part of the upload")
        if left:
            paths.append(path)
            ranges.append(Range(root / path, start, min(_size(entries[path]) - start, left)))
            start, left = 0, left - ranges[-1].size
    return paths, ranges


def _require_unchanged(root: Path, entries: list[JSON]) -> None:
    for entry in entries:
        local = root / entry["path"]
        if not local.is_file() or digest(local)[0] != entry["sha256"]:
            raise FileChanged(f"{local} keeps changing during the upload; stop what writes it, or exclude it")
