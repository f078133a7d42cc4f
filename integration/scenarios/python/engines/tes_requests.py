"""TESRequests: the Task Execution Service API, as an ordinary user."""

import base64
import contextlib
import http.server
import json
import os
import subprocess
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from cluster import Cluster
from engines import lab
from expectations import eventually, expect
from web.server import Client

TASKS = "/ga4gh/tes/v1/tasks"


@dataclass
class Tasks:
    client: Client
    image: str

    def task(self, script: str, executor: dict[str, Any] | None = None, **fields: Any) -> dict[str, Any]:
        return {"executors": [{"image": self.image, "command": ["sh", "-ec", script]} | (executor or {})]} | fields

    def submit(self, script: str, **fields: Any) -> str:
        return self.client.ask("POST", TASKS, self.task(script, **fields))["id"]

    def state(self, task: str) -> str:
        return self.client.ask("GET", f"{TASKS}/{task}")["state"]

    def end(self, task: str, state: str = "COMPLETE", saying: str = "") -> dict[str, Any]:
        """Waits for a task's end, and returns its log."""
        eventually("the task's end", lambda: self.state(task) not in ("QUEUED", "INITIALIZING", "RUNNING"))
        full = self.client.ask("GET", f"{TASKS}/{task}?view=FULL")
        log = full["logs"][0]
        expect(full["state"] == state and saying in str(log), f"{full['state']}, not {state} with '{saying}': {log}")
        return log


@contextlib.contextmanager
def connected(cluster: Cluster) -> Iterator[Tasks]:
    with lab.web(cluster) as client:
        yield Tasks(client, lab.image(cluster))


@contextlib.contextmanager
def file_server(files: dict[str, bytes]) -> Iterator[str]:
    """Serves and stores `files` by path and query, and refuses to store `/full`."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response_only(200)
            self.end_headers()
            self.wfile.write(files[self.path])

        def do_PUT(self) -> None:
            files[self.path] = self.rfile.read(int(self.headers["Content-Length"]))
            self.send_response_only(403 if self.path.startswith("/full") else 201)
            self.end_headers()

    with http.server.ThreadingHTTPServer((lab.HOST, 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://{lab.HOST}:{server.server_port}"
        finally:
            server.shutdown()


def example(cluster: Cluster) -> None:
    """The manual's example works."""
    with connected(cluster) as tasks:
        script = lab.manual(cluster, "The Task Execution Service API (TES)", page="tes.md")
        variables = {"PATH": os.environ["PATH"]} | lab.tes_variables(tasks.client)
        said = subprocess.check_output(["bash", "-ec", script.replace("debian:12", tasks.image)], env=variables)
        created, listed = map(json.loads, said.splitlines())
        expect([task["id"] for task in listed["tasks"]] == [created["id"]], str(listed))
        result, log = lab.shared(cluster) / "results/count", tasks.end(created["id"])
        expect(result.read_text() == "3\n" and result.stat().st_uid == lab.UID, "the result is wrong, or not ada's")
        expect(log["outputs"] == [{"url": f"file://{result}", "path": "/out/count", "size_bytes": "2"}], str(log))


