"""What the checks of grants and provenance share: users, and their jobs that read datasets."""

import json
import shutil
import tarfile
from pathlib import Path
from typing import Any

from cluster import Cluster
from expectations import eventually, expect

# Both the name and the content of the one file of each dataset.
MARKER = "patient-zq7"
READ = "cat /data/*; echo"
HOLD = f"{READ}; exec sleep 600"


def image(cluster: Cluster) -> Path:
    """An archive of BusyBox. It is uploaded, so its users need no Unix user."""
    archive = cluster.folder / "busybox.tar"
    if not archive.exists():
        with tarfile.open(archive, "w", dereference=True) as packed:
            packed.add(str(shutil.which("busybox")), "bin/sh")
    return archive


class User:
    def __init__(self, cluster: Cluster, name: str, role: str = "submit") -> None:
        self.cluster, self.name = cluster, name
        if not (file := cluster.folder / f"{name}.pem").exists():
            authority = cluster.folder / "ca"
            cluster.admin("ca", "issue", "--folder", authority, "--user", name, "--role", role, "--out", file)

    def run(self, line: str, text: str = "", status: int = 0) -> str:
        return self.cluster.godwit(*line.split(), text=text, status=status, user=self.name)

    def ask(self, line: str, text: str = "") -> dict[str, Any]:
        return json.loads(self.run(f"{line} -o json", text))

    def refused(self, line: str, because: str = "", text: str = "") -> None:
        done = self.cluster.attempt(*line.split(), text=text, user=self.name)
        said = " ".join((done.stdout + done.stderr).split())
        is_refused = done.returncode in (1, 3, 6) and because in said and MARKER not in said
        expect(is_refused, f"`godwit {line}` of {self.name} exited with {done.returncode}: {said}")

    def upload(self, line: str, content: str = MARKER) -> None:
        """`line` is `create NAME` or `update NAME`."""
        folder = self.cluster.folder / "upload"
        folder.mkdir(exist_ok=True)
        (folder / MARKER).write_text(content)
        self.run(f"dataset {line} {folder}")

    def document(self, dataset: str, script: str = READ, **keys: Any) -> dict[str, Any]:
        return {
            "image": {"rootfsArchive": str(image(self.cluster))},
            "command": ["/bin/sh", "-c", script],
            "resources": {"cpus": 0.1},
            "datasets": [{"name": dataset, "to": "/data"}],
        } | keys

    def submit(self, name: str, dataset: str, script: str = READ, **keys: Any) -> str:
        job = self.ask("job submit -", json.dumps(self.document(dataset, script, name=name, **keys)))["id"]
        self.cluster.jobs.append(job)
        return job

    def refused_job(self, dataset: str, because: str, **keys: Any) -> None:
        self.refused("job submit -", because, json.dumps(self.document(dataset, name="refused", **keys)))

    def await_state(self, job: str, state: str, because: str = "") -> dict[str, Any]:
        def reached() -> dict[str, Any]:
            summary = self.ask(f"job show {job}")["job"]
            is_reached = summary["state"] == state and because in summary.get("message", "")
            expect(is_reached, f"it is {summary['state']}: {summary.get('message')}")
            return summary

        return eventually(f"the state {state} of {job}", reached)

    def await_log(self, job: str, text: str = MARKER) -> None:
        eventually(f"'{text}' in the log of {job}", lambda: text in self.run(f"job logs {job}"))
