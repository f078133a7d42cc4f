"""DatabaseFaults: three voters. north1 has the ingress, and the other two share the storage of a database.

GODWIT_OPERATIONS sets the number of operations, and GODWIT_SEED their order. The scenario's `operations.log` lists them.
"""

import collections
import contextlib
import itertools
import os
import random
import signal
import subprocess
import time
from pathlib import Path
from typing import Any

from cluster import Cluster, Node, reachable
from expectations import eventually, expect, note
from services.postgres_client import PORT, Writers
from services.state import stateful

TIMEOUT = 120


class Database:
    """A service without an `update` key, and what can happen to it."""

    def __init__(self, cluster: Cluster, dice: random.Random) -> None:
        self.cluster = cluster
        self.dice = dice
        self.versions = itertools.count(1)
        self.writers = Writers(cluster.ingress.address)
        sleepy = {"instances": {"min": 0, "max": 1}, "sleep": {"after": "3s"}}
        self.service = stateful(cluster, "db", "postgres", "/var/lib/postgresql/data", PORT, **sleepy)

    def update(self, **variables: str) -> None:
        version = next(self.versions)
        variables["POSTGRES_HOST_AUTH_METHOD"] = "trust"
        eventually("an accepted file", lambda: self.service.apply(version, wait=False, **variables), TIMEOUT)

    def settle(self) -> None:
        eventually("a settled service", lambda: self.service.show().get("isSettled"), TIMEOUT)

    def instance(self) -> dict[str, Any]:
        return eventually("an instance", lambda: [one for one in self.service.instances() if one.get("node")], TIMEOUT)[
            0
        ]

    def await_other_node(self, node: str) -> None:
        eventually(
            f"the move from {node}",
            lambda: any(one["node"] != node for one in self.service.instances("ready")),
            TIMEOUT,
        )

    def await_nodes(self) -> None:
        def states() -> list[str]:
            return [node["state"] for node in self.cluster.ask("node", "list")["nodes"]]

        eventually("three live nodes", lambda: states() == ["alive"] * 3, TIMEOUT)

    def restart(self, node: Node) -> None:
        node.kill()
        # The longest pause outlasts the node's lease.
        time.sleep(self.dice.choice((0, 2, 12)))
        node.start()
        self.await_nodes()

    def failing_update(self) -> None:
        self.settle()
        stable = self.service.show()["stableVersion"]
        self.update(PGPORT="none")
        self.settle()
        expect(self.service.show()["stableVersion"] == stable, "a version that cannot start was not rolled back")

    def rollback(self) -> None:
        shown = self.service.show()
        good = {version["number"] for version in shown["versions"] if not version.get("failure")}
        self.service.command("rollback", "--to", max(good - {shown["targetVersion"]}))

    def sleep(self) -> None:
        self.writers.is_paused = True
        eventually("a sleeping instance", lambda: self.service.instances("asleep"), TIMEOUT)

    def update_asleep(self) -> None:
        self.sleep()
        self.update()

    def drain(self) -> None:
        node = self.instance()["node"]
        self.cluster.admin("node", "drain", node)
        self.await_other_node(node)
        self.cluster.admin("node", "undrain", node)

    def kill_instance(self) -> None:
        def processes() -> list[int]:
            container = f"/{self.instance()['id']}-"
            found = []
            for folder in Path("/proc").glob("[0-9]*"):
                with contextlib.suppress(OSError):
                    if (folder / "comm").read_text() == "postgres\n" and container in (folder / "cgroup").read_text():
                        found.append(int(folder.name))
            return found

        for process in eventually("a server", processes, TIMEOUT):
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)

    def kill_agent(self) -> None:
        self.restart(self.cluster.nodes[self.instance()["node"]])

    def kill_leader(self) -> None:
        self.restart(self.cluster.leader())

    def partition(self) -> None:
        """The node keeps its storage, so only its lease keeps the old server from writing."""
        name = self.instance()["node"]
        words = [os.environ["GODWIT_SITES"], name]
        subprocess.run(["integration/harness/sites", "unplug", *words], check=True)
        # The command line would wait for its agent.
        node = self.cluster.nodes.pop(name)
        try:
            if self.dice.random() < 0.3:
                time.sleep(self.dice.uniform(4, 14))
            else:
                self.await_other_node(name)
                self.writers.expect_no_loss()
        finally:
            subprocess.run(["integration/harness/sites", "plug", *words], check=True)
            self.cluster.nodes[name] = node
        self.await_nodes()


OPERATIONS = (
    Database.update,
    Database.failing_update,
    Database.rollback,
    Database.sleep,
    Database.update_asleep,
    Database.drain,
    Database.kill_instance,
    Database.kill_agent,
    Database.kill_leader,
    Database.partition,
)


def acknowledged_rows(cluster: Cluster) -> None:
    """PostgreSQL has every row that it has acknowledged, whatever happens to its service and its nodes."""
    seed = int(os.environ["GODWIT_SEED"])
    dice = random.Random(seed)
    # Each kind comes equally often, so that a short run has them all.
    operations = list(itertools.islice(itertools.cycle(OPERATIONS), int(os.environ.get("GODWIT_OPERATIONS", "100"))))
    dice.shuffle(operations)
    database = Database(cluster, dice)
    for _ in range(2):
        database.update()
        database.settle()
    eventually("three voters", lambda: not cluster.ask("status").get("problems"))
    with database.writers as writers, (cluster.folder / "operations.log").open("w", buffering=1) as log:
        for number, operation in enumerate(operations, 1):
            print(time.strftime("%T"), number, operation.__name__, len(writers.acknowledged), "rows", file=log)
            operation(database)
            writers.is_paused = False
            if dice.random() < 0.3:
                # The next operation meets this one while it is under way.
                time.sleep(dice.uniform(0, 3))
                continue
            database.settle()
            writers.expect_no_loss()
        # A last server reads the files, with nothing of them in its memory.
        database.update()
        database.settle()
        writers.expect_no_loss()
    counts = collections.Counter(operation.__name__ for operation in operations)
    note(f"seed {seed}: all {len(writers.acknowledged)} acknowledged rows are there after {dict(counts)}")


CHECKS = (reachable, acknowledged_rows)
