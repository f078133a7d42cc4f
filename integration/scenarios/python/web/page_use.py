"""A person works with the page, while things go wrong."""

import csv
import json
import re
from pathlib import Path

from cluster import USER, Cluster
from expectations import eventually, expect
from playwright.sync_api import Page
from web.server import PAGES, create_token, free_port, shared_server
from web.tabs import Web, attach_image, confirm, expect_accessible, script, state_in_title, visit, web

TICKS = 'i=0; while :; do i=$((i + 1)); echo "tick $i"; /bin/sleep 0.5; done'
MARKUP = "<img src=x id=planted><script>document.title='planted'</script><b id=\"planted\">&amp;"


def submit(cluster: Cluster, name: str, text: str, **keys: object) -> None:
    cluster.jobs.append(name)
    cluster.godwit("job", "submit", "-", text=json.dumps(script(cluster, text, name=name, **keys)))


def download(page: Page, role: str, name: str) -> str:
    with page.expect_download() as started:
        page.get_by_role(role, name=name).click()
    return Path(started.value.path()).read_text(encoding="utf-8-sig")


def submit_watch_migrate_cancel(cluster: Cluster, page: Page) -> None:
    expect("token" not in page.url, f"the address keeps the token: {page.url}")
    page.get_by_role("link", name="Submit", exact=True).click()
    editor = page.get_by_label("Job file")
    editor.fill("name: ticks\nimage: ./tools\nresourses: {cpus: 1}\n")
    page.get_by_role("button", name="Line 3").wait_for()
    image = attach_image(cluster, page)
    job = script(cluster, TICKS, name="ticks", image=image, objective={"cpuTime": "12h", "deadline": "1m"})
    editor.fill(json.dumps(job | {"resources": {"cpus": 1000}}))
    page.get_by_text("The deadline cannot be met", exact=True).wait_for()
    editor.fill(json.dumps(job | {"objective": {"cpuTime": "30s", "deadline": "1h"}}))
    page.get_by_text("The deadline can be met", exact=True).wait_for()
    cluster.jobs.append("ticks")
    page.get_by_role("button", name="Submit job").click()
    state_in_title(page, "Running").wait_for()

    page.get_by_role("link", name="Log", exact=True).click()
    page.get_by_role("log").get_by_text("tick 3", exact=True).wait_for()
    page.get_by_label("Filter").fill("TICK 2")
    page.get_by_role("log").get_by_text("tick 3", exact=True).wait_for(state="detached")
    page.get_by_role("log").get_by_text("tick 2", exact=True).wait_for()
    expect("tick 1\ntick 2\n" in download(page, "link", "Download"), "the downloaded log lacks its first lines")

    first = cluster.ask("job", "show", "ticks")["job"]["node"]
    second = next(name for name in cluster.nodes if name != first)
    confirm(page, "Migrate", to=second)
    page.get_by_role("link", name="Summary").click()
    page.locator(".facts").get_by_role("link", name=second).wait_for()
    state_in_title(page, "Running").wait_for()
    expect_accessible(page)
    confirm(page, "Cancel job")
    state_in_title(page, "Cancelled").wait_for()


def markup_stays_text(cluster: Cluster, page: Page) -> None:
    submit(cluster, "markup", 'echo "$0"; echo "$0" >&2', labels={"note": MARKUP}, arguments=[MARKUP])
    visit(page, "jobs/markup?tab=log")
    page.get_by_role("log").get_by_text(MARKUP, exact=True).nth(1).wait_for()
    for view, shown in [("jobs/markup?tab=file", "<img src=x"), (f"jobs/{MARKUP.replace('/', '%2F')}", MARKUP)]:
        visit(page, view)
        page.get_by_text(shown).first.wait_for()
        expect(page.locator("#planted").count() == 0 and page.title() != "planted", f"{view} has interpreted markup")

    for name in (MARKUP[:40], '=1+1,"x"'):
        cluster.godwit("token", "create", name)
    visit(page, "tokens")
    page.get_by_role("cell", name=MARKUP[:40]).wait_for()
    names = [row[0] for row in csv.reader(download(page, "button", "as CSV").splitlines())]
    expect({MARKUP[:40], '\'=1+1,"x"'} <= set(names), f"the cells are {names}")


