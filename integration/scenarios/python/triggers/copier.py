"""A function that copies each input, so that a check sees which files started calls and what they held."""

import json
import subprocess
import time
from pathlib import Path
from typing import Any, Self

from cluster import USER, Cluster, user_folder
from expectations import eventually, expect

# The node that lists the sources and runs the calls; it does not lead.
WORKER = "north3"


class Copier:
    def __init__(self, cluster: Cluster, name: str, user: str = USER, **trigger: object) -> None:
        self.cluster, self.name, self.user = cluster, name, user
        self.results = user_folder(cluster.folder / f"{name}-results")
        cluster.allow_paths()
        if not (cluster.root / "copy").exists():
            source = Path(__file__).with_name("copy.c")
            subprocess.run(["cc", "-O1", "-static", "-o", cluster.root / "copy", source], check=True)
        self.document = {
            "function": name,
            "image": cluster.image(),
            "command": ["/copy"],
            "resources": {"cpus": 0.1, "memory": "32MiB"},
            "constraints": {"node": WORKER},
            "trigger": {"interval": "500ms"} | trigger,
            "output": {"to": str(self.results)},
        }

    def apply(self, status: int = 0) -> str:
        text = json.dumps(self.document)
        return self.cluster.godwit("function", "apply", "-", text=text, status=status, user=self.user)

    def __enter__(self) -> Self:
        self.apply()
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        if kind:
            print(self.cluster.attempt("function", "show", self.name, user=self.user).stdout, flush=True)
        self.cluster.attempt("function", "remove", self.name, user=self.user)

    def show(self, *words: object) -> dict[str, Any]:
        return json.loads(self.cluster.godwit("function", "show", self.name, *words, "-o", "json", user=self.user))

    def trigger(self) -> dict[str, Any]:
        return self.show()["function"].get("trigger", {})

    def await_result(self, name: str, content: bytes | None = None) -> Path:
        file = self.results / name / "copy"
        eventually(f"the result of {name}", lambda: file.exists() and content in (None, file.read_bytes()))
        return file

    def expect_calls(self, count: int) -> None:
        """Waits for two further listings, after which every finished file has had its call."""
        for _ in range(2):
            now = time.time()
            eventually("a listing", lambda now=now: self.trigger().get("lastListingUnixSeconds", 0) > now)
        eventually("an empty backlog", lambda: "backlog" not in self.trigger())
        calls = self.show("--limit", 1000).get("calls", [])
        expect(len(calls) == count, f"{len(calls)} calls instead of {count}: {[call.get('inputs') for call in calls]}")
