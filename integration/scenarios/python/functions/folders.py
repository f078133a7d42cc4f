"""FunctionFolders: three voters that share the folders of this machine; north2 and north3 run the calls."""

import json
import os
import time
from collections import Counter
from pathlib import Path
from typing import Any

from cluster import Cluster, user_folder
from expectations import eventually, expect, note

COPY = 'cat "$INPUT_FILE_PATH" > "$TMP_OUTPUT_DIR/copy"'
PRIVATE = "Doe Jane; $(touch x) 'é'.txt"


class Function:
    """A function that runs a shell script for each file of its folder."""

    def __init__(self, cluster: Cluster, name: str, script: str = COPY, **keys: Any):
        self.cluster, self.name = cluster, name
        self.folder = cluster.folder / "functions" / name
        self.inbox, self.results, self.shared = (user_folder(self.folder / part) for part in ("in", "out", "shared"))
        cluster.allow_paths()
        root = cluster.folder / "functions/shell"
        if not root.exists():
            root.mkdir()
            for link in ("bin", "lib", "lib64"):
                (root / link).symlink_to(f"usr/{link}")
        self.document = {
            "function": name,
            "image": {"rootfs": str(root)},
            "command": ["/bin/sh", "-ec", script],
            "mounts": [
                {"source": "/usr", "target": "/usr", "readOnly": True},
                {"source": str(self.shared), "target": "/shared"},
            ],
            # What a failed call leaves in /shared is evidence.
            "checkpoint": {"keepFiles": True},
            "resources": {"cpus": 0.25},
            "trigger": {"folder": str(self.inbox), "settle": "1s", **keys.pop("trigger", {})},
            "output": {"to": str(self.results)},
        } | keys

    def apply(self, status: int = 0, **keys: Any) -> str:
        self.document |= keys
        text = json.dumps(self.document)
        return self.cluster.godwit("function", "apply", "-", text=text, status=status)

    def command(self, verb: str, *words: object, **options: Any) -> str:
        return self.cluster.godwit("function", verb, self.name, *words, **options)

    def drop(self, name: str, text: str = "data") -> None:
        (self.folder / "draft").write_text(text)
        (self.folder / "draft").rename(self.inbox / name)

    def result_folders(self) -> list[Path]:
        return list(self.results.glob("[!.]*"))

    def show(self) -> dict[str, Any]:
        return self.cluster.ask("function", "show", self.name)["function"]

    def count(self, kind: str) -> int:
        return int(self.show().get("counts", {}).get(kind, 0))

    def await_count(self, kind: str, count: int, seconds: float = 40) -> None:
        eventually(f"{count} {kind} calls of {self.name}", lambda: self.count(kind) >= count, seconds)

    def calls(self) -> list[dict[str, Any]]:
        return self.cluster.ask("function", "show", self.name, "--limit", 1000).get("calls", [])

    def expect_only(self, count: int) -> None:
        """After a listing that began later, there are still so many calls and no backlog."""
        began = time.time()
        eventually("a listing", lambda: self.show()["trigger"].get("lastListingUnixSeconds", 0) > began + 0.2)
        calls, backlog = self.calls(), self.show()["trigger"].get("backlog", 0)
        expect(len(calls) == count and not backlog, f"not {count} calls: {calls}, and {backlog} files")

    def result(self, path: str) -> str:
        eventually(f"the result {path}", (self.results / path).exists)
        return (self.results / path).read_text()


def versions(cluster: Cluster) -> None:
    """Each version of a new file gets one call, also after a pause and an update; no name is in a log or a message."""
    function = Function(cluster, "copy", trigger={"suffix": ".txt", "existing": "skip", "interval": "300ms"})
    function.drop("old.txt")
    eventually("a finished file", lambda: time.time() - (function.inbox / "old.txt").stat().st_ctime > 1.1)
    expect("skips 1 existing file" in function.apply(), "the existing file was not counted")
    function.drop("other.png")
    function.drop(PRIVATE, "one")
    expect(function.result(f"{PRIVATE}/copy") == "one", "the program has not seen its file")
    function.command("pause")
    function.drop(PRIVATE, "second")
    function.drop("withdrawn.txt")
    expect("updated" in function.apply(atOnce=5), "the function was not updated")
    eventually("both files in the backlog", lambda: function.show()["trigger"].get("backlog") == "2")
    (function.inbox / "withdrawn.txt").unlink()
    function.command("resume")
    eventually("the second version", lambda: function.result(f"{PRIVATE}/copy") == "second")
    (function.inbox / PRIVATE).chmod(0o444)
    function.await_count("completed", 2)
    function.expect_only(2)
    expect(function.calls()[0]["inputs"] == [PRIVATE], "the owner does not see the name of the file")
    commands = [("job", "list", "--all"), ("job", "explain", "copy[1]"), ("function", "explain", "copy")]
    commands.append(("cluster", "events"))
    said = "".join(cluster.godwit(*words) + cluster.admin(*words) for words in commands).encode()
    for node in cluster.nodes.values():
        for path in [node.folder / "agent.log", *node.folder.glob("state/*.db*"), *node.folder.glob("state/*/*.db*")]:
            said += path.read_bytes()
    expect(b"Doe Jane" not in said, "the name of a file is in a message, a log or the stored state")
    function.command("remove")


