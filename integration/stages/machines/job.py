"""A job as the kernel sees it. The agent is asked only to act, and for what it believes, to compare."""

import contextlib
import json
import secrets
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from expectations import Failure, expect, expect_equal
from node import IMAGE, Node
from pace import retry, sleep

LIMITS = {"cpus": 0.5, "cpuLimit": 0.5, "memory": "128MiB", "processes": 64}
# godwit-init is one process more.
LIMIT_FILES = {"cpu.max": "50000 100000", "memory.max": str(128 << 20), "pids.max": "65"}
SLICE = "/sys/fs/cgroup/godwit"


@dataclass(frozen=True)
class Count:
    """How far the workload has counted, and the token that it drew at its start."""

    token: str
    number: int


@dataclass(frozen=True)
class Process:
    node: Node
    number: int

    def __repr__(self) -> str:
        return f"process {self.number} of {self.node.name}"

    @property
    def root(self) -> str:
        return f"/proc/{self.number}/root"

    def touch(self, path: str) -> None:
        """Creates a file as the process's own user; the machine's root has no ID in an isolated container."""
        owner = f"$(stat -c '--reuid %u --regid %g' /proc/{self.number})"
        self.node.run(f"cd {self.root}; setpriv {owner} --clear-groups touch {path}")

    def count(self) -> Count:
        token, number = self.node.run(f"tail -n 1 /proc/{self.number}/root/tmp/count | grep .").split()
        return Count(token, int(number))

    def cgroup(self) -> str:
        return "/sys/fs/cgroup" + self.node.run(f"cat /proc/{self.number}/cgroup").removeprefix("0::")

    def expect_frozen(self) -> None:
        found = self.node.run(f"cd {self.cgroup()}; cat cgroup.freeze; grep frozen cgroup.events")
        expect_equal(f"the freezer of {self}", found.splitlines(), ["1", "frozen 1"])

    def expect_standing_still(self, seconds: float) -> Count:
        before = self.count()
        sleep(seconds)
        expect_equal(f"the count of frozen {self}", self.count(), before)
        return before


