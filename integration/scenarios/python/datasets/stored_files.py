"""Single files of volumes and datasets. North has the storage `shared`; south1, a worker, has `local`."""

import concurrent.futures
import contextlib
import hashlib
import http.client
import io
import json
import os
import random
import subprocess
import tarfile
import time
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, Cluster
from expectations import eventually, expect, expect_equal, note
from isolation.file_servers import enter_namespace, silent
from isolation.tenants import FIRST_ID, enrol, image
from isolation.volumes import COUNT, Volume, expect_refused, prepare
from web.server import Client, create_token, events, shared_server


@contextlib.contextmanager
def api(cluster: Cluster, node: str = "north1", user: str = "ada") -> Iterator[Client]:
    enrol(cluster, user)
    with shared_server(cluster, agents=cluster.nodes[node].address) as stranger:
        yield stranger.with_token(create_token(cluster, user)["secret"])


def local(cluster: Cluster, name: str, content: bytes) -> Path:
    path = cluster.folder / "laptop" / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    return path


def tree(folder: Path) -> dict[str, object]:
    """What a dataset keeps of a folder."""

    def kept(path: Path) -> object:
        if path.is_symlink():
            return str(path.readlink())
        return (path.read_bytes(), bool(path.stat().st_mode & 0o100)) if path.is_file() else None

    return {str(path.relative_to(folder)): kept(path) for path in folder.rglob("*")}


def expect_no_leftovers(volume: Volume) -> None:
    recovery = Path(f"{volume.folder}.recovery")
    eventually("the removal of staged files", lambda: not list(recovery.glob("incoming.*")))


def own_files(cluster: Cluster) -> None:
    """Only its owner puts, lists and gets the files of a volume, and no path leads out of it."""
    volume, source = Volume(cluster, "private"), local(cluster, "note", b"mine")
    volume.command("put", source, "in/")
    expect("in/note" in volume.command("ls", "in") and volume.command("get", "in/note", "-") == "mine", "it is lost")
    for user in ("bo", ADMINISTRATOR):
        expect_refused(cluster, "has no volume", "volume", "fetch", "private", "in/note", "-", user=user)
    (volume.folder / "out").symlink_to(source.parent)
    expect_refused(cluster, "is a link", "volume", "fetch", "private", "out/note", "-")
    expect_refused(cluster, "without '..'", "volume", "put", "private", str(source), "../note")


def single_files(cluster: Cluster) -> None:
    """A file goes into a volume and comes back, also on a worker at another site; an isolated job can change it."""
    large = random.Random(1).randbytes(9_000_001)
    for storage in ("shared", "local"):
        volume = Volume(cluster, f"notes-{storage}", storage=storage)
        expect("no files" in volume.command("ls"), "a new volume has files")
        volume.command("put", local(cluster, "large.bin", large), "deep/er/")
        volume.command("put", local(cluster, "a b.txt", b"one\n"))
        expect("--replace" in volume.command("put", local(cluster, "a b.txt", b"two\n"), status=1), "no remedy")
        expect((volume.folder / "a b.txt").stat().st_uid == FIRST_ID, "it has another owner")
        said = volume.run("echo job >>'/v/a b.txt'; echo new >/v/deep/er/new; cat '/v/a b.txt'")
        expect(said.split() == ["one", "job"], f"the job read {said}")
        (volume.folder / "a b.txt").chmod(0o640)
        volume.command("put", local(cluster, "a b.txt", b"two\n"), "--replace")
        expect((volume.folder / "a b.txt").stat().st_mode & 0o777 == 0o640, "a replaced file has lost its mode")
        expect(volume.command("get", "a b.txt", "-") == "two\n", "it has another content")
        back = cluster.folder / f"back-{storage}"
        volume.command("get", "/deep/er/large.bin", back)
        expect(back.read_bytes() == large, "the download differs")
        expect_refused(cluster, "--replace", "volume", "fetch", volume.name, "a b.txt", str(back))
        listed = cluster.ask("volume", "ls", volume.name, "deep/er", user="ada")["entries"]
        expect([entry["path"] for entry in listed] == ["deep/er/large.bin", "deep/er/new"], f"it lists {listed}")
        expect(int(volume.show()["usedBytes"]) > len(large), "its use is not reported")
        expect_no_leftovers(volume)
    note(volume.command("ls"))
    cluster.godwit("volume", "put", "home", back, user="bo")
    expect(back.name in cluster.godwit("volume", "ls", "home", user="bo"), "a home is not made for a first file")
    used = cluster.godwit("audit", "search", "--kind", "volumeUsed", user="ada")
    expect("Downloaded a file of volume ada/notes-local" in used, f"the audit log has {used}")


