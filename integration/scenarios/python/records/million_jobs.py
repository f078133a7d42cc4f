"""RecordBenchmark: `godwit usage` and `godwit audit search` over a year with a million jobs.

The records are written into the agent's file directly: 200 users in 20 accounts at three sites, jobs of up to two hours.
The administrator asks, since the reports cover all users.
"""

import contextlib
import os
import sqlite3
import statistics
import time
from pathlib import Path

from cluster import Cluster
from expectations import eventually, expect, note

JOBS = 1_000_000
YEAR = 365 * 86400
FILL = f"""
    CREATE TEMP TABLE job AS
    WITH RECURSIVE counter(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM counter WHERE n < {JOBS})
    SELECT n, (:start + n * {YEAR} / {JOBS}) * 1000000000 AS time, 'user-' || (n * 7919 % 200) AS user,
        'lab-' || (n * 7919 % 20) AS account, 'site-' || (n % 3) AS site, n % 7200 AS seconds FROM counter
"""
# Usage numbers below 2^20 belong to no log entry, and the audit numbers lie beyond the agent's own.
STORE = """
    INSERT INTO usage SELECT n, time - seconds * 1000000000, time, user, account, site, '', seconds / 3600.0,
        seconds / 7200.0, seconds / 900.0, 0, 0, 1, 0, 1, 0 FROM job;
    INSERT INTO usageDay SELECT ended / 86400000000000, user, account, site, '', sum(cpuHours), sum(cpuUsedHours),
        sum(memoryHours), 0, 0, count(*), 0, count(*), 0 FROM usage GROUP BY 1, 2, 3, 4;
    INSERT INTO auditSearch SELECT n + 1000, time, user, 'jobSubmitted', printf(' submitted job run-%d %012x ', n, n)
        FROM job;
    INSERT INTO audit SELECT n + 1000, printf('{"by":"%s","origin":{"address":"192.0.2.7","agent":"north3",'
        || '"isProved":true},"reason":{"code":"jobSubmitted","names":{},"numbers":{}},"sequence":%d,"subject":{"job":'
        || '{"id":"%012x","name":"run-%d"}},"time":%d,"what":"Submitted job ''run-%d''."}', user, n + 1000, n, n, time, n)
        FROM job;
"""


def fill(file: Path) -> None:
    with contextlib.closing(sqlite3.connect(file, timeout=60)) as database:
        database.execute(FILL, {"start": int(time.time()) - YEAR})
        database.executescript(STORE)
    # Or the first commands would wait for the disk to take the file.
    with file.open("rb") as written:
        os.fsync(written.fileno())


def timed(cluster: Cluster, command: str, wanted: str) -> None:
    seconds = []
    for _ in range(5):
        began = time.monotonic()
        output = cluster.admin(*command.split())
        seconds.append(time.monotonic() - began)
        expect(wanted in output, f"`godwit {command}` lacks '{wanted}': {output[:300]}")
    note(f"godwit {command}: median {statistics.median(seconds):.3f} s, longest {max(seconds):.3f} s")


def year(cluster: Cluster) -> None:
    """Whole commands, five times each."""
    node = cluster.ingress
    cluster.admin("audit", "search")
    node.kill()
    file = next(node.folder.glob("state/state/records.sqlite"))
    fill(file)
    note(f"the file has {file.stat().st_size / 1e6:.0f} MB")
    node.start()
    eventually("the agent", lambda: cluster.admin("audit", "retention"))
    timed(cluster, "usage --since 365d", "user-199")
    timed(cluster, "usage --since 365d --by account,site,month -o csv", "lab-19,site-2")
    timed(cluster, "usage --since 365d --by day --user user-7", "total")
    timed(cluster, "audit search --object run-1", "'run-1'")
    timed(cluster, "audit search --user user-7 --until 360d", "user-7")
    timed(cluster, "audit search --user nobody", "no entries")
    began = time.monotonic()
    cluster.admin("account", "set", "fresh", "--weight", 2)
    expect("fresh" in cluster.admin("audit", "search", "--object", "fresh"), "a new entry is not found at once")
    note(f"a change, and then the search that finds it: {time.monotonic() - began:.3f} s")


CHECKS = [year]
