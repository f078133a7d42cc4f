"""Reads what a user is told, and the commands that it advises."""

import re
import shlex
import shutil
from typing import Any

from cluster import LATE, USER, Cluster
from expectations import Failure, eventually, expect


def expect_words(text: str, *wanted: str) -> str:
    for words in wanted:
        expect(words in text, f"'{words}' is not in: {text}")
    return text


def printed(cluster: Cluster, *command: object, user: str = USER) -> str:
    """All that a command prints, on one line."""
    done = cluster.attempt(*command, user=user)
    return " ".join((done.stdout + done.stderr).split())


def await_words(cluster: Cluster, line: str, *wanted: str, user: str = USER) -> str:
    words = line.split()
    return eventually(f"the cause in `{line}`", lambda: expect_words(printed(cluster, *words, user=user), *wanted))


def refusal(cluster: Cluster, line: str, text: str, *wanted: str, user: str = USER) -> str:
    done = cluster.attempt(*line.split(), text=text, user=user)
    expect(done.returncode not in (0, *LATE), f"it was not refused: {done}")
    return expect_words(" ".join(done.stderr.split()), *wanted)


def advised(text: str, beginning: str) -> list[str]:
    """The arguments of the quoted command in a message that begins with these words."""
    if not (found := re.search(rf"[`']godwit ({re.escape(beginning)}[^`']*)[`']", text)):
        raise Failure(f"`godwit {beginning}` is not advised in: {text}")
    return shlex.split(found[1])


def shell(cluster: Cluster, script: str) -> dict[str, Any]:
    """The keys of a container that runs a script in BusyBox, beside `/web`."""
    if not (cluster.root / "busybox").exists():
        shutil.copy("/bin/busybox", cluster.root)
    return {"image": cluster.image(), "command": ["/busybox", "sh", "-c", script]}
