"""SmallTasks: one node."""

import json
import os
from collections import Counter
from typing import Any

from cluster import NOBODY, Cluster
from expectations import Late, eventually, expect, note


class Array:
    """An array of shell scripts; each run adds its index `$i` and a mark of its container to a shared file."""

    def __init__(self, cluster: Cluster, name: str, count: int, script: str = "", **keys: Any) -> None:
        self.cluster, self.name, self.count = cluster, name, count
        self.shared, root = cluster.folder / name, cluster.folder / "shell"
        self.shared.mkdir()
        (self.shared / "runs").touch()
        for path in (self.shared, self.shared / "runs"):
            os.chown(path, NOBODY, NOBODY)
        if not root.exists():
            cluster.allow_paths()
            (root / "tmp").mkdir(parents=True)
            (root / "tmp").chmod(0o1777)
            for link in ("bin", "lib", "lib64"):
                (root / link).symlink_to(f"usr/{link}")
        prologue = "i=$GODWIT_TASK_INDEX; test -e /tmp/mark || echo $i >/tmp/mark; read m </tmp/mark; "
        prologue += "echo $i $m >>/shared/runs\n"
        mounts = [
            {"source": "/usr", "target": "/usr", "readOnly": True},
            {"source": str(self.shared), "target": "/shared"},
        ]
        document = {
            "name": name,
            "image": {"rootfs": str(root)},
            "command": ["/bin/sh", "-c", prologue + script],
            "mounts": mounts,
            # Each run leaves a line in /shared, also one that is repeated.
            "checkpoint": {"recovery": "restart"},
            "array": {"indices": f"0-{count - 1}", "reuse": True} | keys.pop("array", {}),
        }
        cluster.jobs.append(name)
        cluster.godwit("job", "submit", "-", text=json.dumps(document | keys))

    def runs(self, column: int = 0) -> list[int]:
        return [int(line.split()[column]) for line in (self.shared / "runs").read_text().splitlines()]

    def await_runs(self, more: int) -> None:
        wanted = len(self.runs()) + more
        eventually(f"{wanted} runs of {self.name}", lambda: len(self.runs()) >= wanted, 90, 0.01)

    def show(self, index: int | None = None) -> dict[str, Any]:
        return self.cluster.ask("job", "show", self.name if index is None else f"{self.name}[{index}]")

    def log(self, index: int) -> list[str]:
        done = self.cluster.attempt("job", "logs", f"{self.name}[{index}]")
        return (done.stdout + done.stderr).splitlines()

    def await_end(self, failed: int = 0) -> set[int]:
        """Returns the tasks that ran more than once."""
        eventually(f"the end of {self.name}", lambda: "endedUnixSeconds" in self.show()["job"], 240, 0.5)
        shown = self.show()
        expect(shown["job"]["counts"].get("done") == self.count - failed, f"{shown.get('failedTasks')} failed")
        runs = Counter(self.runs())
        expect(len(runs) == self.count, f"{set(range(self.count)) - set(runs)} never ran")
        return {index for index, times in runs.items() if times > 1}


def await_no_containers(cluster: Cluster) -> None:
    folders = [node.folder / "state/containers" for node in cluster.nodes.values()]
    eventually("the removal of all containers", lambda: not any(map(os.listdir, folders)))


def log_index(cluster: Cluster) -> int:
    return int(cluster.ask("cluster", "voters")["commitIndex"])


SCRIPT = """
echo "$WORD $i"
grep -qs '^leftover' /proc/[0-9]*/comm && exit 9
case $i in
  40) printf 'no line end' >&2; exit 3;;
  50) test -e /shared/tried || { touch /shared/tried; exit 1; };;
  60) sleep 600;;
  70) kill -ABRT $$;;
  80) cp /bin/sleep /tmp/leftover; /tmp/leftover 600 & sleep 0.1;;
  90) exec tail /dev/zero;;
  100) seq 20000;;
esac
"""


def own_results(cluster: Cluster) -> None:
    """Tasks that share containers and log entries have their own exit code, log, retries, time and memory limit."""
    before = log_index(cluster)
    array = Array(
        cluster,
        "own",
        300,
        SCRIPT,
        env={"WORD": "task"},
        timeLimit="4s",
        resources={"memory": "32MiB"},
        retries={"limit": 1, "backoff": "100ms", "finalExitCodes": [3]},
    )
    again = array.await_end(failed=4)
    expect(again == {50, 70, 90}, f"{again} ran again")
    for index, words in {40: "code 3", 60: "time limit", 70: "SIGABRT", 90: "memory"}.items():
        message = array.show(index)["job"]["message"]
        expect(words in message, f"task {index}: {message}")
    more = {40: ["no line end"], 41: [], 50: ["task 50"], 60: [], 100: list(map(str, range(1, 20001))), 101: []}
    for index, lines in more.items():
        expect(array.log(index) == [f"task {index}", *lines], f"task {index} printed {array.log(index)[-3:]}")
    entries, containers = log_index(cluster) - before, len(set(array.runs(column=1)))
    note(f"300 tasks took {entries} log entries and {containers} containers")
    # Both grow on a slow machine, where blocks are smaller and containers idle for longer.
    if entries > 450 or containers > 40:
        raise Late("that is too many")
    await_no_containers(cluster)


def killed_agent(cluster: Cluster) -> None:
    """With `atOnce: 1` tasks run once each and in order, although their agent is killed."""
    node = cluster.ingress
    for name, count, reuse in (("reused", 150, True), ("separate", 30, False)):
        array = Array(cluster, name, count, "echo $i; sleep 0.01", array={"reuse": reuse, "atOnce": 1})
        array.await_runs(count // 3)
        node.kill()
        last = array.runs()[-1]
        node.start()
        array.await_end()
        expect(array.runs() == list(range(count)), f"they ran as {array.runs()}")
        expect(array.log(last) == [str(last)], f"task {last} printed {array.log(last)}")
        expect(reuse or array.runs(column=1) == array.runs(), "tasks without `reuse` shared a container")
    await_no_containers(cluster)


CHECKS = (own_results, killed_agent)
