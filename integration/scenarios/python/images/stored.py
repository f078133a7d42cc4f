"""The checks of StoredImages."""

import contextlib
import json
import os
import statistics
import time
from collections.abc import Iterator
from pathlib import Path

from cluster import Cluster
from expectations import eventually, expect, expect_equal, note
from images.jobs import Job, Resident, restart
from images.layouts import CRITICAL, MEDIUM, facts, publish_advisories, store, write_layout
from images.pulls import WHITEOUTS
from images.registry import HOST, LOGIN, MEBIBYTE, layer, noise, registry_of

SCANNER = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "godwit/osv-scanner-2.2.2/bin")


def word_image(cluster: Cluster, name: str, word: str, *layers: bytes) -> dict[str, str]:
    return store(cluster, name, write_layout(cluster, *layers, layer({"word": word.encode()})))


def refusal(cluster: Cluster, name: str, user: str = "tester") -> str:
    done = cluster.attempt("run", f"dataset://{name}", "/bin/ls", user=user)
    expect(done.returncode != 0, f"{name} has run")
    return " ".join(done.stderr.split())


def expect_in(words: str, text: str) -> None:
    expect(words in text, f"'{words}' is not in: {text}")


@contextlib.contextmanager
def rule(cluster: Cluster, scope: str, *options: str) -> Iterator[None]:
    cluster.admin("access", "images", "add", scope, *options)
    try:
        yield
    finally:
        cluster.admin("access", "images", "remove", scope)


def versions(cluster: Cluster) -> None:
    """A job runs isolated in its version of an image, needs a grant for it, and has it in its lineage."""
    image = word_image(cluster, "words", "one")
    held = Job(cluster, image, "cat /word", hold=True)
    word_image(cluster, "words", "two")
    held.do("release")
    expect_equal("the pinned version", held.output(), "one")
    expect_equal("the newest version", cluster.godwit("run", "dataset://words", "/bin/cat", "/word").strip(), "two")
    expect(Job(cluster, {"dataset": "words@1"}, "cat /proc/self/uid_map").output().split()[1] != "0", "not isolated")
    expect_in("no dataset 'words'", refusal(cluster, "words", "ada"))
    expect_equal("what ada sees", cluster.ask("image", "list", user="ada"), {"images": []})
    cluster.introduce("ada")
    cluster.godwit("dataset", "grant", "words", "--user", "ada")
    Job(cluster, image, "cat /word >/tmp/out", "ada", output={"dataset": "result", "paths": ["/tmp/out"]}).output()
    lineage = cluster.ask("dataset", "lineage", "result", "--up", user="ada")["jobs"][0]
    expect_equal("the lineage", lineage["inputs"], ["words@2"])
    expect_equal("its digest", lineage["imageDigests"], [facts(cluster, "words")["digest"]])
    note(cluster.godwit("image", "list", "words"))


def no_image(cluster: Cluster) -> None:
    """A layout with a missing or altered blob is no image, and `image remove` leaves such a dataset alone."""
    for name in ("missing", "altered"):
        folder = write_layout(cluster)
        largest = max((folder / "blobs/sha256").iterdir(), key=lambda path: path.stat().st_size)
        largest.unlink()
        if name == "altered":
            largest.write_bytes(noise(1))
        store(cluster, name, folder)
        expect_in("holds no image", refusal(cluster, name))
    expect_in("holds no image", cluster.attempt("image", "remove", "missing").stderr)
    word_image(cluster, "missing", "whole")
    expect_in("missing@1 holds no image", cluster.attempt("image", "remove", "missing").stderr)
    cluster.godwit("image", "remove", "missing@2")


def awaited_image(cluster: Cluster) -> None:
    """A job waits for the job that writes its image, although the dataset has no version yet."""
    tools = word_image(cluster, "tools", "made", layer({"bin/cp": "busybox"}))
    output = {"dataset": "made", "paths": ["/tmp/image/*"]}
    datasets = [{"name": "tools", "to": "/layout"}]
    maker = Job(cluster, tools, "cp -r /layout /tmp/image", datasets=datasets, output=output, hold=True)
    user = Job(cluster, {"dataset": "made"}, "cat /word", after=[maker.name])
    maker.do("release")
    expect_equal("its word", user.output(), "made")
    expect_equal("the digest", facts(cluster, "made")["digest"], facts(cluster, "tools")["digest"])


