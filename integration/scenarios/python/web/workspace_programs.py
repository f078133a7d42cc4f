"""WorkspacePrograms: the shipped templates in Chromium."""

import contextlib
import shutil
import subprocess
from collections.abc import Iterator

from cluster import Cluster
from expectations import eventually, expect
from playwright.sync_api import Page
from web.browser import chromium
from web.server import PAGES, create_token, private_server, running, shared_server
from web.tabs import expect_accessible, photograph
from web.workspace import Visitor, Workspace, drained, home, jupyter_image, offered, shipped, start_kernel

IDLE_SECONDS = 30


@contextlib.contextmanager
def tab(link: str, name: str) -> Iterator[Page]:
    with chromium("*.localhost") as browser:
        page = browser.new_context(viewport={"width": 1280, "height": 800}).new_page()
        page.set_default_timeout(180_000)
        page.on("dialog", lambda dialog: dialog.accept())
        page.goto(link)
        try:
            yield page
        finally:
            photograph(page, f"workspace-{name}")


def wait_for(page: Page, selector: str) -> None:
    """Moves the mouse meanwhile, since a slow machine may need more than the idle time."""

    def is_there() -> bool:
        page.mouse.move(700, 700)
        page.mouse.move(701, 700)
        return page.locator(selector).first.is_visible()

    eventually(selector, is_there, seconds=120, pause=0.5)


@contextlib.contextmanager
def resumed_elsewhere(page: Page, workspace: Workspace) -> Iterator[None]:
    """Leaves the tab open until the workspace sleeps, drains its node, and presses Resume."""
    node, button = workspace.show()["node"], page.get_by_role("button", name="Resume")
    button.wait_for()
    photograph(page, f"workspace-{workspace.name}-asleep")
    expect(workspace.show()["state"] == "asleep", "the open tab has woken it")
    with drained(workspace.cluster, node):
        with page.expect_navigation():
            button.click()
        yield
        expect(workspace.show()["node"] != node, "it is on the drained node")


def run_cell(page: Page, code: str, states: str = "Idle") -> None:
    wait_for(page, f"#jp-main-statusbar >> text=/ipykernel. . ({states})/")
    page.locator(".jp-Notebook .cm-content").last.click()
    page.keyboard.insert_text(code)
    page.keyboard.press("Shift+Enter")


def output(text: str) -> str:
    return f".jp-OutputArea-output:has-text('{text}')"


def start_notebook(page: Page) -> None:
    card = ".jp-LauncherCard[data-category=Notebook]"
    wait_for(page, card)
    expect(page.url.split(":")[1].endswith(".localhost"), f"it is served at {page.url}")
    page.locator(card).click()
    # A terminal has a pseudo-terminal and a shell, which the checkpoint must take too.
    start = "fetch('/api/terminals?' + document.cookie.match(/_xsrf=[^;]*/), {method: 'POST'}).then(r => r.status)"
    expect(page.evaluate(start) == 200, "no terminal has started")


def jupyter(cluster: Cluster) -> None:
    """Started from the page, JupyterLab stays awake for a waiting cell, and keeps a variable and its notebook."""
    template = shipped(cluster, "jupyter", sleep={"after": f"{IDLE_SECONDS}s"})
    with offered(cluster, template) as lab, private_server(cluster) as links, tab(next(links), "jupyter") as page:
        page.get_by_role("link", name="Workspaces", exact=True).click()
        page.get_by_role("button", name="Start").click()
        view = page.url
        page.get_by_role("dialog").get_by_label("Memory").fill("3GiB")
        page.get_by_role("dialog").get_by_role("button", name="Start").click()
        start_notebook(page)
        expect(lab.show()["memoryBytes"] == str(3 << 30), f"it lacks the chosen size: {lab.show()}")
        run_cell(page, f"import time; answer = 6 * 7; time.sleep({2 * IDLE_SECONDS}); print('waited', answer)")
        page.locator(output("waited 42")).wait_for()
        expect("sleeps in checkpoint" not in lab.history(), "it has slept while a cell ran")
        page.keyboard.press("Control+s")
        page.get_by_role("button", name="Rename").click()
        eventually("the saved notebook", lambda: "waited 42" in (home(cluster) / "Untitled.ipynb").read_text())
        with resumed_elsewhere(page, lab):
            wait_for(page, output("waited 42"))
            run_cell(page, "print('still', answer)")
            wait_for(page, output("still 42"))
            expect(not page.locator(output("Error")).count(), "the kernel has reported an error")
            expect(page.evaluate("fetch('/api/terminals').then(r => r.json())"), "the terminal is gone")

        listing = page.context.new_page()
        listing.goto(view)
        listing.get_by_role("link", name="Open").wait_for()
        expect_accessible(listing)
        photograph(listing, "workspaces")
        listing.get_by_role("button", name="Remove").click()
        listing.get_by_role("dialog").get_by_role("button", name="Remove").click()
        listing.get_by_text("No workspaces").wait_for(timeout=120_000)


