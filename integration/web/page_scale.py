"""PageScaleBenchmark: 50,000 jobs wait and 50,000 have ended; 499 of the 500 nodes have joined but do not run."""

import statistics

from cluster import Cluster
from expectations import note
from page_cost import signed_in

# For each view, a text that it shows only when its data has arrived.
VIEWS = {
    "overview": "Coming deadlines",
    "jobs": "job-999",
    "jobs?name=job-1234": "job-12346",
    "jobs?sort=name": "job-1000",
    "nodes": "absent1",
}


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


CHECKS = (first_views,)
