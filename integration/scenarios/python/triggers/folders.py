"""TriggerFolders: the ways in which files arrive in a folder."""

import os
from pathlib import Path

from cluster import NOBODY, Cluster
from expectations import eventually, expect
from triggers.copier import Copier


def inbox(cluster: Cluster, name: str) -> Path:
    folder = cluster.folder / name
    folder.mkdir()
    return folder


def arrivals(cluster: Cluster) -> None:
    """Written, renamed and moved files count once; open, temporary and linked ones do not."""
    folder = inbox(cluster, "arrivals")
    with Copier(cluster, "arrivals", folder=str(folder), settle="1s") as copier, (folder / "slow").open("wb") as slow:
        slow.write(b"first ")
        slow.flush()
        (folder / "later.part").write_bytes(b"later")
        (folder / ".hidden").write_bytes(b"hidden")
        (folder / "link").symlink_to(cluster.folder / "administrator.pem")
        (folder / "linked-folder").symlink_to(cluster.folder / "ca")
        os.mkfifo(folder / "pipe")
        Path(os.fsdecode(bytes(folder) + b"/\xff")).write_bytes(b"not UTF-8")
        name = "a b+$(c);'\nä.txt"
        (folder / name).write_bytes(b"one")
        copier.await_result(name, b"one")
        # An empty file waits for the settle time, which has then passed for the open file too.
        (folder / "empty").touch()
        copier.await_result("empty", b"")
        copier.expect_calls(2)
        expect((copier.trigger().get("unfinished"), copier.trigger().get("skipped")) == ("1", "4"), str(copier.trigger()))

        slow.write(b"second")
        slow.close()
        (folder / "later.part").rename(folder / "later")
        tree = inbox(cluster, "elsewhere")
        (tree / "deep").write_bytes(b"deep")
        tree.rename(folder / "tree")
        (folder / "empty").chmod(0o444)
        (folder / name).write_bytes(b"other")
        for result, content in {"slow": b"first second", "later": b"later", "tree/deep": b"deep", name: b"other"}.items():
            copier.await_result(result, content)
        copier.expect_calls(6)


def events(cluster: Cluster) -> None:
    """With a day between listings, inotify on another node than the leader finds files, also in new folders."""
    folder = inbox(cluster, "events")
    with Copier(cluster, "events", folder=str(folder), interval="1d", settle="1s") as copier:
        for name in ("first", "new/second", "new/third"):
            (folder / name).parent.mkdir(exist_ok=True)
            (folder / name).write_bytes(b"content")
            copier.await_result(name, b"content")


def existing(cluster: Cluster) -> None:
    """`existing: skip` leaves alone a file that was written just before, and a new source gets no old backlog."""
    first, second = inbox(cluster, "first"), inbox(cluster, "second")
    (first / "old").write_bytes(b"old")
    with Copier(cluster, "skipping", folder=str(first), existing="skip", settle="3s") as copier:
        (first / "empty").touch()
        copier.await_result("empty")
        copier.expect_calls(1)
        cluster.godwit("function", "pause", "skipping")
        (first / "waiting").write_bytes(b"waiting")
        eventually("the backlog", lambda: copier.trigger().get("backlog"))
        copier.document["trigger"]["folder"] = str(second)
        copier.apply()
        cluster.godwit("function", "resume", "skipping")
        copier.expect_calls(1)


def marker(cluster: Cluster) -> None:
    """The files of a run wait for its marker."""
    folder = inbox(cluster, "runs")
    for run in ("one", "two"):
        (folder / run / "lane").mkdir(parents=True)
        (folder / run / "lane/reads").write_text(run)
    with Copier(cluster, "runs", folder=str(folder), marker="CopyComplete.txt", settle="0s") as copier:
        copier.expect_calls(0)
        (folder / "one/CopyComplete.txt").touch()
        copier.await_result("one/lane/reads", b"one")
        copier.expect_calls(1)


def outage(cluster: Cluster) -> None:
    """A folder that is missing, and then empty as an unmounted one is, forgets nothing."""
    folder = inbox(cluster, "mounted")
    (folder / "old").write_bytes(b"old")
    with Copier(cluster, "mounted", folder=str(folder), settle="0s") as copier:
        copier.await_result("old")
        away = folder.rename(cluster.folder / "away")
        eventually("the error", lambda: "there is no folder" in copier.trigger().get("error", ""))
        folder.mkdir()
        copier.expect_calls(1)
        (away / "new").write_bytes(b"new")
        away.rename(folder)
        copier.await_result("new")
        copier.expect_calls(2)


def permissions(cluster: Cluster) -> None:
    """A folder is listed as its owner's Unix user, and only within the allowed paths."""
    allowed, other = inbox(cluster, "allowed"), inbox(cluster, "other")
    folder = allowed / "inbox"
    (folder / "closed").mkdir(parents=True)
    for name in ("open", "closed/patient"):
        (folder / name).write_bytes(b"content")
    (allowed / "link").symlink_to(other)
    copier = Copier(cluster, "own", user="ada", folder=str(folder), settle="0s")
    for path in (allowed, other, folder / "open"):
        path.chmod(0o755)
    for path in (folder, folder / "closed"):
        path.chmod(0o700)
    cluster.admin("access", "unix-users", "set", "ada", f"{NOBODY}:{NOBODY}")
    cluster.admin("access", "paths", "add", allowed)
    cluster.admin("access", "paths", "add", copier.results, "--writable")

    expect("Permission denied" in copier.apply(status=4), "a folder of root was listed")
    linked = Copier(cluster, "own", user="ada", folder=str(allowed / "link"))
    expect("may not use" in linked.apply(status=4), "a link led out of the allowed path")
    folder.chmod(0o755)
    with copier:
        copier.await_result("open", b"content")
        copier.expect_calls(1)
        cluster.admin("access", "paths", "remove", allowed)
        eventually("the refusal", lambda: "may not use" in copier.trigger().get("error", ""))


CHECKS = [arrivals, events, existing, marker, outage, permissions]
