"""Checks of function calls: north1 is a gateway; the calls run on north2, and the services on north3."""

import json
import os
import shutil
import signal
from pathlib import Path
from typing import Any

from cluster import Cluster, Service, processes_of, user_folder
from expectations import eventually, expect
from services.scaling import SLEEPY, await_sleep

PRIVATE = "Doe Jane; $(1970) é"


class Function:
    """A function with a folder trigger; without `service` it runs `web measure`."""

    def __init__(self, cluster: Cluster, name: str, **keys: Any) -> None:
        self.cluster, self.name = cluster, name
        self.inbox, self.results = (user_folder(cluster.folder / f"{name}-{part}") for part in ("in", "out"))
        cluster.allow_paths()
        document = {
            "function": name,
            "trigger": {"folder": str(self.inbox)},
            "output": {"to": str(self.results)},
            "constraints": {"node": "north2"},
            "retries": {"limit": 0},
        }
        if "service" not in keys:
            document |= {"image": cluster.image(), "command": ["/web", "measure"]}
        cluster.godwit("function", "apply", "-", text=json.dumps(document | keys))

    def drop(self, name: str, size: int = 5) -> None:
        draft = self.cluster.folder / "draft"
        draft.write_bytes(b"x" * size)
        draft.rename(self.inbox / name)

    def result(self, name: str, pause: float = 0.05) -> dict[str, Any]:
        path = self.results / name / "result.json"
        eventually(f"the result of {name}", path.exists, pause=pause)
        return json.loads(path.read_text())

    def call(self, size: int, *words: object, **options: Any) -> str:
        file = self.cluster.folder / PRIVATE
        file.write_bytes(b"x" * size)
        return self.cluster.godwit("function", "call", self.name, file, *words, **options)

    def history(self, number: int, wanted: str) -> str:
        """Waits until the history of a call has some words."""

        def attempt() -> str:
            said = " ".join(self.cluster.godwit("job", "explain", f"{self.name}[{number}]").split())
            expect(wanted in said, said)
            return said

        return eventually(f"'{wanted}' in call {number}", attempt)


def model_server(cluster: Cluster, name: str, **keys: Any) -> Service:
    service = cluster.service(name, constraints={"node": "north3"}, **keys)
    del service.document["route"]
    service.apply()
    return service


def containers(cluster: Cluster) -> None:
    """A call gets its file and its result is stored, or kept for the caller alone; no failure names the file."""
    function = Function(cluster, "measure")
    function.drop(PRIVATE, 7)
    expect(function.result(PRIVATE) == {"bytes": 7}, "the program has not seen its file")
    expect(os.listdir(function.results / PRIVATE) == ["result.json"], "more than the result was stored")
    expect(json.loads(function.call(3 << 20)) == {"bytes": 3 << 20}, "a direct call has no result")
    call = json.loads(function.call(1, "--output", "json"))["call"]["id"]
    expect("bytes" in cluster.godwit("function", "fetch", call), "the result cannot be fetched later")
    expect(cluster.attempt("function", "fetch", call, user="ada").returncode != 0, "another user gets the result")

    (obstacle := function.results / f"{PRIVATE}2/result.json").mkdir(parents=True)
    (obstacle / "mine").write_text("in a folder that is in the way of a file")
    function.drop(f"{PRIVATE}2")
    said = function.history(4, "Its result was not stored")
    logs = "".join((node.folder / "agent.log").read_text() for node in cluster.nodes.values())
    expect("Doe" not in said + logs, "a message has the name of a file")
    shutil.rmtree(obstacle.parent)
    eventually("a retry", lambda: cluster.godwit("function", "retry", function.name) and function.history(5, ""))
    function.result(f"{PRIVATE}2")
    staged = Path(cluster.nodes["north2"].folder, "state/calls")
    eventually("the removal of the copies of inputs", lambda: not os.listdir(staged))


def warm(cluster: Cluster) -> None:
    """A warm call wakes its service on another node."""
    server = model_server(cluster, "server", **SLEEPY)
    function = Function(cluster, "warm", service="server")
    first = json.loads(function.call(2 << 20))
    expect(first["bytes"] == 2 << 20, f"the service has not got the file: {first}")
    await_sleep(server)
    function.drop(PRIVATE)
    expect(function.result(PRIVATE)["token"] == first["token"], "the service was not woken warm")


def warm_failures(cluster: Cluster) -> None:
    """A warm call outlasts the death of an instance, gets its parameters, and reports an error of its service."""
    server = model_server(cluster, "frail")
    parameters = [{"name": "N", "default": "a b"}]
    function = Function(cluster, "fails", service="frail")
    slow = Function(cluster, "slow", service="frail", parameters=parameters, servicePath="/slow/5000")
    first = json.loads(function.call(1))
    slow.drop("a")
    eventually("the request", lambda: "/slow/5000?N=a%20b begins" in server.command("logs"))
    os.kill(processes_of(server.instances()[0])[0], signal.SIGKILL)
    expect(slow.result("a")["token"] != first["token"], "the call was not posted to the new instance")

    server.apply(2, MODE="errors")
    said = function.call(1, status=1)
    expect("status 500" in said, "the service's error is not reported")
    expect("Not a PNG é" in said, f"the header Godwit-Failure-Message does not become one decoded line: {said}")


def without_input(cluster: Cluster) -> None:
    """A warm function without input needs no allowed path, and wakes its service with its memory."""
    server = model_server(cluster, "own", **SLEEPY)
    cluster.godwit("function", "apply", "-", text=json.dumps({"function": "ask", "service": "own", "input": "none"}))
    first = json.loads(cluster.godwit("function", "call", "ask"))
    await_sleep(server)
    second = json.loads(cluster.godwit("function", "call", "ask"))
    expect(second["token"] == first["token"], "the service was not woken warm")