def odd_entries(cluster: Cluster) -> None:
    """Links are not followed, a pipe is not opened, and names cannot steer a terminal."""
    volume = Volume(cluster, "odd")
    source = local(cluster, "new", b"new")
    volume.command("put", source)
    outside = local(cluster, "outside/kept", b"kept")
    (volume.folder / "file").symlink_to(outside)
    (volume.folder / "folder").symlink_to(outside.parent)
    os.mkfifo(volume.folder / "pipe")
    (volume.folder / "\x1b[2Jname\n").touch()
    (volume.folder / os.fsdecode(b"\xff")).touch()
    refusals = {"file": "is a link", "folder/kept": "is a link", "pipe": "is a pipe", "pipe/x": "is a pipe"}
    for path, words in (refusals | {"../x": "without '..'", "none": "has no 'none'", "new/x": "is a file"}).items():
        expect_refused(cluster, words, "volume", "fetch", "odd", path, "-")
    expect_refused(cluster, "is a link", "volume", "put", "odd", str(source), "folder/kept", "--replace")
    listing = volume.command("ls")
    expect("\x1b" not in listing and len(listing.splitlines()) == 7, f"it lists {listing!r}")
    expect("kept" not in volume.command("ls", "folder"), "a link was listed as a folder")
    expect_refused(cluster, "not UTF-8", "volume", "save", "odd", "odd")
    (volume.folder / os.fsdecode(b"\xff")).unlink()
    expect("'pipe'" in cluster.attempt("volume", "save", "odd", "odd", user="ada").stderr, "no warning of the pipe")
    expect("folder/kept" not in cluster.godwit("dataset", "ls", "odd", "-r", user="ada"), "a link was followed")
    volume.command("put", source, "file", "--replace")
    expect(tree(outside.parent) == {"kept": (b"kept", False)}, "a file outside the volume was changed")


def quota_and_atomicity(cluster: Cluster) -> None:
    """Puts fit the quota, also together; an interrupted one leaves the old file."""
    volume = Volume(cluster, "tight", "4MiB")
    part = local(cluster, "part", bytes(1500 << 10))
    with concurrent.futures.ThreadPoolExecutor(5) as pool:
        puts = pool.map(lambda name: cluster.attempt("volume", "put", "tight", part, name, user="ada"), "abcde")
        refusals = [done.stderr for done in puts if done.returncode]
    expect(len(refusals) in (3, 4) and all("quota" in text for text in refusals), f"refused were {refusals}")
    # An upload that is just ending can be counted twice.
    if len(refusals) == 4:
        volume.command("put", part, "f")
    kept, deleted = sorted(volume.folder.iterdir())
    volume.command("put", part, kept.name, "--replace")
    deleted.unlink()
    volume.command("put", local(cluster, "small", b"old" * 500_000), "last")
    with api(cluster) as client, contextlib.closing(client.connect()) as connection:
        headers = client.headers | {"Content-Length": "900000"}
        connection.request("PUT", "/api/v1/volumes/tight/files/last?replace=true", bytes(500_000), headers)
        eventually("a staged upload", lambda: list(Path(f"{volume.folder}.recovery").glob("incoming.*")))
        connection.close()
        expect_no_leftovers(volume)
    expect((volume.folder / "last").read_bytes() == b"old" * 500_000, "the old file is damaged")