def files(cluster: Cluster) -> None:
    """Files, directories, links and wildcards go in and out through a folder and over HTTP."""
    folder, served = lab.own_folder(lab.shared(cluster) / "files"), {"/in?key=1": b"served "}
    (folder / "tree/deep").mkdir(parents=True)
    (folder / "a ü").write_text("plain ")
    (folder / "tree/deep/link").symlink_to(folder / "a ü")
    content = '\ufeff${A}\r\n\0\u0085\u00a0\uffff🐦"\\' + "x" * 200_000
    with connected(cluster) as tasks, file_server(served) as url:
        inputs = [
            {"path": "/in/a", "url": (folder / "a ü").as_uri()},
            {"path": "/in/tree", "url": f"{folder}/tree", "type": "DIRECTORY"},
            {"path": "/in/b", "url": f"{url}/in?key=1"},
            {"path": "/in/text", "content": content},
            *({"path": f"/many/{number}", "content": ""} for number in range(200)),
        ]
        outputs = [
            {"path": "/in/text", "url": f"{folder}/text"},
            {"path": "/log/all", "url": f"{folder}/log"},
            {"path": "/work", "url": f"{folder}/new/work", "type": "DIRECTORY"},
            {"path": "/work/*/*.txt", "path_prefix": "/work/", "url": f"{url}/out?key=2"},
            {"path": "/optional", "url": f"{folder}/optional"},
        ]
        script = (
            "mkdir d; cat /in/a /in/tree/deep/link /in/b >'d/x y.txt'; ln -s /in/b d/l.txt; ls /many | wc -l; id -u >&2"
        )
        executor = {"workdir": "/work", "stdout": "/log/all", "stderr": "/log/all"}
        tasks.end(
            tasks.submit(script, executor=executor, inputs=inputs, outputs=outputs), saying="nothing at /optional"
        )
    stored = [(folder / "new/work/d/x y.txt").read_bytes(), served["/out/d/x%20y.txt?key=2"]]
    expect(stored == [b"plain plain served "] * 2 and served["/out/d/l.txt?key=2"] == b"served ", str(served))
    expect((folder / "text").read_bytes() == content.encode(), "the content has changed")
    expect((folder / "log").read_text() == "200\n0\n", (folder / "log").read_text())


def ends(cluster: Cluster) -> None:
    """Each way to end has its state and its reason; output that cannot be stored is kept."""
    with connected(cluster) as tasks, file_server({}) as url:
        failing = tasks.submit("echo said; echo wrong >&2; exit 3")
        ignored = tasks.submit("exit 3", executor={"ignore_error": True}, resources={"backend_parameters": {"VmSize": "x"}})
        lacking = tasks.submit(":", inputs=[{"path": "/a", "url": f"{lab.shared(cluster)}/none"}])
        unstored = tasks.submit("echo kept >/a", outputs=[{"path": "/a", "url": f"{url}/full?hunter2"}])
        log = tasks.end(failing, "EXECUTOR_ERROR")["logs"][0]
        expect((log["exit_code"], log["stdout"], log["stderr"]) == (3, "said\n", "wrong\n"), str(log))
        tasks.end(ignored, saying="ignored: VmSize")
        tasks.end(lacking, "SYSTEM_ERROR", "no file or folder")
        expect("hunter2" not in str(tasks.end(unstored, "SYSTEM_ERROR", "status 403")), "a token is in the log")
        cluster.godwit("output", "fetch", unstored, cluster.folder / "kept", user="ada")
        expect([file.read_text() for file in cluster.folder.glob("kept/*/a")] == ["kept\n"], "the output is lost")

        running = tasks.submit("sleep 600", resources={"backend_parameters": {"Deadline": "1h", "cpu_time": "1s"}})
        eventually("the start", lambda: tasks.state(running) == "RUNNING")
        job = cluster.ask("job", "show", running, user="ada")["job"]
        expect(job.get("deadlineUnixSeconds"), "the job has no deadline")
        for task in (running, failing):
            expect(tasks.client.ask("POST", f"{TASKS}/{task}:cancel") == {}, "a cancellation has fields")
        tasks.end(running, "CANCELED")
        tasks.end(failing, "EXECUTOR_ERROR")


def lists(cluster: Cluster) -> None:
    """Lists are filtered and paged; the older routes, a basic login and an idempotency key work."""
    with connected(cluster) as tasks:
        ids = [tasks.submit(":", name="Same name", tags={"odd": str(number % 2), "null": None}) for number in range(3)]
        found, page = [], {"next_page_token": ""}
        while "next_page_token" in page:
            query = f"name_prefix=Same+n&tag_key=odd&tag_value=0&tag_key=null&page_token={page['next_page_token']}"
            page = tasks.client.ask("GET", f"{TASKS}?page_size=1&{query}")
            found += [task["id"] for task in page["tasks"]]
        expect(found == [ids[2], ids[0]], f"{found} of {ids}")
        login = base64.b64encode(f"anybody:{lab.token(cluster)}".encode()).decode()
        older = Client(tasks.client.url, {"Authorization": f"Basic {login}"})
        expect(set(older.ask("GET", "/v1/tasks/service-info")) == {"name", "doc", "storage"}, "unknown fields")
        twice = [older.ask("POST", "/v1/tasks", tasks.task(":"), Idempotency_Key="once") for _ in range(2)]
        expect(twice[0] == twice[1], "a repeated submission made a second task")


