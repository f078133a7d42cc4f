"""Shell scripts that run as jobs in an image."""

import itertools
import json
from typing import Any

from cluster import USER, Cluster
from expectations import eventually, expect, expect_equal

NUMBERS = itertools.count()


class Job:
    def __init__(self, cluster: Cluster, image: object, script: str = ":", user: str = USER, **keys: Any) -> None:
        self.cluster, self.user, self.name = cluster, user, f"job{next(NUMBERS)}"
        document = {
            "name": self.name,
            "image": image,
            "command": ["/bin/sh", "-ec", script],
            "resources": {"cpus": 0.1, "memory": "64MiB"},
            "constraints": {"node": "north1"},
        }
        cluster.jobs.append(self.name)
        cluster.godwit("job", "submit", "-", text=json.dumps(document | keys), user=user)

    def do(self, verb: str, *words: str) -> str:
        return " ".join(self.cluster.godwit("job", verb, self.name, *words, user=self.user).split())

    def show(self) -> dict[str, Any]:
        return self.cluster.ask("job", "show", self.name, user=self.user)["job"]

    def _wait(self) -> bool:
        eventually(f"the end of {self.name}", lambda: self.show()["state"] in ("completed", "failed"), 240, pause=1)
        return self.show()["state"] == "completed"

    def output(self) -> str:
        if not self._wait():
            expect(False, self.do("explain") + self.cluster.attempt("job", "logs", self.name, user=self.user).stdout)
        return self.do("logs")

    def expect_failure(self, words: str) -> None:
        expect(not self._wait(), f"{self.name} has completed")
        history = self.do("explain")
        expect(words in history, f"'{words}' is not in: {history}")


class Resident(Job):
    """Keeps a random word in memory and a file of the image open, and prints the word with the content of /d."""

    def __init__(self, cluster: Cluster, image: str, **keys: Any) -> None:
        script = "exec 3</d/s/new; read word </proc/sys/kernel/random/uuid; rm /d/s/doomed; touch /d/s/own; "
        super().__init__(cluster, image, script + "while sleep 1; do echo $word /d/*/* $((n += 1)); done", **keys)
        self.word = eventually("its first line", self._last_line, 240, pause=1)[0]

    def _last_line(self) -> list[str]:
        return self.do("logs", "--tail", "1").split()

    def expect_continues(self) -> None:
        before = eventually("a line", self._last_line, 120, pause=1)
        line = eventually("a new line", lambda: (now := self._last_line()) != before and now, 120, pause=1)
        expect_equal("its memory and files", line[:-1], [self.word, "/d/s/new", "/d/s/own"])

    def migrate(self) -> None:
        self.do("migrate")
        self.expect_continues()


def restart(cluster: Cluster, name: str, *settings: str, variables: tuple[str, ...] = ()) -> None:
    cluster.nodes[name].kill()
    cluster.nodes[name].start(*settings, within=["env", *variables])
    eventually(
        f"an answer of {name}", lambda: cluster.godwit("job", "list", "--agent", cluster.nodes[name].address) or 1, 90
    )