def saved_credentials(cluster: Cluster) -> None:
    """A save neither shares nor drops credentials, unless a pattern says which."""
    volume = Volume(cluster, "keyed")
    for path in ("work", ".env", "deep/.ssh/key"):
        volume.command("put", local(cluster, "input", b"input"), path)
    expect_refused(cluster, "add --exclude .env --exclude .ssh", "volume", "save", "keyed", "keyed")
    expect_refused(cluster, "add --exclude .ssh", "volume", "save", "keyed", "keyed", "--exclude", ".env")
    said = volume.command("save", "keyed", "--exclude", ".env", "--exclude", ".ssh")
    expect("keyed@1: 1 file" in said, said)
    expect("keyed@2: 3 files" in (said := volume.command("save", "keyed", "--exclude", "!*")), said)


def other_writers(cluster: Cluster) -> None:
    """A service stays the only writer, and a job's rollback keeps a file that was put."""
    volume = Volume(cluster, "served")
    source = local(cluster, "input", b"input")
    volume.command("put", source)
    keys = {"image": {"rootfsArchive": image(cluster)}, "volumes": [volume.mount]}
    document = cluster.service("keeper", **keys).document
    del document["route"]
    cluster.godwit("service", "apply", "-", "--wait", text=json.dumps(document), user="ada")
    expect_refused(cluster, "service scale keeper 0", "volume", "put", "served", str(source), "second")
    expect_refused(cluster, "--allow-in-use", "volume", "save", "served", "served")
    volume.command("save", "served", "--allow-in-use")
    expect_refused(cluster, "only writer", "volume", "restore", "served", "served", "--replace")
    expect(volume.command("get", "input", "-") == "input", "it cannot be read")
    cluster.godwit("service", "scale", "keeper", 0, user="ada")
    eventually("a put after the service's end", lambda: volume.command("put", source, "second"))

    volume = Volume(cluster, "tracked")
    job = volume.start(COUNT)
    job.await_state("running")
    volume.expect_counting()
    job.command("checkpoint")
    for path in ("added", "new/folder/added"):
        volume.command("put", source, path)
    expect_refused(cluster, "only add new files", "volume", "put", "tracked", str(source), "count", "--replace")
    expect_refused(cluster, "is using", "volume", "restore", "tracked", "served", "--replace")
    job.command("restore")
    volume.expect_counting()
    expect(volume.lines("added") == volume.lines("new/folder/added") == ["input"], "the rollback removed the file")
    expect(not job.summary().get("warnings"), f"it warns: {job.summary().get('warnings')}")


def save_and_restore(cluster: Cluster) -> None:
    """A saved volume is restored at another site; a restore replaces nothing unasked."""
    volume = Volume(cluster, "project")
    expect_refused(cluster, "no files", "volume", "save", "project", "backup")
    volume.run("echo one >/v/a; : >/v/empty")
    volume.command("put", local(cluster, "big", random.Random(2).randbytes(3_000_000)), "data/big")
    (volume.folder / "a").chmod(0o755)
    (volume.folder / "link").symlink_to("/usr/bin/python3")
    (volume.folder / "nothing").mkdir()
    saved = cluster.attempt("volume", "save", "project", "backup", user="ada")
    expect("backup@1" in saved.stdout and "no owners" in saved.stderr, f"it said {saved}")
    expect("unchanged" in volume.command("save", "backup"), "it was saved twice")
    first = tree(volume.folder)
    copy = Volume(cluster, "copy", storage="local")
    copy.command("restore", "backup")
    expect(tree(copy.folder) == first, "the copy differs")
    copy.run("echo two >>/v/a; echo >/v/nothing/b; rm /v/data/big")
    expect("backup@2" in copy.command("save", "backup"), "a worker cannot save")
    expect_refused(cluster, "--replace", "volume", "restore", "project", "backup")
    expect(tree(volume.folder) == first, "a refused restore has changed files")
    volume.command("restore", "backup", "--replace")
    expect(tree(volume.folder) == tree(copy.folder), "the restored volume differs")
    expect_no_leftovers(volume)
    expect_refused(cluster, "quota", "volume", "restore", Volume(cluster, "tiny", "1MiB").name, "backup@1")
    cluster.godwit("volume", "create", "theirs", "--quota", "8MiB", "--storage", "shared", user="bo")
    expect_refused(cluster, "no dataset", "volume", "restore", "theirs", "backup", user="bo")
    cluster.introduce("bo")
    cluster.godwit("dataset", "grant", "backup", "--user", "bo", user="ada")
    cluster.godwit("volume", "restore", "theirs", "backup@1", user="bo")
    expect_refused(cluster, "may only read", "volume", "save", "theirs", "backup", user="bo")
    got = cluster.attempt("dataset", "fetch", "backup@1", cluster.folder / "whole", user="bo")
    expect(tree(cluster.folder / "whole") == first and "links may lead out" in got.stderr, f"it said {got}")
    target = cluster.folder / "one-file"
    cluster.godwit("dataset", "fetch", "backup@1", target, "--file", "data/big", user="bo")
    expect((target.read_bytes(), False) == first["data/big"], "the single file differs")
    note(cluster.godwit("dataset", "ls", "backup", "-r", user="bo"))


