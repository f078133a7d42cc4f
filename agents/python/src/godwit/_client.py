"""The entry to the library."""

import datetime
import functools
import io
import json
import math
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from . import _settings
from ._bodies import StrPath, form, joined
from ._errors import JSON, APIError, Error, JobFailed, warn
from ._files import Dataset, Progress, Volume, copy, upload
from ._http import Connection, segment
from ._ignore import Rules
from ._jobs import ENDED, Job, ending
from ._origin import origin


@dataclass(frozen=True)
class Project:
    """An uploaded folder, from `Client.upload_project`."""

    name: str
    version: int
    fetch: tuple[str, ...]
    _origin: dict[str, str] = field(default_factory=dict, compare=False, repr=False)


class Client:
    """A cluster's HTTP API. Threads may share it.

    The address, token and CA default to GODWIT_URL, GODWIT_TOKEN and GODWIT_CA_FILE, and then to the saved login.
    A request is repeated for `retry_seconds` while the server is away. `progress` gets the bytes of a folder's
    transfer that are done, and their total.
    """

    def __init__(
        self,
        url: str | None = None,
        token: str | None = None,
        *,
        ca_file: StrPath | None = None,
        retry_seconds: float = 600,
        progress: Progress | None = None,
    ) -> None:
        login = _settings.credentials(url, token, ca_file)
        self._connection = Connection(login.url, login.token, login.ca, retry_seconds)
        self._progress = progress
        self.url = self._connection.url

    def request(self, verb: str, path: str, body: JSON | None = None, /, **query: Any) -> JSON:
        """Calls any route below /api/v1 that answers with JSON. For a stream, it returns the last event."""
        return self._connection.json(verb, "/" + path.lstrip("/"), body, **query)

    @functools.cached_property
    def user(self) -> str:
        return str(self.request("GET", "/session")["user"])

    def upload_project(self, folder: StrPath, *, fetch: Sequence[str] = ()) -> Project:
        """Uploads what has changed in a folder. `fetch` names the results of its jobs, relative to the folder."""
        root = Path(folder).resolve()
        paths = tuple(Path(path).as_posix() for path in ([fetch] if isinstance(fetch, str) else fetch))
        place = self.request("GET", f"/projects/{segment(root.name or 'project')}", fetch=paths)
        version = upload(self._connection, place["dataset"], root, Rules.of_project(root), self._progress)
        return Project(root.name or "project", version, paths, origin(root))

    def submit(
        self,
        job: Mapping[str, Any] | StrPath,
        *,
        project: Project | None = None,
        attachments: Mapping[str, bytes | StrPath] | None = None,
        allow_infeasible: bool = False,
        idempotency_key: str = "",
        _followed: bool = False,
    ) -> Job:
        """Submits the keys of a job file, or the file at a path.

        With `project`, the job runs in a copy of that folder, and needs neither a name nor an image. `attachments`
        are the local files that the job names, by their relative paths in it.
        """
        file_name = "job.json" if isinstance(job, Mapping) else Path(job).name
        document = json.dumps(dict(job)).encode() if isinstance(job, Mapping) else job
        files = [("attachment", name, content) for name, content in (attachments or {}).items()]
        body = form([("file", file_name, document), *files])
        offset = datetime.datetime.now().astimezone().utcoffset() or datetime.timedelta()
        query: JSON = {"allowInfeasible": allow_infeasible, "utcOffsetMinutes": int(offset.total_seconds() / 60)}
        if project:
            query |= {"version": project.version, "fetch": project.fetch} | project._origin
        path = f"/projects/{segment(project.name)}/runs" if project else "/jobs"
        post = functools.partial(self._connection.json, "POST", path, body, idempotency_key, **query)
        try:
            reply = post(isFollowed=True) if _followed else post()
        except APIError as error:
            # A server before 0.7.0 refuses the parameter before it submits anything.
            if error.status != 400 or "unknown query parameter 'isFollowed'" not in str(error):
                raise
            reply, _followed = post(), False
        summary = reply["job"] if project else reply
        for remark in filter(None, [*reply.get("remarks", []), summary.get("sizeWarning"), summary.get("missing")]):
            warn(remark)
        submitted = Job(self._connection, summary["id"], summary["name"], self._progress)
        submitted._is_followed = _followed
        submitted.builds = [Job(self._connection, build["job"], build["name"]) for build in reply.get("builds", [])]
        return submitted

    def job(self, name: str) -> Job:
        """The job with a name, number or ID."""
        summary = self.request("GET", f"/jobs/{segment(name)}")["job"]
        return Job(self._connection, summary["id"], summary["name"], self._progress)

    def jobs(self, **filters: Any) -> Iterator[JSON]:
        """The summaries of jobs, newest first. The filters are those of `GET /jobs`, such as `states` and `user`."""
        query = {"pageSize": 250} | filters
        while True:
            page = self.request("GET", "/jobs", **query)
            yield from page.get("jobs", [])
            if "nextPageToken" not in page:
                return
            query["pageToken"] = page["nextPageToken"]

    def dataset(self, name: str) -> Dataset:
        """The dataset `NAME`, or its version `NAME@N`."""
        return Dataset(self._connection, name, self._progress)

    def volume(self, name: str) -> Volume:
        return Volume(self._connection, name)

    def call(
        self,
        function: str,
        *inputs: bytes | StrPath,
        parameters: Mapping[str, object] | None = None,
        timeout: float | None = None,
    ) -> dict[str, bytes]:
        """Calls one of the cluster's functions with files or their contents, and returns its results by path."""
        end = time.monotonic() + (math.inf if timeout is None else timeout)
        names = [
            f"input{index or ''}" if isinstance(item, bytes) else Path(item).name for index, item in enumerate(inputs)
        ]
        if len(set(names)) < len(names):
            raise Error("the inputs of a call need different file names")
        body = form([("file", *pair) for pair in zip(names, inputs, strict=True)]) if inputs else joined([])
        values = [
            f"{name}={json.dumps(value) if isinstance(value, bool) else value}"
            for name, value in (parameters or {}).items()
        ]
        path = f"/functions/{segment(function)}/calls"
        call = self._connection.json("POST", path, body, parameter=values)["call"]
        path += f"/{segment(call['id'])}"
        while call["state"] not in ENDED:
            if (left := end - time.monotonic()) <= 0:
                raise TimeoutError(f"call {call['name']} is still {call['state']}")
            # Short waits, because Ctrl-C does not interrupt them on Windows.
            call = self.request("GET", path, waitSeconds=f"{min(left, 2):.3f}")["call"]
        if call["state"] != "completed":
            raise JobFailed(ending(call))
        if "warning" in call:
            warn(f"{call['name']}: {call['warning']}")
        results = {}
        for file in self.request("GET", f"{path}/results").get("files", []):
            content = io.BytesIO()
            self._connection.download(f"{path}/results/{segment(file['path'])}", functools.partial(copy, to=content))
            results[file["path"]] = content.getvalue()
        return results
