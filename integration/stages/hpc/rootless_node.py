"""Agents of the ordinary account, and an image with a shell, for the checks without root."""

import contextlib
import json
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

from expectations import Failure, eventually, expect
from world import USER, Daemon, Host, World

PROGRAMS = ("sh", "cat", "chown", "head", "id", "mkdir", "rm", "sleep", "stat", "tail", "tar")
# The token is only in memory, so a program that began anew has another one.
COUNTER = 'read t </proc/sys/kernel/random/uuid; i=0; while :; do i=$((i+1)); echo "$t $i"; sleep 0.1; done'


def make_image(world: World) -> Path:
    """Returns a tar file with a few of this machine's programs, and a file of user 1000."""
    root, archive = world.folder / "image", world.folder / "image.tar"
    for program in (Path(str(shutil.which(name))) for name in PROGRAMS):
        libraries = re.findall(r"(/\S+) \(0x", subprocess.check_output(["ldd", program], text=True))
        for source, target in [(program, f"bin/{program.name}"), *((path, path[1:]) for path in libraries)]:
            (root / target).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, root / target)
    for folder in ("tmp", "data/old"):
        (root / folder).mkdir(parents=True)
    (root / "tmp").chmod(0o1777)
    (root / "data/old/file").write_text("of the image\n")
    shutil.chown(root / "data/old/file", 1000, 1000)
    subprocess.run(["tar", "--create", "--file", archive, "--directory", root, "."], check=True)
    return archive


def set_subordinate_ids(world: World, *, present: bool) -> None:
    """For the agents that start from now on; the files are covered only in this run's mount namespace."""
    file = world.folder / f"subuid-{present}"
    file.write_text(f"{USER}:400000:65536\n" if present else "")
    for name in ("subuid", "subgid"):
        world.home.run("mount", "--bind", file, f"/etc/{name}", root=True)


def processes(program: str, mark: str = "") -> list[Path]:
    """The folders in /proc of a program whose arguments contain `mark`."""
    found = []
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if (words := file.read_text(errors="replace")).startswith(program + "\0") and mark in words:
                found.append(file.parent)
    return found


class Client:
    """The command line of one user."""

    def __init__(self, world: World, host: Host, variables: dict[str, str], *, root: bool = False) -> None:
        self.world, self.host, self.variables, self.root = world, host, variables, root

    def run(self, *words: object, text: str = "", status: int | None = 0) -> str:
        return self.host.run("godwit", *words, text=text, status=status, variables=self.variables, root=self.root)

    def ask(self, *words: object) -> dict[str, Any]:
        return json.loads(self.run(*words, "--output", "json"))

    def start(self, name: str, script: str, **keys: Any) -> "Job":
        image = {"rootfsArchive": str(self.world.folder / "image.tar")}
        document = {"name": name, "image": image, "command": ["sh", "-c", script]} | keys
        job = Job(self, json.loads(self.run("job", "submit", "-", "-o", "json", text=json.dumps(document)))["id"])
        self.world.cleanups.append(lambda: job.do("cancel", "--grace", "1ms", status=None))
        return job


class Job:
    def __init__(self, client: Client, identifier: str) -> None:
        self.client, self.id = client, identifier

    def do(self, verb: str, *words: object, status: int | None = 0) -> str:
        return self.client.run("job", verb, self.id, *words, status=status)

    def summary(self) -> dict[str, Any]:
        return self.client.ask("job", "show", self.id)["job"]

    def ended(self, state: str = "completed") -> dict[str, Any]:
        ends = ("completed", "failed", "cancelled")
        summary = eventually("the end", lambda: (found := self.summary())["state"] in ends and found, 90)
        if summary["state"] != state:
            raise Failure(f"the job is {summary['state']}: {self.do('explain')}{self.do('logs', status=None)}")
        return summary

    def lines(self) -> list[str]:
        return self.do("logs").splitlines()

    def expect_counting(self) -> None:
        """COUNTER prints further lines, and has skipped and repeated none."""
        count = len(eventually("a line", self.lines))
        lines = eventually("more lines", lambda: len(found := self.lines()) > count + 2 and found)
        token = lines[0].split()[0]
        expect(lines == [f"{token} {n + 1}" for n in range(len(lines))], f"the count is not continuous: {lines}")


def expect_reuse(client: Client) -> None:
    """Runs an array with `reuse`, in which each task prints the indices of those that have run in its container."""
    script = "i=$GODWIT_TASK_INDEX; echo $i >>/tmp/tasks; cat /tmp/tasks; case $i in 1) exit 3;; "
    script += "3) { head -c 200000000 /dev/zero; sleep 60; } | tail;; 5) sleep 600;; esac"
    array = {"indices": "0-7", "reuse": True, "atOnce": 1}
    job = client.start("tasks", script, array=array, resources={"memory": "32MiB"}, retries={"limit": 0}, timeLimit="8s")
    counts = job.ended("failed")["counts"]
    expect(counts.get("done") == 5, f"the tasks ended as {counts}")
    tasks = [Job(client, f"tasks[{index}]") for index in range(8)]
    for index, words in {1: "code 3", 3: "memory", 5: "time limit"}.items():
        message = tasks[index].summary()["message"]
        expect(words in message, f"task {index}: {message}")
    expect(any(len(task.lines()) > 1 for task in tasks), "no container was reused")


def expect_datasets(client: Client, name: str, **keys: Any) -> None:
    """Runs a job that reads a dataset, cannot change it and writes its next version; then withdraws both."""
    home = client.world.user_home
    client.run("dataset", "create", name, client.world.write(f"{name}/scan", "original\n").parent)
    script = "echo changed >/in/scan; umask 77; cat /in/scan /in/scan >/tmp/twice"
    output = {"dataset": name, "paths": ["/tmp/twice"]}
    client.start(name, script, datasets=[{"name": name, "to": "/in"}], output=output, **keys).ended()
    client.run("dataset", "fetch", f"{name}@2", home / f"{name}-copy")
    text = (home / f"{name}-copy/twice").read_text()
    expect(text == "original\n" * 2, f"the job wrote {text!r}")
    store = home / ".local/state/godwit/state/datasets" / name
    expect(len(list(store.iterdir())) == 2, "the node does not keep both versions")
    client.run("dataset", "withdraw", name, "--all-versions", "--yes")
    eventually("the purge", lambda: not [*store.iterdir(), *store.parent.glob(".trash/*")])


def join(world: World, name: str, port: int, *settings: str) -> Daemon:
    """Starts a member of the cluster of `home` as the ordinary account, in that node's network."""
    folder = world.user_home / name
    token = world.ask("node", "invite", "--site", "home", user="admin")["token"]
    words = [word for setting in settings for word in ("--set", setting)]
    world.home.run("godwitd", "join", "-", "--name", name, "--folder", folder, "--port", port, *words, text=token)
    agent = world.home.start(name, "godwitd", "run", "--config", folder / "agent.yaml")

    def is_alive() -> bool:
        return any(node["name"] == name and node["state"] == "alive" for node in world.ask("node", "list")["nodes"])

    eventually(f"the node {name}", is_alive, 60)
    return agent