def residency(cluster: Cluster) -> None:
    """A restriction passes from a dataset to a volume and on to its copy, and holds for each way to a file."""
    prepare(cluster)
    source = local(cluster, "scans/scan", b"patient")
    cluster.godwit("dataset", "create", "scans", source.parent, "--site", "north", user="ada")
    south = Volume(cluster, "far", storage="local")
    expect_refused(cluster, "must not leave site north", "volume", "restore", "far", "scans")
    volume = Volume(cluster, "near")
    volume.command("put", source, "other")
    expect_refused(cluster, "--replace", "volume", "restore", "near", "scans")
    expect(not volume.show()["sites"] and not south.show()["sites"], "a refused restore has restricted it")
    volume.command("restore", "scans", "--replace")
    expect(volume.show().get("sites") == ["north"], "the volume is not restricted")
    volume.command("save", "derived")
    (version,) = cluster.ask("dataset", "show", "derived", user="ada")["dataset"]["versions"]
    expect(version.get("sites") == ["north"], f"the copy may leave: {version}")
    expect_refused(cluster, "administrator", "dataset", "release", "derived@1")
    outside = ["--agent", cluster.nodes["south1"].address]
    for words in (["ls", "near"], ["get", "near", "scan", "-"], ["put", "near", str(source), "x"]):
        expect_refused(cluster, "north", "volume", *words, *outside)
    expect_refused(cluster, "north", "dataset", "ls", "derived", *outside)
    with api(cluster, "south1") as client:
        for path in ("volumes/near/files/scan", "datasets/derived/files/scan", "datasets/derived/archive"):
            client.ask("GET", path, status=403)
    expect(volume.command("get", "scan", "-") == "patient", "it cannot be read at its site")


def volumes_over_http(cluster: Cluster) -> None:
    """The API lists in pages, serves no active content, shows a truncation, and saves and restores."""
    volume = Volume(cluster, "web", "256MiB", "local")
    with api(cluster) as client:
        page = b"<script>alert(1)</script>"
        for name in ("a.html", "b%20%C3%A4", "c/d"):
            client.ask("PUT", f"volumes/web/files/{name}", page)
        expect("replace=true" in client.ask("PUT", "volumes/web/files/a.html", b"x", status=409)["detail"], "no remedy")
        client.ask("PUT", "volumes/web/files/empty", b"")
        expect(client.request("GET", "volumes/web/files/empty").body == b"", "an empty file has content")
        reply = client.request("GET", "volumes/web/files/a.html")
        expect(reply.body == page and reply.headers["Content-Type"] == "application/octet-stream", f"it is {reply}")
        expect(reply.headers["Content-Disposition"].startswith("attachment"), "a browser would show it")
        client.ask("GET", "volumes/web/files/none", status=404)
        client.ask("GET", "volumes/web/files/c/%2E%2E/%2E%2E/x", status=400)
        first = client.ask("GET", "volumes/web/files?pageSize=3")
        second = client.ask("GET", f"volumes/web/files?pageToken={first['nextPageToken']}")
        paths = [entry["path"] for entry in first["entries"] + second["entries"]]
        expect(paths == ["a.html", "b ä", "c", "empty"] and "nextPageToken" not in second, f"it lists {paths}")
        for verb, keys in {"save": {}, "restore": {"replace": True}}.items():
            with client.open("POST", f"volumes/web/{verb}", {"dataset": "from-web"} | keys) as response:
                (_, result), (end, _) = events(response)
            expect(result["version"]["version"] == 1 and end == "end", f"{verb} gave {result}")
        with (volume.folder / "long").open("wb") as file:
            file.truncate(200 << 20)
        with client.open("GET", "volumes/web/files/long") as response:
            os.truncate(volume.folder / "long", 0)
            with contextlib.suppress(http.client.IncompleteRead, ConnectionResetError):
                expect(False, f"a truncated download of {len(response.read())} bytes looked complete")


