"""AuditAndUsage: what jobs used and what users did is found through any agent."""

import contextlib
import csv
import io
import json
import sqlite3
from typing import Any

from cluster import ADMINISTRATOR, USER, Cluster, Node
from expectations import eventually, expect


def rows(cluster: Cluster, *words: object, user: str = USER) -> list[dict[str, Any]]:
    return json.loads(cluster.godwit("usage", *words, "-o", "json", user=user)).get("rows", [])


def entries(cluster: Cluster, *words: object, user: str = ADMINISTRATOR) -> list[dict[str, Any]]:
    """By default everybody's, which a user with `submit` does not see."""
    return json.loads(cluster.godwit("audit", "search", *words, "-o", "json", user=user)).get("events", [])


def stored(node: Node, table: str) -> list[tuple[Any, ...]]:
    file = next(node.folder.glob("state/state/records.sqlite"), None)
    expect(file, f"{node.name} has no records")
    try:
        with contextlib.closing(sqlite3.connect(f"file:{file}?mode=ro", uri=True)) as database:
            return database.execute(f"SELECT * FROM {table} ORDER BY number").fetchall()
    except sqlite3.OperationalError:
        return []


def usage(cluster: Cluster) -> None:
    """A running job counts, an ended one counts once, and a user sees only their own."""
    cluster.submit("counted", "serve", resources={"cpus": 0.5, "memory": "512MiB"})
    running = eventually("usage of a running job", lambda: rows(cluster, "--by", "user,account,site"))[0]
    expect(running["site"] == "north" and "jobs" not in running, str(running))
    expect(abs(running["cpuHours"] - running["memoryGibHours"]) < 1e-9, str(running))
    cluster.godwit("job", "cancel", "counted", "--grace", "1ms")
    ended = eventually("the end in the report", lambda: [row for row in rows(cluster) if row.get("jobs")])
    expect(ended[0]["jobs"] == 1 and ended[0]["cpuHours"] >= running["cpuHours"], str(ended))
    expect(rows(cluster)[0]["cpuHours"] == ended[0]["cpuHours"], "an ended job's usage grows")
    table = list(csv.DictReader(io.StringIO(cluster.godwit("usage", "--by", "month,user", "-o", "csv"))))
    expect(table[-1]["user"] == USER and table[-1]["jobs"] == "1", str(table))
    expect(USER in cluster.godwit("usage"), "the table lacks the user")
    expect(not rows(cluster, user="ada") and not rows(cluster, "--until", "1d"), "usage of others or of another time")
    expect("group by" in cluster.godwit("usage", "--by", "day,week", status=1), "two periods were accepted")


def search(cluster: Cluster) -> None:
    """Entries are found by person, object, kind and time, and exported."""
    for number in range(24):
        cluster.admin("account", "set", f"lab-{number}", "--weight", 2)
    cluster.godwit("secret", "set", "ada-key", text="value", user="ada")
    cluster.admin("audit", "retention", "500d")
    expect(cluster.ask("audit", "retention")["retentionSeconds"] == 500 * 86400, "the retention time was not set")
    expect(len(entries(cluster, "--object", "lab-1")) == 1, "lab-1 is not found exactly once")
    kinds = [entry["kind"] for entry in entries(cluster, "--object", "counted", user=USER)]
    expect(kinds[0] in ("jobCancelled", "request") and len(kinds) == 2, str(kinds))
    expect(len(entries(cluster, "--kind", "accountChanged", "--since", "1h")) == 24, "accounts are missing")
    expect(not entries(cluster, "--until", "1d"), "entries from before the cluster")
    expect(entries(cluster, user="ada") == entries(cluster, "--user", "ada") != [], "ada sees more or less than her own")
    exported = [int(row["number"]) for row in csv.DictReader(io.StringIO(cluster.admin("audit", "export")))]
    expect(exported == list(range(1, len(exported) + 1)), f"the export has gaps: {exported}")


def loss(cluster: Cluster) -> None:
    """A voter that lost its file fetches it again, and the records outlive the leader."""

    def voters() -> bool:
        return sum(member["role"] != "learner" for member in cluster.ask("cluster", "voters")["members"]) == 3

    eventually("three voters", voters)
    leader = cluster.leader()
    before = (entries(cluster, "--kind", "accountChanged"), rows(cluster))
    other = next(node for node in cluster.nodes.values() if node is not leader)
    other.kill()
    for file in other.folder.glob("state/state/records.sqlite*"):
        file.unlink()
    other.start()
    for table in ("audit", "usage"):
        eventually(f"{table} on {other.name}", lambda table=table: stored(other, table) == stored(leader, table) != [])
    leader.kill()
    eventually("the same answers", lambda: (entries(cluster, "--kind", "accountChanged"), rows(cluster)) == before)


CHECKS = [usage, search, loss]
