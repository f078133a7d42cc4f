"""A job that holds stand-in GPUs and does nothing."""

import json
from pathlib import Path
from typing import Any

from cluster import USER, Cluster, processes_of, read_words
from expectations import eventually, expect
from gpu.stand_in import Driver


def share(gibibytes: int) -> dict[str, Any]:
    return {"memory": f"{gibibytes}GiB", "shared": True}


class GPUJob:
    def __init__(self, cluster: Cluster, name: str, gpus: object, user: str = USER, **keys: Any) -> None:
        self.cluster, self.name, self.user = cluster, name, user
        document = {"name": name, "image": cluster.image(), "command": ["/web", "serve"]}
        document |= {"env": {"PORT": "0"}, "resources": {"cpus": 0.1, "gpus": gpus}} | keys
        reply = cluster.godwit("job", "submit", "-", "--output", "json", text=json.dumps(document), user=user)
        self.id = json.loads(reply)["id"]
        cluster.jobs.append(self.id)

    def select(self, name: str) -> None:
        """From now on it stands for that job, such as a task of its array or a run of its schedule."""
        self.name, self.id = name, eventually(name, lambda: self.cluster.ask("job", "show", name))["job"]["id"]
        self.cluster.jobs.append(self.id)

    def command(self, verb: str, *words: object) -> str:
        """The output, on one line."""
        return " ".join(self.cluster.godwit("job", verb, self.id, *words, user=self.user).split())

    def summary(self) -> dict[str, Any]:
        return json.loads(self.command("show", "--output", "json"))["job"]

    def await_state(self, state: str, incarnation: int = 0) -> dict[str, Any]:
        def reached() -> dict[str, Any]:
            job = self.summary()
            expect(job["state"] == state and job.get("incarnation", 0) >= incarnation, job.get("message", ""))
            return job

        return eventually(f"the state {state} of {self.name}", reached)

    def process(self) -> int:
        return eventually(f"the process of {self.name}", lambda: processes_of({"id": self.id}))[0]

    def environment(self) -> dict[str, str]:
        return dict(word.split("=", 1) for word in read_words(f"/proc/{self.process()}/environ"))

    def devices(self) -> list[int]:
        """The device files that its container has, as positions in `Driver.uuids`."""
        files = Path(f"/proc/{self.process()}/root/dev").glob("nvidia[0-9]*")
        return sorted(int(file.name.removeprefix("nvidia")) for file in files)

    def driver(self) -> Driver:
        return Driver(self.cluster.folder, self.await_state("running")["node"])

    def use(self, mebibytes: int, percent: int = 0, is_mps: bool = False) -> None:
        """Has the driver report that it uses its first device."""
        self.driver().use(self.devices()[0], self.process(), mebibytes, percent, is_mps)