def upload(
    client: Client, name: str, files: dict[str, bytes], limit: int = 1 << 30
) -> tuple[dict[str, Any], list[int]]:
    """Returns the version, and the bytes of content in each request."""
    digests = {path: hashlib.sha256(content).hexdigest() for path, content in files.items()}
    entries = [{"path": path, "sizeBytes": len(content), "sha256": digests[path]} for path, content in files.items()]
    reply: dict[str, Any] = {}
    sizes: list[int] = []
    while "version" not in reply:
        expect(len(sizes) < 20, f"the upload does not end: {reply}")
        missing, offset = reply.get("missing", []), int(reply.get("offsetBytes", 0))
        line = json.dumps({"entries": entries, "create": True, "contents": missing, "offsetBytes": offset})
        content = b"".join(files[path] for path in missing)[offset:][:limit]
        sizes.append(len(content))
        reply = client.ask("POST", f"datasets/{name}/uploads", line.encode() + b"\n" + content)
    return reply["version"], sizes


def incremental_uploads(cluster: Cluster) -> None:
    """Only changes are sent, in two requests or in parts; wrong content and paths are refused."""
    dice = random.Random(3)
    files = {f"src/{number % 20}/{number}.py": dice.randbytes(2000) for number in range(1000)} | {"empty": b""}
    with api(cluster) as client:
        expect(upload(client, "code", files)[1] == [0, 2_000_000], "the first upload took more requests")
        files["src/1/1.py"] = b"changed"
        began = time.monotonic()
        version, sizes = upload(client, "code", files)
        note(f"one changed file of 1,000: {time.monotonic() - began:.2f} s")
        expect(sizes == [0, 7] and version["version"] == 2, f"it sent {sizes}")
        version, sizes = upload(client, "code", files)
        expect(sizes == [0] and version["unchanged"], f"an unchanged folder sent {sizes}")
        files |= {"weights": dice.randbytes(2_500_000), "z": b"z"}
        expect(upload(client, "code", files, 1_000_000)[1] == [0, 1_000_000, 1_000_000, 500_001], "parts were repeated")
        with zipfile.ZipFile(io.BytesIO(client.request("GET", "datasets/code/archive").body)) as archive:
            found = {name: archive.read(name) for name in archive.namelist() if not name.endswith("/")}
        expect(found == files, "the archive differs")
        expect(client.request("GET", "datasets/code@2/files/src/1/1.py").body == b"changed", "the file differs")
        listed = client.ask("GET", "datasets/code/files?path=src/3&pageSize=30")
        rest = client.ask("GET", f"datasets/code/files?path=src/3&pageToken={listed['nextPageToken']}")
        expect(len(listed["entries"] + rest["entries"]) == 50, "the pages do not add up")

        entry = {"path": "a", "sizeBytes": 1, "sha256": hashlib.sha256(b"a").hexdigest()}
        wrong = json.dumps({"entries": [entry], "contents": ["a"]}).encode() + b"\nb"
        expect("SHA-256" in client.ask("POST", "datasets/code/uploads", wrong, status=409)["detail"], "another error")
        link = {"path": "l", "kind": "link", "target": "../x"}
        chain = [entry, link | {"target": "."}, link | {"path": "m", "target": "l/.."}]
        for entries in ([], [entry] * 2, [entry, link], chain, *([entry | {"path": path}] for path in ("../a", "/a", ""))):
            client.ask("POST", "datasets/code/uploads", {"entries": entries}, status=400)
        client.ask("POST", "datasets/none/uploads", {"entries": [entry]}, status=404)
        restricted = {"entries": [entry], "create": True, "sites": ["north"]}
        client.ask("POST", "datasets/code/uploads", restricted, status=409)
        expect(client.ask("GET", "datasets/code/files")["version"] == 3, "a refused upload has made a version")
    with api(cluster, user="bo") as client:
        for path in ("files", "files/z", "archive"):
            client.ask("GET", f"datasets/code/{path}", status=404)


