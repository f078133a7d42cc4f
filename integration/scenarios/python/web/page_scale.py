"""PageScaleBenchmark: 50,000 jobs wait and 50,000 have ended; 499 of the 500 nodes have joined but do not run.

Filling the cluster takes minutes. GODWIT_FILLED can name the folder of an earlier run with `--keep`, whose state is used.
"""

import os
import shutil
import statistics
from pathlib import Path

from cluster import ADMINISTRATOR, USER, Cluster
from expectations import eventually, note
from web.page_cost import signed_in

# For each view, a text that it shows only when its data has arrived.
VIEWS = {
    "overview": "Coming deadlines",
    "jobs": "job-999",
    "jobs?name=job-1234": "job-12346",
    "jobs?sort=name": "job-1000",
    "nodes": "absent1",
}


def reuse_filled(cluster: Cluster) -> None:
    """Restarts the agent with the state and the certificates of GODWIT_FILLED, if that is set."""
    if not (earlier := os.environ.get("GODWIT_FILLED")):
        return
    node = cluster.ingress
    node.kill()
    for name in "ca", f"{node.name}/state":
        shutil.rmtree(cluster.folder / name)
        shutil.copytree(Path(earlier, name), cluster.folder / name)
    for name in f"{ADMINISTRATOR}.pem", f"{USER}.pem", f"{node.name}/node.pem":
        shutil.copy(Path(earlier, name), cluster.folder / name)
    node.start()
    eventually("the state", lambda: cluster.ask("status").get("jobsQueued") == 50_000, seconds=300)


def first_views(cluster: Cluster) -> None:
    """The time from the start of the navigation until a new tab shows each view, with the page's files cached."""
    with signed_in(cluster) as (context, address):
        for view, text in VIEWS.items():
            times = []
            for _ in range(5):
                page = context.new_page()
                page.add_init_script(
                    "new MutationObserver(() => {"
                    "  const shown = [...document.querySelectorAll('tbody, h2')].map((part) => part.textContent);"
                    f"  if (shown.join().toLowerCase().includes({text.lower()!r})) window.shownAt ??= performance.now();"
                    "}).observe(document, {childList: true, subtree: true});"
                )
                page.goto(f"{address}#/{view}")
                times.append(page.wait_for_function("() => window.shownAt", polling=100).json_value())
                page.close()
            note(f"{view}: median {statistics.median(times):.0f} ms ({min(times):.0f} to {max(times):.0f})")


CHECKS = (reuse_filled, first_views)