def kinds_of_work(cluster: Cluster) -> None:
    """Arrays, gangs, schedules, services, functions and workspaces run on an image in a dataset."""
    image = word_image(cluster, "kinds", "kind", layer({"web": (cluster.root / "web").read_bytes()}))
    for keys in ({"array": 3}, {"nodes": 2, "constraints": {}}):
        job = Job(cluster, image, "cat /word", **keys)
        cluster.godwit("job", "wait", job.name)
        expect_in("kind", cluster.godwit("job", "logs", f"{job.name}[1]"))
    schedule = Job(cluster, image, "cat /word", schedule={"when": "R1//PT1M"})
    eventually("a run", lambda: cluster.godwit("job", "logs", f"{schedule.name}[1]").strip() == "kind")
    service = cluster.service("stored", image=image).begin()
    expect_in("dataset://kinds@1", service.command("history"))
    function = {"function": "reader", "image": image, "command": ["/bin/sh", "-c", "cat /word >$TMP_OUTPUT_DIR/r"]}
    cluster.godwit("function", "apply", "-", text=json.dumps(function))
    expect_in("kind", cluster.godwit("function", "call", "reader", __file__))
    cluster.godwit("function", "remove", "reader")
    template = {"workspace": "stored-space", "image": image, "command": ["/web", "serve"], "port": 8080}
    (cluster.folder / "template.json").write_text(json.dumps(template))
    cluster.admin("workspace", "template", "apply", cluster.folder / "template.json")
    cluster.godwit("workspace", "open", "stored-space", "--detach")
    cluster.godwit("workspace", "remove", "stored-space")


def checkpoints(cluster: Cluster) -> None:
    """A job migrates, and is restored, with its own version of the image."""
    store(cluster, "resident", write_layout(cluster, *WHITEOUTS), "--replicas", "1")
    resident = Resident(cluster, "dataset://resident", constraints={})
    store(cluster, "resident", write_layout(cluster))
    resident.migrate()
    resident.do("checkpoint", "--stop")
    resident.do("restore")
    resident.expect_continues()


def changed_layer(cluster: Cluster) -> None:
    """After a change of the last layer, a second node receives only that layer; a cached image costs no time."""
    large = noise(64)
    image = store(cluster, "large", write_layout(cluster, large, noise(1)), "--replicas", "1")
    holders = cluster.ask("image", "show", "large")["holders"]
    other = next(node for node in cluster.nodes.values() if node.name not in holders)

    def received() -> float:
        lines = Path(f"/proc/{other.process}/net/dev").read_text().splitlines()[2:]
        return sum(int(line.split(":")[1].split()[0]) for line in lines if "lo:" not in line) / MEBIBYTE

    amounts = []
    for _ in range(2):
        before = received()
        Job(cluster, image, constraints={"node": other.name}).output()
        amounts.append(received() - before)
        store(cluster, "large", write_layout(cluster, large, noise(1)), "--agent", cluster.nodes[holders[0]].address)
    note(f"the second node received {amounts[0]:.1f} MiB, and {amounts[1]:.1f} MiB after a new last layer of 1 MiB")
    expect(amounts[0] > 64, "the first version was not sent")
    expect(amounts[1] < 2, "more than the last layer was sent")
    store(cluster, "small", write_layout(cluster))
    names = {"dataset://small": [], registry_of(cluster).push("small"): []}
    for _ in range(7):
        for name, times in names.items():
            began = time.monotonic()
            cluster.godwit("run", name, "/bin/ls")
            times.append(time.monotonic() - began)
    stored, pulled = (statistics.median(times) for times in names.values())
    note(f"`godwit run` takes {stored:.2f} s with the cached image, and {pulled:.2f} s with one from a registry")


def removal(cluster: Cluster) -> None:
    """A removal stops the jobs only with --force, and no unpacked file stays once the trash is emptied."""
    image = word_image(cluster, "doomed", "x", layer({"doomed-file": b""}))

    def unpacked() -> list[Path]:
        return list((cluster.nodes["north1"].folder / "state/images").glob("layers/*/files/doomed-file"))

    job = Job(cluster, image, "sleep 600")
    eventually("the unpacked image", unpacked)
    expect_in("--force", cluster.attempt("image", "remove", "doomed").stderr)
    cluster.godwit("image", "remove", "doomed", "--force")
    job.expect_failure("was removed")
    cluster.godwit("trash", "empty", "doomed", "--yes")
    eventually("the deletion of the unpacked image", lambda: not unpacked(), 90)


def rules(cluster: Cluster) -> None:
    """Once there is an image rule, an uploaded layout runs only under a rule for its dataset."""
    image = word_image(cluster, "ruled", "ruled")
    held = Job(cluster, image, hold=True)
    with rule(cluster, "docker.io/library"), rule(cluster, "builds"):
        for words in ("matches no image rule", "godwit access images add"):
            expect_in(words, refusal(cluster, "ruled"))
        held.do("release")
        held.expect_failure("matches no image rule")
        with rule(cluster, "dataset://ruled"):
            Job(cluster, image).output()
    expect(cluster.attempt("access", "images", "add", "dataset://free", user="administrator").returncode, "a free name")


