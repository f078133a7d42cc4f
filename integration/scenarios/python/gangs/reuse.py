"""Arrays with `array.reuse`, for the scenarios that have several sites or machines.

The administrator submits them, because isolated tasks do not share containers while the cluster network is enabled.
"""

import json
from typing import Any

from cluster import ADMINISTRATOR, Cluster
from expectations import eventually, expect
from gangs.gang import FINAL, document, shared

TASKS = 100


def run_array(cluster: Cluster, name: str, runs: int = 1, **keys: Any) -> None:
    """Expects that each task runs `runs` times, and that tasks share containers."""
    script = f"i=$GODWIT_TASK_INDEX; test -e /tmp/used && touch /shared/{name}.reused; : >/tmp/used; "
    script += f"echo $i >>/shared/{name}; echo task $i"
    job = document(cluster, name, "sh", "-c", script, array={"indices": f"0-{TASKS - 1}", "reuse": True}, **keys)
    del job["nodes"]
    job["resources"] = {"cpus": 1}
    cluster.admin("job", "submit", "-", text=json.dumps(job))
    cluster.jobs.append(name)

    def show() -> dict[str, Any]:
        return cluster.ask("job", "show", name, user=ADMINISTRATOR)["job"]

    eventually(f"the end of {name}", lambda: show()["state"] in FINAL, 150, pause=1)
    summary = show()
    expect(summary["state"] == "completed", str(summary))
    indices = sorted(map(int, (shared(cluster) / name).read_text().split()))
    expect(indices == sorted(list(range(TASKS)) * runs), f"these tasks ran: {indices}")
    expect((shared(cluster) / f"{name}.reused").exists(), "each task had its own container")


def expect_logs(cluster: Cluster, name: str) -> None:
    for index in (0, TASKS // 2, TASKS - 1):
        log = cluster.admin("job", "logs", f"{name}[{index}]")
        expect(log == f"task {index}\n", f"task {index} has the log {log!r}")