def archives(cluster: Cluster) -> None:
    """`tar | curl` uploads a folder in each format of tar, without credentials; a damaged archive is refused."""
    folder = local(cluster, f"packed/{'long' * 20}/{'name' * 20}", b"long").parent.parent
    local(cluster, "packed/run ä", b"#!/bin/sh\n").chmod(0o755)
    (folder / "link").symlink_to("run ä")
    (folder / "second").hardlink_to(local(cluster, "packed/first", random.Random(4).randbytes(700_000)))
    with api(cluster) as client:
        headers = local(cluster, "headers", f"Authorization: {client.headers['Authorization']}\n".encode())
        for style in ("gnu", "pax", "ustar"):
            script = 'tar -c --format "$0" -C "$1" . | curl -sS --fail-with-body -H "@$2" -X POST -T - "$3"'
            url = f"{client.url}api/v1/datasets/{style}/versions?create=true"
            subprocess.run(["sh", "-c", script, style, folder, headers, url], check=True, stdout=subprocess.DEVNULL)
            cluster.godwit("dataset", "fetch", style, cluster.folder / style, user="ada")
            expect(tree(cluster.folder / style) == tree(folder), f"the {style} archive has changed")
        for path in (".env", "deep/.git/config", "deep/kept"):
            local(cluster, f"private/{path}", b"text")
        private = subprocess.check_output(["tar", "-c", "-C", cluster.folder / "laptop/private", "."])
        for query, named, stored in (
            ("", ".env", ["deep/kept"]),
            ("&exclude=!.env", "deep/.git", [".env", "deep/kept"]),
        ):
            reply = client.ask("POST", f"datasets/private/versions?create=true{query}", private)
            expect(f"leaves out {named}" in str(reply.get("warnings")), f"the reply is {reply}")
            entries = client.ask("GET", "datasets/private/files?recursive=true")["entries"]
            expect_equal("the files", [entry["path"] for entry in entries if entry["kind"] != "folder"], stored)
        whole = subprocess.check_output(["tar", "-c", "-C", folder, "first"])
        zipped = subprocess.check_output(["tar", "-cz", "-C", folder, "first"])
        escaping = io.BytesIO()
        with tarfile.open(fileobj=escaping, mode="w") as archive:
            archive.add(folder / "first", "../first")
        for body in (whole[:600_000], whole[: 512 + 700_416], zipped, escaping.getvalue(), b""):
            client.ask("POST", "datasets/gnu/versions", body, status=400)


def hanging_storage(cluster: Cluster) -> None:
    """A file server that does not answer gives an error, and the node goes on."""
    volume = Volume(cluster, "remote", storage="local")
    volume.command("put", local(cluster, "there", b"there"))
    enter_namespace()
    south = cluster.nodes["south1"]
    south.kill()
    south.start()
    eventually("its answer", lambda: volume.command("ls"))
    with silent(cluster.folder / "local"):
        expect_refused(cluster, "storage 'local' does not answer", "volume", "ls", "remote")
        cluster.godwit("volume", "list", "--agent", south.address, user="ada")
    expect(volume.command("get", "there", "-") == "there", "it has not recovered")


CHECKS = [own_files, single_files, odd_entries, quota_and_atomicity, other_writers, save_and_restore, residency]
CHECKS += [saved_credentials, volumes_over_http, incremental_uploads, archives, hanging_storage]