def push(cluster: Cluster) -> None:
    """An image reaches a registry with its digest, only with a valid login, and not if it is restricted."""
    registry = registry_of(cluster, is_private=True)
    word_image(cluster, "pushed", "pushed")
    target = f"{registry.address}/team/app:1"
    cluster.godwit("secret", "set", "registry", text=LOGIN)
    cluster.godwit("secret", "set", "wrong", text="ada:WRONG")
    for options in ([], ["--login", "wrong"]):
        said = cluster.attempt("image", "push", "pushed", target, *options).stderr
        expect_in("was not pushed", " ".join(said.split()))
    note(" ".join(said.split()))
    reference = cluster.ask("image", "push", "pushed", target, "--login", "registry")["reference"]
    expect_equal("the reference", reference, f"{target}@{facts(cluster, 'pushed')['digest']}")
    pulled = Job(cluster, f"docker://{reference}", "cat /word", registryLogin="registry")
    expect_equal("the pulled image", pulled.output(), "pushed")
    expect_in(target, cluster.admin("audit", "search", "--object", "pushed", "--output", "json"))
    store(cluster, "restricted", write_layout(cluster), "--site", "north")
    before = registry.requests.total()
    said = cluster.attempt(
        "image", "push", "restricted", f"{registry.address}/team/secret", "--login", "registry"
    ).stderr
    expect_in("must not leave", " ".join(said.split()))
    expect_equal(f"requests to {HOST}", registry.requests.total(), before)


def package_image(cluster: Cluster, name: str, version: int) -> dict[str, str]:
    files: dict[str, bytes | str | None] = {
        "etc/os-release": b'ID=debian\nVERSION_ID="12"\nVERSION_CODENAME=bookworm\n',
        "var/lib/dpkg/status": b"Package: tar\nStatus: install ok installed\nVersion: 1\n\n",
        "opt/site-packages/foo.dist-info/METADATA": f"Name: foo\nVersion: {version}\n".encode(),
    }
    return store(cluster, name, write_layout(cluster, layer(files)))


def scanned(cluster: Cluster, name: str) -> dict[str, object]:
    def result() -> dict[str, object] | None:
        scan = facts(cluster, name)["scan"]
        return scan if "advisories" in scan and not scan.get("outdated") else None

    return eventually(f"the scan of {name}", result, 240, pause=1) or {}


def scans(cluster: Cluster) -> None:
    """Scans follow new images and advisories, under any leader; a rule refuses severe findings and unscanned images."""
    if not SCANNER.exists():
        note("not tried: scans (install micromamba, and run `integration/test prerequisites`)")
        return
    for image in cluster.ask("image", "list").get("images", []):
        cluster.godwit("dataset", "remove", image["id"].partition("@")[0], "--force")
    path = f"PATH={SCANNER}:{os.environ['PATH']}"
    for node in cluster.nodes:
        restart(cluster, node, variables=(path,))
    image = package_image(cluster, "scanned", 1)
    expect_in("not scanned", cluster.godwit("image", "list"))
    publish_advisories(cluster, PyPI={"foo": MEDIUM})
    with rule(cluster, "dataset://*", "--refuse", "high"):
        expect_in("Debian/all.zip", str(scanned(cluster, "scanned")["problem"]))
        expect_in("is not scanned", refusal(cluster, "scanned"))
        publish_advisories(cluster, PyPI={"foo": MEDIUM}, Debian={"other": CRITICAL})
        Job(cluster, image).output()
        expect_equal("the findings", scanned(cluster, "scanned")["counts"], {"medium": 1})
        publish_advisories(cluster, PyPI={"foo": CRITICAL}, Debian={"other": CRITICAL})
        for words in ("TEST-foo (critical)", "Build it with newer packages"):
            expect_in(words, refusal(cluster, "scanned"))
        note(cluster.godwit("image", "scan", "scanned", status=1))
        report = cluster.godwit("job", "logs", scanned(cluster, "scanned")["job"])
        expect_in("TEST-foo", report)
        package_image(cluster, "scanned", 2)
        Job(cluster, image).output()
        expect_in("no findings", cluster.godwit("image", "scan", "scanned"))
        word_image(cluster, "bare", "bare")
        expect_in("recognizes no packages", refusal(cluster, "bare"))
    job = scanned(cluster, "scanned")["job"]
    for words in (("image", "scan", "scanned"), ("image", "show", "scanned"), ("job", "logs", job)):
        cluster.godwit(*words, user="ada", status=3)
    expect_in("nobody may enter", " ".join(cluster.attempt("job", "exec", job, "--", "sh").stderr.split()))
    # Without any finding, osv-scanner fails if it lacks advisories.
    eventually("three voters", lambda: len(cluster.ask("status")["voters"]) == 3, 120)
    leader = cluster.leader()
    publish_advisories(cluster, PyPI={"other": CRITICAL})
    leader.kill()
    eventually("another leader", lambda: cluster.leader() is not leader)
    leader.start(within=["env", path])
    expect_in("Debian/all.zip", str(scanned(cluster, "scanned")["problem"]))


CHECKS = [versions, no_image, awaited_image, kinds_of_work, checkpoints, changed_layer, removal, rules, push, scans]