class Job:
    def __init__(self, nodes: Sequence[Node], name: str, user: str) -> None:
        """Commands go to the first of `nodes`; the job may run on any."""
        self.nodes = nodes
        self.control = nodes[0]
        self.godwit = self.control.godwit(user)
        self.name = f"{name}-{secrets.token_hex(2)}"
        self.has_ended = False
        self.last_seen: Process | None = None
        self.finder = f"pgrep --oldest --full '^sh /workload {self.name} '"

    def submit(self, mode: str, keys: dict[str, Any]) -> None:
        document = {
            "name": self.name,
            "image": IMAGE,
            "command": ["sh", "/workload", self.name, mode],
            "resources": LIMITS,
            # Only the checks and a shutdown take checkpoints.
            "checkpoint": {"interval": "6h"},
        } | keys
        self.control.run(f"echo {shlex.quote(json.dumps(document))} >job.yaml; {self.godwit} job submit job.yaml")

    def command(self, verb: str, arguments: str = "", seconds: float = 120) -> str:
        return self.control.run(f"{self.godwit} job {verb} {self.name} {arguments}", seconds=seconds)

    def summary(self) -> dict[str, Any]:
        return json.loads(self.command("show", "-o json"))["job"]

    def processes(self) -> list[Process]:
        return [Process(node, int(found)) for node in self.nodes if (found := node.run(f"{self.finder} || true"))]

    def process(self) -> Process:
        found = self.processes()
        expect(len(found) == 1, f"{self.name} must run once, and runs as {found}")
        self.last_seen = found[0]
        return found[0]

    def count(self) -> Count:
        """Searches for the process only when it is no longer where it was, since that is slow under emulation."""
        if process := self.last_seen:
            with contextlib.suppress(Failure):
                process.node.run(
                    f"mapfile -d '' words </proc/{process.number}/cmdline; [[ ${{words[2]}} == {self.name} ]]"
                )
                return process.count()
        return self.process().count()

    def expect_counting(self, since: Count | None = None, seconds: float = 60) -> Count:
        """Waits until the job counts. With `since` it must be the same program, and have gone further."""
        # A restore brings the file along, so only a line that is written after this look proves anything.
        first = retry(self.count, seconds)

        def advanced() -> Count:
            count = self.count()
            expect(
                count != first and not (since and count.token == since.token and count.number <= since.number),
                f"{self.name} stands at {count.number}",
            )
            return count

        count = retry(advanced, seconds)
        expect(not since or count.token == since.token, f"{self.name} has begun anew: {count}, after {since}")
        return count

    @contextlib.contextmanager
    def losing_nothing(self) -> Iterator[None]:
        """A job that fell back to an older checkpoint soon passes its former count, but lacks a file written now."""
        mark = f"tmp/mark-{secrets.token_hex(4)}"
        process = self.process()
        process.touch(mark)
        yield
        process = self.process()
        is_there = process.node.run(f"test ! -e {process.root}/{mark} || echo yes")
        expect(is_there, f"{self.name} has fallen back to an older checkpoint")

    def expect_running(self) -> dict[str, Any]:
        summary = self.summary()
        expect_equal(f"the state of {self.name} ({summary.get('message')})", summary["state"], "running")
        return summary

    def expect_limits(self) -> None:
        """All its processes are in the cgroup that the agent steers, that has the limits, and no other is left."""
        summary = retry(self.expect_running)
        process = self.process()
        node, cgroup = process.node, f"{SLICE}/{summary['id']}-{summary['incarnation']}"
        expect_equal(f"the node of {self.name}", summary["node"], node.name)
        expect_equal(f"the cgroup of {process}", process.cgroup(), cgroup)
        found = node.run(f"ps -o cgroup:200= -p $(pgrep -d , --ns {process.number} --nslist pid) | sort -u")
        expect_equal(f"the cgroups of {self.name}", found, "0::" + cgroup.removeprefix("/sys/fs/cgroup"))
        limits = node.run(f"cd {cgroup}; grep -qx {process.number} cgroup.procs; cat {' '.join(LIMIT_FILES)}")
        expect_equal(f"the limits in {cgroup}", dict(zip(LIMIT_FILES, limits.splitlines(), strict=True)), LIMIT_FILES)
        self._expect_cgroups(summary["id"], [f"{node.name}:{cgroup}"])

    def _expect_cgroups(self, identifier: str, wanted: list[str]) -> None:
        def compare() -> None:
            script = f"compgen -G '{SLICE}/{identifier}-*' || true"
            found = [f"{node.name}:{path}" for node in self.nodes for path in node.run(script).split()]
            expect_equal(f"the list of cgroups of {self.name}", found, wanted)

        retry(compare, 30)

    def expect_accounting(self) -> None:
        """What the job uses from now on is charged to its cgroup, and reaches the agent."""
        process = self.process()
        script = f"sed -n 's/^usage_usec //p' {process.cgroup()}/cpu.stat"
        charged, told = int(process.node.run(script)), self.summary().get("consumedCpuSeconds", 0)

        def has_grown() -> None:
            expect(int(process.node.run(script)) > charged, f"the cgroup of {self.name} is charged no CPU time")
            expect(self.summary().get("consumedCpuSeconds", 0) > told, f"{self.name} stays at {told} s of CPU time")

        retry(has_grown, 30)

    def checkpoint_and_restore(self, between: str = "", seconds: float = 120) -> None:
        """Runs the script `between` on the job's node before the restore."""
        count, before = self.expect_counting(), self.process()
        self.command("checkpoint")
        if between:
            before.node.run(between)
        self.command("restore", seconds=seconds)
        self.expect_counting(count)
        expect(self.process() != before, f"{self.name} is still {before} after its restore")

    def expect_ended(self, state: str, seconds: float = 60) -> dict[str, Any]:
        # The kernel is asked first, which costs far less than starting the command line.
        retry(lambda: expect_equal(f"what runs of {self.name}", self.processes(), []), seconds)

        def ended() -> dict[str, Any]:
            summary = self.summary()
            expect_equal(f"the state of {self.name} ({summary.get('message')})", summary["state"], state)
            return summary

        summary = retry(ended, seconds)
        self.has_ended = True
        self._expect_cgroups(summary["id"], [])
        return summary

    def remove(self) -> None:
        """Ends the job whatever a failed check has left, so that the next check is not disturbed."""
        if self.has_ended:
            return
        with contextlib.suppress(Failure):
            self.command("cancel", "--grace 1ms --timeout 20s", seconds=40)
        with contextlib.suppress(Failure):
            for process in self.processes():
                process.node.run(f"echo 1 >{process.cgroup()}/cgroup.kill")
        self.has_ended = True