def refusals(cluster: Cluster) -> None:
    """A wrong task is refused with its field, and no path or link gives more than the user may read and write."""
    folder, closed = lab.own_folder(lab.shared(cluster) / "links"), lab.own_folder(cluster.folder / "closed")
    hurried = {"deadline": "10s", "cpu_time": "10s"}
    (folder / "outside").symlink_to(closed)
    (lab.shared(cluster) / "of-root").touch(0o600)
    with connected(cluster) as tasks:
        for status, words, fields in [
            (400, "executors: there are 0", {"executors": []}),
            (400, "inputs[0]: 'a' must be absolute", {"volumes": ["/v"], "inputs": [{"path": "a", "content": "a"}]}),
            (400, "backend_parameters.time_limit", {"resources": {"backend_parameters": {"time_limit": "soon"}}}),
            (400, "64 GPUs", {"resources": {"backend_parameters": {"gpus": "64"}}}),
            (400, "Allow more time", {"resources": {"cpu_cores": 1, "backend_parameters": hurried}}),
            (409, "godwit secret set s3", {"outputs": [{"path": "/a", "url": "s3://bucket/a"}]}),
            (403, "may not use", {"inputs": [{"path": "/a", "url": f"{folder}/../../closed"}]}),
            (403, "may not use", {"outputs": [{"path": "/a", "url": f"{closed}/a"}]}),
        ]:
            detail = tasks.client.ask("POST", TASKS, tasks.task(":", **fields), status)["detail"]
            expect(words in detail and "--allow" not in detail, detail)
        for words, fields in [
            ("may not use", {"inputs": [{"path": "/a", "url": str(folder)}]}),
            ("may not use", {"outputs": [{"path": "/a", "url": f"{folder}/outside/a"}]}),
            ("Permission denied", {"inputs": [{"path": "/a", "url": f"{lab.shared(cluster)}/of-root"}]}),
        ]:
            tasks.end(tasks.submit("touch /a", **fields), "SYSTEM_ERROR", words)
        Client(tasks.client.url).ask("GET", TASKS, status=401)


def privacy(cluster: Cluster) -> None:
    """Inline content and the environment reach only the owner, and no database; other users see no task."""
    for user, role in [("auditor", "read"), ("bo", "submit")]:
        identity = cluster.folder / f"{user}.pem"
        cluster.admin(
            "ca", "issue", "--folder", cluster.folder / "ca", "--user", user, "--role", role, "--out", identity
        )
    with connected(cluster) as tasks:
        task = tasks.submit(
            ": PUBLIC-TEXT", executor={"env": {"A": "hunter2"}}, inputs=[{"path": "/a", "content": "hunter2"}]
        )
        tasks.end(task)
        auditor, other = (tasks.client.with_token(lab.token(cluster, user)) for user in ("auditor", "bo"))
        for path in (f"{TASKS}/{task}?view=FULL", f"jobs/{task}"):
            counts = [str(client.ask("GET", path)).count("hunter2") for client in (tasks.client, auditor)]
            expect(counts == [2, 0], f"the owner and an auditor find the secret {counts} times in {path}")
            other.ask("GET", path, status=404)
        expect(other.ask("GET", TASKS) == {"tasks": []}, "another user lists ada's tasks")
        auditor.ask("POST", f"{TASKS}/{task}:cancel", status=403)

    def stored(text: str) -> bytes:
        return subprocess.run(
            ["grep", "-rls", text, cluster.ingress.folder / "state"], capture_output=True, check=False
        ).stdout

    expect(stored("PUBLIC-TEXT"), "the search does not find the task at all")
    eventually("the removal of the container, which alone has the secret", lambda: not stored("hunter2"))


CHECKS = [example, files, ends, lists, refusals, privacy]
