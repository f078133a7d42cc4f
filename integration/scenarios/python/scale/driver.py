"""Measures a cluster of three real voters, two real workers and any number of hollow workers."""

import functools
import io
import itertools
import json
import math
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from cluster import ADMINISTRATOR, NOBODY, USER, Cluster, Node, resident_megabytes
from expectations import Late, eventually, expect, expect_equal, note
from scale import workers
from scale.hollow import Fleet

USERS = [f"user{number}" for number in range(8)]
CONNECTIONS_PER_USER = 4
LEASE_SECONDS = 30
DAY = 86400
# A hollow worker has 64 GiB, so memory decides how many lasting jobs run, and short jobs still fit.
LASTING_PER_NODE = min(10, int(os.environ.get("GODWIT_RUNNING", "10")))
LASTING = {"resources": {"cpus": 1, "memory": f"{60 * 1024 // LASTING_PER_NODE}MiB"}, "timeLimit": "48h"}
# All hollow workers start their jobs on this one machine, so they get only so many at a time.
STARTS_AT_ONCE = 2000
SHORT = {"resources": {"cpus": 1, "memory": "32MiB"}, "timeLimit": "10min"}
# Every job has this word in its command.
MARK = "only-for-its-node"
SLEEP = "#include <stdlib.h>\n#include <unistd.h>\nint main(int n, char **w) { return sleep(atoi(w[n - 1])); }"


class Cost(NamedTuple):
    """What the leader spent."""

    seconds: float
    cpu_seconds: float
    bytes: int


class CopiedOutput(io.TextIOBase):
    """Copies standard output to a file, because the runner prints nothing until all checks have ended."""

    def __init__(self, path: Path) -> None:
        self._files = [sys.stdout, path.open("w")]

    def write(self, text: str) -> int:
        for file in self._files:
            print(text, end="", file=file, flush=True)
        return len(text)


