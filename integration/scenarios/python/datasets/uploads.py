"""DatasetUploads: exclusions, personal datasets, writable copies, and the output of failed jobs."""

import json
import os
import statistics
import time
from pathlib import Path
from typing import Any

from cluster import Cluster
from datasets.catalog import User
from expectations import eventually, expect, note

# Counts in a file of its copy, so that a lost or repeated line shows, until `stop` exists.
COUNT = """cd /data; rm old; mv src moved; n=0
until test -e stop; do n=$((n + 1)); echo $n >>moved/count; echo "at $n"; sleep 0.1; done
echo $n >moved/last; ls -A >moved/names"""


def make_folder(cluster: Cluster, name: str, files: dict[str, str]) -> Path:
    folder = cluster.folder / "sources" / name
    for path, text in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text)
    return folder


def download(user: User, dataset: str) -> dict[str, str]:
    folder = user.cluster.folder / "downloads" / str(time.monotonic_ns())
    user.run(f"dataset fetch {dataset} {folder}")
    return {str(path.relative_to(folder)): path.read_text() for path in folder.rglob("*") if path.is_file()}


def copy_of(dataset: str) -> list[dict[str, Any]]:
    return [{"name": dataset, "to": "/data", "copy": True}]


def exclusions(cluster: Cluster) -> None:
    """Datasets and `files` leave out credentials, and `exclude` leaves out or includes what it names."""
    ada = User(cluster, "ada")
    kept = {"a.py": "a", "keep.log": "k", "-odd\\n name\n/b": "b", ".gitignore": "a.py"}
    others, named = {"tools/pyvenv.cfg": "", "logs/x.log": "x"}, {".env": "KEY=1"}
    folder = make_folder(cluster, "mixed", kept | others | named | {".git/HEAD": "h"})
    patterns = [".git", "!.env", "tools/", "*.log", "!keep.log"]
    done = cluster.attempt("dataset", "create", "mixed", folder, user="ada")
    expect("leaves out .env, .git" in done.stderr and download(ada, "mixed") == kept | others, done.stderr)
    os.mkfifo(folder / "pipe.log")
    done = cluster.attempt("dataset", "update", "mixed", folder, *(f"--exclude={line}" for line in patterns), user="ada")
    expect(not done.stderr and download(ada, "mixed") == kept | named, done.stderr)
    (folder / "pipe.log").unlink()
    for keys, wanted in [({}, kept | others), ({"exclude": patterns}, kept | named)]:
        files = [{"from": str(folder), "to": "/in"} | keys]
        output = {"dataset": "seen", "paths": ["/out"]}
        document = ada.document("mixed", "cp -r /in /out", name="files", files=files, output=output)
        done = cluster.attempt("job", "submit", "-", "--wait", text=json.dumps(document), user="ada")
        expect(done.returncode == 0 and ("leaves out .env, .git" in done.stderr) != bool(keys), done.stderr)
        seen = download(ada, "seen")
        expect(seen == {f"out/{path}": text for path, text in wanted.items()}, str(seen))


def personal(cluster: Cluster) -> None:
    """The first upload creates a personal dataset. Others can neither take its name nor tell that it exists."""
    ada, bo, folder = User(cluster, "ada"), User(cluster, "bo"), make_folder(cluster, "own", {"a": "1"})
    lines = [f"dataset create ada~own {folder}", f"dataset update ada~own {folder}", "dataset show ada~own"]
    before = [cluster.attempt(*line.split(), user="bo") for line in lines]
    ada.run(f"dataset update ada~own {folder}")
    for line, earlier in zip(lines, before, strict=True):
        later = cluster.attempt(*line.split(), user="bo")
        expect(later.returncode != 0 and later.stderr == earlier.stderr, f"{earlier.stderr} became {later.stderr}")
    plain = ada.run("dataset list")
    expect("ada~own" not in plain and "--personal" in plain and "ada~own" in ada.run("dataset list --personal"), plain)
    expect("personal" not in bo.run("dataset list"), "another user learns of it")
    cluster.introduce("bo")
    ada.run("dataset grant ada~own --user bo")
    expect(download(bo, "ada~own") == {"a": "1"}, "a reader gets other files")
    ada.run("dataset remove ada~own")
    ada.run("trash empty --yes")
    eventually("the deletion of its files", lambda: not list(cluster.folder.glob("*/state/datasets/ada~own/*")))
    expect(ada.ask(f"dataset update ada~own {folder}")["version"] == 2, "its numbers do not continue")