def while_in_use(cluster: Cluster) -> None:
    """In a user namespace, JupyterLab migrates under an open notebook that needs no reload, and then sleeps."""
    # JupyterLab would open the notebook of an earlier check, which ran as another Unix user.
    for folder in cluster.folder.glob("storage/godwit-volumes/ada/home.*/*/"):
        shutil.rmtree(folder)
    with (
        offered(cluster, shipped(cluster, "jupyter", **jupyter_image(cluster))) as lab,
        shared_server(cluster) as server,
        tab(lab.command("open", "--link", server.url).strip(), "migrated") as page,
    ):
        start_notebook(page)
        run_cell(page, "answer = 6 * 7; print(open('/proc/self/uid_map').read())")
        wait_for(page, output("1879048192"))
        node = lab.show()["node"]
        with page.expect_websocket(lambda socket: "/channels" in socket.url), drained(cluster, node):
            eventually("its migration", lambda: lab.show().get("node", node) != node, seconds=120, pause=0.5)
            lab.await_state("running")
        expect(lab.show()["node"] != node, "the migration has failed")
        # JupyterLab may not learn the kernel's state before the next cell runs.
        run_cell(page, "print('moved', answer)", "Idle|Unknown")
        wait_for(page, output("moved 42"))
        lab.command("stop")
        page.reload()
        run_cell(page, "print('woken', answer)")
        wait_for(page, output("woken 42"))


def one_home(cluster: Cluster) -> None:
    """Two of one user share the home, and neither changes a file that the other's restore needs."""
    with offered(cluster, shipped(cluster, "jupyter")) as first, shared_server(cluster) as server:
        api, kernels = server.with_token(create_token(cluster)["secret"]), []
        for lab in (first, Workspace(cluster, "second")):
            lab.open("--template", "jupyter")
            ada = Visitor(lab.link(api))
            kernels.append((ada, start_kernel(ada)))
            listing = ("job", "exec", lab.show()["jobId"], "--", "/bin/sh", "-c", "ls -l /proc/[0-9]*/fd/; true")
            files = cluster.godwit(*listing, user="ada")
            expect(
                "socket:" in files and "sqlite" not in files and "/home/" not in files,
                f"it has these files open: {files}",
            )
            lab.command("stop")
        for ada, kernel in kernels:
            ada.visit("/lab")
            expect(ada.request(kernel).status == 200, "a kernel is gone")


def type_until(cluster: Cluster, page: Page, line: str, file: str) -> None:
    """Types into the desktop's terminal, which may not have appeared yet, until it has written 42 into a file."""

    def has_effect() -> bool:
        page.mouse.click(640, 400)
        page.keyboard.type(f"{line} >{file}\n")
        return (home(cluster) / file).exists() and (home(cluster) / file).read_text() == "42\n"

    wait_for(page, ".noVNC_connected canvas")
    eventually(f"the effect of `{line}`", has_effect, seconds=90, pause=1)


def desktop(cluster: Cluster) -> None:
    """Opened by the CLI, the desktop keeps its terminal and a variable of the shell in it."""
    command = [cluster.programs / "godwit", "workspace", "open", "desktop", "--no-open", "--port", 0, "--pages", PAGES]
    with (
        offered(cluster, shipped(cluster, "desktop", sleep={"after": f"{IDLE_SECONDS}s"})) as workspace,
        running(command, env=cluster.environment("ada"), stdout=subprocess.PIPE) as process,
        tab(next(iter(process.stdout or [])).strip(), "desktop") as page,
    ):
        type_until(cluster, page, "answer=42; echo $answer", "before")
        with resumed_elsewhere(page, workspace):
            type_until(cluster, page, "echo $answer", "after")


CHECKS = [jupyter, while_in_use, one_home, desktop]