def several_tabs(cluster: Cluster, server: Web, page: Page, count: int) -> None:
    """All of them are visible and follow a log, also when the first one is gone."""
    submit(cluster, "shared", TICKS)
    tabs = [server.windows[0].open("jobs/shared?tab=log") for _ in range(count - 1)]
    for tab in tabs:
        tab.get_by_role("log").get_by_text("tick 2", exact=True).wait_for()
    # The first tab has held the stream of changes for all.
    page.goto("about:blank")
    cluster.godwit("job", "cancel", "shared", "--grace", "1ms")
    for tab in tabs:
        state_in_title(tab, "Cancelled").wait_for()
    for tab in tabs:
        tab.close()
    page.goto(f"{server.windows[0].url}#/jobs")


def leader_is_killed(cluster: Cluster, page: Page) -> None:
    def voters() -> bool:
        return cluster.ask("status")["health"].get("votersAnswering") == 3

    eventually("three voters", voters)
    visit(page, "overview")
    page.evaluate("window.wasNotReloaded = true")
    old = cluster.leader()
    old.kill()
    page.get_by_role("region", name="Problems").get_by_text(old.name).first.wait_for()
    visit(page, "jobs")
    new = eventually("a new leader", lambda: (leader := cluster.leader()) is not old and leader)
    submit(cluster, "afterwards", "true", constraints={"node": new.name})
    page.get_by_role("row").filter(has_text="afterwards").get_by_text("Completed").wait_for()
    expect(page.evaluate("window.wasNotReloaded"), "the page was reloaded")
    expect_accessible(page)


def token_is_revoked(cluster: Cluster, server: Web) -> None:
    """On a shared server, below a path, and with an address that somebody has shared."""
    made, port = create_token(cluster, USER, "kiosk", "--role", "read"), free_port()
    with shared_server(cluster, port=port, url=f"http://127.0.0.1:{port}/godwit/") as shared:
        page = server.window(shared.url).open("jobs/shared")
        page.get_by_label("Link or token").fill(made["secret"])
        page.keyboard.press("Enter")
        state_in_title(page, "Cancelled").wait_for()
        expect(page.get_by_role("button", name="Restart").count() == 0, "a reader is offered a button")
        cluster.godwit("token", "revoke", made["token"]["id"])
        page.get_by_role("heading", name="Sign in").wait_for()
        expect("shared" not in page.locator("body").inner_text(), "the job is still shown")
        page.close()


def size(_: Cluster) -> None:
    """The files of either first view have at most 250 kB together, without compression."""
    for view in "home", "overview":
        files, unread = set(), [PAGES / "index.html", PAGES / f"views/{view}.js"]
        while unread:
            if (file := unread.pop().resolve()) not in files:
                files.add(file)
                names = re.findall(r'(?:href=|src=|from )"(\.[^"]+)"', file.read_text())
                unread += [file.parent / name for name in names]
        expect((PAGES / "dom.js").resolve() in files, f"the imports were not found: {files}")
        total = sum(file.stat().st_size for file in files)
        expect(total <= 250_000, f"{view} loads {total} bytes")


def daily_use(cluster: Cluster) -> None:
    """Submit, watch, migrate, cancel; markup; three tabs; a revoked token; the loss of the leader."""
    with web(cluster) as server:
        page = server.sign_in()
        for step, *arguments in [
            (submit_watch_migrate_cancel, page),
            (markup_stays_text, page),
            (several_tabs, server, page, 3),
            (token_is_revoked, server),
            (leader_is_killed, page),
        ]:
            with server.step(step.__name__):
                step(cluster, *arguments)


CHECKS = [size, daily_use]