def failed_output(cluster: Cluster) -> None:
    """With `always`, failed and cancelled jobs write a version that is not the newest; a missing path fails a job."""
    ada = User(cluster, "ada")
    ada.run(f"dataset update ada~code {make_folder(cluster, 'code', {'a': 'given'})}")
    output = {"dataset": "ada~results", "paths": ["/data/out"], "always": True}
    keys: dict[str, Any] = {"datasets": copy_of("ada~code"), "output": output, "retries": {"limit": 0}, "user": "1000"}
    script = "cd /data && echo changed >>a && mkdir out && cp a out/"
    ada.await_state(ada.submit("fails", "", f"{script} && exit 3", **keys), "failed")
    expect(download(ada, "ada~results@1") == {"out/a": "givenchanged\n"}, "the failed job's result differs")
    ada.await_log(job := ada.submit("stops", "", f"{script}b && echo ready && exec sleep 600", **keys), "ready")
    ada.run(f"job cancel {job} --grace 1ms")
    ada.await_state(job, "cancelled")
    expect(download(ada, "ada~results@2") == {"out/b": "givenchanged\n"}, "the cancelled job's result differs")
    states = [version["state"] for version in ada.ask("dataset show ada~results")["dataset"]["versions"]]
    expect(states == ["incomplete"] * 2, f"the versions are {states}")
    summary = ada.await_state(ada.submit("empty", "", "true", **keys), "failed")
    expect("wrote nothing" in summary["message"], summary["message"])
    ada.await_state(ada.submit("plain", "", f"{script} && exit 3", **keys | {"output": output | {"always": False}}), "failed")
    expect(ada.ask("dataset show ada~results")["dataset"]["versionCount"] == 2, "there is a further version")


def moving_copy(cluster: Cluster) -> None:
    """A job's changes to its copy outlast a restore and a migration, and the version stays as it was."""
    ada, files = User(cluster, "ada"), {"old": "o", "src/count": "0\n"}
    ada.run(f"dataset create counts {make_folder(cluster, 'counts', files)}")
    output = {"dataset": "counted", "paths": ["/data/moved/*"]}
    job = ada.submit("counts", "", COUNT, datasets=copy_of("counts"), output=output, user="1000")

    def await_progress() -> str:
        node = ada.await_state(job, "running")["node"]
        lines = len(ada.run(f"job logs {job}").splitlines())
        eventually("more lines", lambda: len(ada.run(f"job logs {job}").splitlines()) > lines + 2)
        return str(node)

    await_progress()
    ada.run(f"job checkpoint {job}")
    await_progress()
    ada.run(f"job restore {job} --generation 1")
    node = await_progress()
    ada.run(f"job migrate {job} --to {next(name for name in cluster.nodes if name != node)}")
    expect(await_progress() != node, "it has not moved")
    cluster.attempt("job", "exec", job, "--", "/bin/sh", "-c", ": >/data/stop", user="ada")
    ada.await_state(job, "completed")
    result = download(ada, "counted")
    expect(result["count"].split() == [str(number) for number in range(int(result["last"]) + 1)], str(result))
    expect(result["names"].split() == ["moved", "stop"] and download(ada, "counts") == files, str(result))


def small_change(cluster: Cluster) -> None:
    """After one changed line in 1,000 files, only that file is sent."""
    ada = User(cluster, "ada")
    folder = make_folder(cluster, "many", {f"p{n // 20}/m{n}.py": f"x = {n}\n" * 300 for n in range(1000)})
    ada.run(f"dataset update ada~many {folder}")
    times = []
    for number in range(5):
        (folder / "p0/m0.py").write_text(f"y = {number}\n")
        began = time.monotonic()
        reply = ada.ask(f"dataset update ada~many {folder}")
        times.append(time.monotonic() - began)
        expect(reply["transferredBytes"] == "6", str(reply))
    note(f"an update takes {statistics.median(times):.2f} s (fastest of five: {min(times):.2f} s)")


CHECKS = (exclusions, personal, failed_output, moving_copy, small_change)