def failures(cluster: Cluster) -> None:
    """A failed call is retried, listed, and runs again with the corrected file; a missing folder forgets nothing."""
    keys = {"trigger": {"interval": "300ms"}, "retries": {"limit": 1, "backoff": "10ms"}}
    function = Function(cluster, "flaky", "echo broken >&2; exit 3", **keys)
    function.drop("a")
    function.apply()
    function.await_count("failed", 1)
    failed = cluster.ask("function", "show", "flaky", "--failed")["calls"]
    expect([(call["inputs"], call["attempts"]) for call in failed] == [(["a"], 2)], f"not listed: {failed}")
    expect("broken" in cluster.attempt("function", "logs", "flaky").stderr, "its log is not shown")
    function.apply(command=["/bin/sh", "-ec", COPY])
    expect("retrying 1" in function.command("retry"), "nothing was retried")
    function.await_count("completed", 1)
    expect(function.result("a/copy") == "data" and function.count("failed") == 0, "the call is still listed")

    function.inbox.rename(function.folder / "away")
    eventually("the problem", lambda: "cannot list" in cluster.attempt("status").stdout)
    function.inbox.mkdir()
    function.expect_only(2)
    (function.folder / "away").rename(function.inbox)
    function.expect_only(2)
    function.command("remove")


def chains(cluster: Cluster) -> None:
    """One function's results trigger the next, which takes them in batches; a loop is refused."""
    first = Function(cluster, "first")
    join = 'cat "$INPUT_FILE_PATH"/*/copy > "$TMP_OUTPUT_DIR/all"'
    keys = {"trigger": {"folder": str(first.results)}, "batch": {"files": 3, "wait": "1h"}, "results": "flat"}
    second = Function(cluster, "second", join, **keys)
    first.apply()
    expect("trigger itself" in second.apply(1, output={"to": str(first.inbox)}), "a loop was not refused")
    second.apply(output={"to": str(second.results)})
    for name in "abc":
        first.drop(name, name)
    expect(second.result("all") == "abc", "the batch has not got all three results")
    for function in (first, second):
        function.command("remove")


def callers(cluster: Cluster) -> None:
    """A caller gets the result of a file or a sample, with parameters, and neither logs nor other calls."""
    script = 'test "$TIMES" != 3; for i in $(seq "$TIMES"); do cp "$INPUT_FILE_PATH" "$TMP_OUTPUT_DIR/$i"; done'
    parameters = [{"name": "TIMES", "type": "integer", "default": 1, "max": 3}]
    function = Function(cluster, "repeat", script, parameters=parameters, retries={"limit": 0})
    file, saved = function.folder / "sample.txt", function.folder / "saved"
    file.write_text("sample")
    function.apply(samples=[str(file)])
    function.command("call", file, user="ada", status=3)
    cluster.introduce("ada")
    function.apply(callers=["ada"])
    expect(function.command("call", "--sample", "sample.txt") == "sample", "the sample has no result")
    file.write_text("mine")
    expect(function.command("call", file, user="ada") == "mine", "a caller has no result")
    call = function.command("call", file, "--set", "TIMES=2", "--detach", user="ada").strip()
    cluster.godwit("function", "fetch", call, saved, user="ada")
    expect(sorted(os.listdir(saved)) == ["1", "2"], "the results were not saved")
    expect("exit code 1" in function.command("call", file, "--set", "TIMES=3", user="ada", status=1), "no failure")
    expect("up to 3" in function.command("call", file, "--set", "TIMES=4", user="ada", status=1), "a wrong value")
    shown = function.command("show", user="ada")
    expect("repeat[2]" in shown and "repeat[1]" not in shown and str(function.inbox) not in shown, shown)
    function.command("logs", user="ada", status=6)
    expect(not function.result_folders(), "a caller's result is in the owner's folder")
    function.command("remove")


def burst(cluster: Cluster, count: int = 40, kills: int = 1) -> None:
    """The leader is killed during a burst, and each file has one call and one result."""
    script = 'echo "$GODWIT_CALL" > "$TMP_OUTPUT_DIR/call"; echo "$GODWIT_CALL" >> /shared/runs'
    function = Function(cluster, "burst", script, atOnce=8)
    function.apply()
    began = time.monotonic()
    for number in range(count):
        function.drop(f"file-{number}")

    def await_results(done: int) -> None:
        # Seldom for many files, so that the check takes little CPU time from the cluster.
        pause = max(0.02, count / 10_000)
        eventually(f"{done} results", lambda: len(function.result_folders()) >= done, 60 + count, pause)
        note(f"{done} results after {time.monotonic() - began:.0f} s")

    for number in range(1, kills + 1):
        await_results(count * number // (kills + 2))
        leader = cluster.leader()
        leader.kill()
        eventually("a new leader", lambda leader=leader: cluster.leader() is not leader)
        leader.start()
    await_results(count)
    function.await_count("completed", count)
    seconds = time.monotonic() - began
    numbers = sorted(int(Path(folder, "call").read_text()) for folder in function.result_folders())
    expect(numbers == list(range(1, count + 1)), "a file has no result, or had two calls")
    counts = function.show()["counts"]
    expect(counts == {"completed": str(count)}, f"there are further calls: {counts}")
    # A container that its agent was starting when it was killed may be started again, in the same call.
    repeated = sum(runs - 1 for runs in Counter((function.shared / "runs").read_text().split()).values())
    note(f"{count} results in {seconds:.0f} s with {kills} leader kills; {repeated} containers ran twice")
    function.command("remove")


CHECKS = (versions, failures, chains, callers, burst)
