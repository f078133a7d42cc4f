"""PageCostBenchmark: three agents, four running jobs with deadlines, and five pages that are all visible."""

import contextlib
import os
import statistics
import time
from collections.abc import Iterator
from pathlib import Path

from cluster import USER, Cluster, resident_megabytes
from expectations import eventually, note
from playwright.sync_api import BrowserContext
from web.browser import chromium
from web.server import private_server

VIEWS = ("jobs", "overview", "nodes", "jobs/job-0", "queue")
ROUNDS = 3
# The load of idle agents varies twofold between shorter periods.
SECONDS = 60


@contextlib.contextmanager
def signed_in(cluster: Cluster) -> Iterator[tuple[BrowserContext, str]]:
    """A browser with a session, and the page's address."""
    with private_server(cluster, USER) as links, chromium() as browser:
        # Playwright evaluates its conditions from text.
        link, context = next(links), browser.new_context(bypass_csp=True)
        page = context.new_page()
        page.goto(link)
        page.get_by_role("navigation").wait_for()
        page.close()
        yield context, link.partition("#")[0]


def web_server() -> int:
    children = Path(f"/proc/self/task/{os.getpid()}/children").read_text().split()
    return next(int(child) for child in children if Path(f"/proc/{child}/comm").read_text() == "godwit-web\n")


def cpu_seconds(cluster: Cluster) -> float:
    fields = [Path(f"/proc/{node.process}/stat").read_text().split() for node in cluster.nodes.values()]
    return sum(int(field[13]) + int(field[14]) for field in fields) / os.sysconf("SC_CLK_TCK")


def agents_load(cluster: Cluster) -> float:
    """The percentage of one core that all agents use together."""
    time.sleep(3)
    before = cpu_seconds(cluster)
    time.sleep(SECONDS)
    return 100 * (cpu_seconds(cluster) - before) / SECONDS


def open_pages(cluster: Cluster) -> None:
    """The agents' CPU use with and without five open pages, and the time until a new job is listed."""
    eventually("three voters", lambda: len(cluster.ask("status")["voters"]) == 3)
    for number in range(4):
        cluster.submit(f"job-{number}", "serve", objective={"cpuTime": "1s", "deadline": "1h"})
    with signed_in(cluster) as (context, address):
        # A new cluster is busy for a while, and its load drifts; so settle first, and then alternate.
        time.sleep(30)
        pages, differences = [context.new_page() for _ in VIEWS], []
        for _ in range(ROUNDS):
            for page in pages:
                page.goto("about:blank")
            without = agents_load(cluster)
            for page, view in zip(pages, VIEWS, strict=True):
                page.goto(f"{address}#/{view}")
            differences.append(agents_load(cluster) - without)
            note(f"the agents use {without:.2f} % of a core without pages, and {differences[-1]:.2f} % more with five")
        note(f"five pages cost {statistics.median(differences):.2f} % of a core (median)")
        note(f"godwit-web has {resident_megabytes([web_server()]):.0f} MB resident")
        delays = []
        for number in range(10):
            time.sleep(0.73)
            cluster.submit(f"new-{number}", "serve")
            began = time.monotonic()
            pages[0].wait_for_function(f"() => document.body.textContent.includes('new-{number}')", polling=5)
            delays.append(time.monotonic() - began)
        note(f"a new job is listed after {statistics.median(delays):.2f} s (median; at most {max(delays):.2f} s)")


CHECKS = (open_pages,)
