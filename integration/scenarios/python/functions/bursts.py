"""FunctionBurst: GODWIT_FILES files, 10,000 by default, on the nodes of FunctionFolders."""

import os
import time

from cluster import Cluster, resident_megabytes
from expectations import eventually, expect, note
from functions.folders import Function, burst


def backlog(cluster: Cluster) -> None:
    """100,000 files at once make only a window of jobs."""
    function = Function(cluster, "backlog", "sleep 600", atOnce=2, stop={"grace": "1ms"})
    function.apply()
    for number in range(100_000):
        (function.inbox / f"file-{number}").write_text("data")
    began = time.monotonic()

    def is_known() -> bool:
        shown = function.show()
        expect(shown["trigger"].get("backlog") == "99996", str(shown))
        return True

    eventually("the whole backlog", is_known, 120)
    memory = resident_megabytes([cluster.leader().process])
    note(f"all were known {time.monotonic() - began:.1f} s after the last; the leader has {memory:.0f} MB resident")
    expect(len(function.calls()) == 4, "there are more jobs than the window")
    function.command("remove")


def kills(cluster: Cluster) -> None:
    """The leader is killed three times, and each file has one call and one result."""
    burst(cluster, int(os.environ.get("GODWIT_FILES", "10000")), 3)


CHECKS = (backlog, kills)