class Driver:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.fleet = cluster, Fleet(cluster)
        sys.stdout = CopiedOutput(cluster.folder / "progress.log")
        self.lasting = 0
        self._batches = (f"batch{number}" for number in itertools.count())
        subprocess.run(["cc", "-static", "-xc", "-o", cluster.root / "sleep", "-"], input=SLEEP, text=True, check=True)
        workers.await_voters(cluster)
        cluster.admin("access", "rate", 10000)
        cluster.admin("access", "paths", "add", cluster.root)
        for user in [USER, *USERS]:
            cluster.admin("access", "unix-users", "set", user, f"{NOBODY}:{NOBODY}")
        self.busy = workers.add_worker(cluster, "busy")
        cluster.godwit("job", "submit", "-", text=self.document("real", DAY))
        eventually("the real job", lambda: self.real_job()["state"] == "running")
        self.idle = workers.add_worker(cluster, "idle")
        for name in ("busy", "idle"):
            cluster.admin("node", "cordon", name)

    def document(self, name: str, seconds: int, **keys: Any) -> str:
        image = {"rootfs": str(self.cluster.root)}
        return json.dumps({"name": name, "image": image, "command": ["/sleep", MARK, str(seconds)]} | keys)

    def worker_memory(self) -> str:
        """The idle worker's resident memory, of which much is mapped code."""
        anonymous = int(Path(f"/proc/{self.idle.process}/status").read_text().partition("RssAnon:")[2].split()[0])
        return f"{resident_megabytes([self.idle.process]):.0f} MB ({anonymous * 1024 / 1e6:.0f} MB anonymous)"

    def real_job(self) -> dict[str, Any]:
        return self.cluster.ask("job", "show", "real")["job"]

    def submit(self, count: int, seconds: int, users: list[str] = USERS, **keys: Any) -> str:
        """Submits jobs one by one over several connections, and returns the first word of their names."""
        batch = next(self._batches)
        settings = {
            "authority": str(self.cluster.folder / "ca"),
            "host": self.cluster.leader().address,
            "port": 7420,
            "users": (users * CONNECTIONS_PER_USER)[:count],
            "document": self.document(f"{batch}-NUMBER", seconds, **keys),
            "count": count,
        }
        command = [os.environ["GODWIT_INTEGRATION"], "submit", json.dumps(settings)]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        expect(done.returncode == 0, done.stdout + done.stderr)
        return batch

    def job_counts(self) -> tuple[int, int]:
        """The running jobs besides the real one, and the waiting jobs."""
        status = self.cluster.ask("status", user=ADMINISTRATOR)
        return status.get("jobsRunning", 0) - 1, status.get("jobsQueued", 0)

    def await_count(self, what: str, count: Callable[[], int], wanted: int) -> None:
        """Waits as long as the count rises."""
        while (last := count()) < wanted:
            eventually(f"more than {last} of {wanted} {what}", lambda last=last: count() > last, 120, 0.1)
            time.sleep(0.1)

    def fill(self, running: int, waiting: int = 0) -> None:
        """Submits lasting jobs until there are so many; jobs wait only if `running` fills the nodes."""
        while (missing := running + waiting - self.lasting) > 0:
            count = min(missing, STARTS_AT_ONCE) if self.lasting < running else missing
            self.submit(count, DAY, **LASTING)
            self.lasting += count
            wanted = min(running, self.lasting)
            self.await_count("running jobs", lambda: self.fleet.count("start") - self.fleet.count("end"), wanted)
        eventually("their records", lambda: expect_equal("jobs", self.job_counts(), (running, waiting)) or True, 120, 1)

    def await_short_jobs(self) -> None:
        eventually("the end of the short jobs", lambda: sum(self.job_counts()) == self.lasting, 300)

    def cost(self, work: Callable[[], object]) -> Cost:
        leader = self.cluster.leader()

        def read() -> Cost:
            return Cost(time.monotonic(), workers.cpu_seconds(leader.process), sum(workers.traffic(leader)))

        before = read()
        work()
        cost = Cost(*(new - old for new, old in zip(read(), before, strict=True)))
        if self.cluster.leader() is not leader:
            raise Late("the leader changed during a measurement")
        return cost

    def run_short_jobs(self, count: int, *, as_array: bool = False, at_once: int = 0) -> None:
        """Returns when each has run exactly once, and the cluster has recorded its end."""
        keys = SHORT | ({"array": {"indices": f"1-{count}", "reuse": True}} if as_array else {})
        if at_once:
            keys["array"]["atOnce"] = at_once
        # Their owner has no lasting jobs, so fair share puts them before those that wait.
        batch = self.submit(1 if as_array else count, 0, [USER] * len(USERS), **keys)
        self.await_count("ends", lambda: self.fleet.count("end", batch), count)
        self.await_short_jobs()
        expect_equal("the number of starts", self.fleet.count("start", batch), count)

    def expect_uninvolved(self, work: Callable[[], object]) -> float:
        """The idle worker neither stores nor writes anything during the work; returns its received bytes a second."""
        # In a large cluster, the sizes of sites wait for a worker's next update, which must not come during the work.
        label = f"update{time.monotonic_ns()}"
        self.cluster.admin("node", "label", self.idle.name, f"settled={label}")
        eventually("the idle worker's update", lambda: workers.files_with(self.idle, label))
        files, received, began = workers.file_versions(self.idle), workers.traffic(self.idle)[0], time.monotonic()
        leaders = workers.count_logged(self.idle, "view.following")
        work()
        if workers.count_logged(self.idle, "view.following") != leaders:
            raise Late("the leader changed during a measurement")
        rate = (workers.traffic(self.idle)[0] - received) / (time.monotonic() - began)
        note(f"uninvolved worker: {self.worker_memory()}, receives {rate:.0f} bytes/s")
        expect_equal("its changed files", workers.file_versions(self.idle) - files, set())
        expect_equal("its files with a foreign job", workers.files_with(self.idle, MARK), [])
        expect(not workers.has_log(self.idle), "it has a Raft log")
        return rate

    def join_bytes(self) -> int:
        """What a new real worker receives, from its invitation until it is ready."""
        # Without memory it takes none of the waiting jobs.
        node = workers.add_worker(self.cluster, "newcomer", **{"limits.memory": "16MiB"})
        received = workers.traffic(node)[0]
        self.remove(node)
        return received

    def remove(self, node: Node) -> None:
        self.cluster.admin("node", "drain", node.name)
        self.cluster.admin("node", "leave", node.name)
        del self.cluster.nodes[node.name]

    def latencies(self, rounds: int) -> dict[str, float]:
        """The 99th percentile of the seconds until `godwit` prints its first line."""
        file = self.cluster.folder / "job.json"
        commands = {
            "submit": (USER, ["job", "submit", file]),
            "show": (USER, ["job", "show", "real"]),
            "list": (ADMINISTRATOR, ["job", "list"]),
            "status": (ADMINISTRATOR, ["status"]),
        }
        found = {}
        for name, (user, words) in commands.items():
            times = []
            for _ in range(rounds):
                file.write_text(self.document(next(self._batches), 0, **SHORT))
                command, variables = [self.cluster.programs / "godwit", *words], self.cluster.environment(user)
                began = time.monotonic()
                with subprocess.Popen(command, env=variables, stdout=subprocess.PIPE) as process:
                    expect(process.stdout.readline(), f"`{name}` printed nothing")
                    times.append(time.monotonic() - began)
                    process.kill()
            found[name] = sorted(times)[math.ceil(rounds * 0.99) - 1]
        self.await_short_jobs()
        return found

    def kill_leader(self, cut_off_batch: str | None = None) -> tuple[float, int]:
        """Returns the seconds until a write succeeds, and the jobs of other batches that freeze within one lease."""

        def freezes() -> int:
            self.fleet.read()
            batches = [event.name.partition("-")[0] for event in self.fleet.events if event.kind == "freeze"]
            return len(batches) - batches.count(cut_off_batch) + workers.count_logged(self.busy, "container.fenced")

        leader, before, node = self.cluster.leader(), freezes(), self.fleet.groups[0].nodes[-1]
        began = time.monotonic()
        leader.kill()
        eventually("a write", lambda: self.cluster.admin("node", "cordon", node) or True, 120, 0.02)
        seconds = time.monotonic() - began
        if cut_off_batch is None:
            batch = self.submit(1, 0, [USER], **SHORT)
            self.await_count("ends", lambda: self.fleet.count("end", batch), 1)
            note(f"a new job has run {time.monotonic() - began:.1f} s after the kill")
        time.sleep(max(0, began + LEASE_SECONDS + 2 - time.monotonic()))
        frozen = freezes() - before
        self.start_voter(leader)
        eventually("the end of the cordon", lambda: self.cluster.admin("node", "undrain", node) or True)
        return seconds, frozen

    def start_voter(self, node: Node) -> float:
        """Returns the seconds until it has caught up with the leader and answers."""
        starts, began = workers.count_logged(node, "agent.ready"), time.monotonic()
        node.start()
        eventually(f"the start of {node.name}", lambda: workers.count_logged(node, "agent.ready") > starts, 900)
        eventually("its answer", lambda: self.cluster.ask("status", "--agent", node.address).get("leader"), 900)
        return time.monotonic() - began


@functools.cache
def driver_of(cluster: Cluster) -> Driver:
    return Driver(cluster)
