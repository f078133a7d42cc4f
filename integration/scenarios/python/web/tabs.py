"""A godwit-web in front of a scenario's agents, and the browser's tabs that show its page."""

import contextlib
import functools
import gzip
import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from axe_playwright_python.sync_playwright import Axe
from cluster import USER, Cluster
from expectations import Failure, Late, expect, note
from playwright.sync_api import Browser, ConsoleMessage, Locator, Page
from playwright.sync_api import Error as BrowserError
from playwright.sync_api import TimeoutError as BrowserTimeout
from web.browser import chromium
from web.server import private_server


def add_shell(cluster: Cluster) -> None:
    """Copies a shell and a few programs into the jobs' root file system."""
    for program in ("/bin/sh", "/bin/sleep", "/bin/stty", "/bin/tar", "/usr/bin/wc"):
        libraries = re.findall(r"/\S+", subprocess.check_output(["ldd", program], text=True))
        for path in (program, *libraries):
            copy = cluster.root / path[1:]
            if not copy.exists():
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(path, copy)


def script(cluster: Cluster, text: str, **keys: Any) -> dict[str, Any]:
    """A job that runs a shell script."""
    return {"image": cluster.image(), "command": ["/bin/sh", "-c", text], "stop": {"grace": "1s"}} | keys


def attach_image(cluster: Cluster, page: Page) -> dict[str, str]:
    """Attaches the image in the view Submit; compressed, it is small enough to be sent with every plan."""
    content = gzip.compress(Path(cluster.image()["rootfsArchive"]).read_bytes(), 1)
    page.get_by_label("Attach").set_input_files([{"name": "image.tar.gz", "mimeType": "", "buffer": content}])
    return {"rootfsArchive": "./image.tar.gz"}


class Window:
    """Tabs that share cookies and storage. It notes their errors, and their requests to other servers."""

    def __init__(self, browser: Browser, url: str, **options: Any) -> None:
        self.url = url
        self.context = browser.new_context(**{"viewport": {"width": 1360, "height": 860}} | options)
        self.context.set_default_timeout(40_000)
        self.faults: list[str] = []
        self.context.on("console", self._note)
        self.context.on("weberror", lambda error: self.faults.append(str(error.error)))
        self.context.on("request", lambda request: self._check_address(request.url))

    def _note(self, message: ConsoleMessage) -> None:
        # Chromium also reports each refusal of the API, which the page handles.
        if message.type == "error" and not message.text.startswith("Failed to load resource"):
            self.faults.append(message.text)

    def _check_address(self, url: str) -> None:
        if not url.removeprefix("blob:").startswith(self.url):
            self.faults.append(f"a request to {url}")

    def open(self, address: str) -> Page:
        """Opens a link, or a view such as `jobs/NAME`, in a new tab."""
        page = self.context.new_page()
        page.goto(address if "://" in address else f"{self.url}#/{address}")
        page.get_by_role("heading", level=1).wait_for()
        return page


class Web:
    """A browser, and the one-time links of each user's `godwit web`."""

    def __init__(self, browser: Browser, links: Callable[[str], Iterator[str]]) -> None:
        self.browser, self.links = browser, links
        self.windows: list[Window] = []
        self.failures: list[Failure] = []

    @contextlib.contextmanager
    def step(self, name: str) -> Iterator[None]:
        """Notes a failure, with what the newest tab shows, and lets the next step run."""
        try:
            yield
        except (Failure, BrowserError) as error:
            pages = [page for window in self.windows for page in window.context.pages]
            shown = " ".join(pages[-1].locator("main, dialog, #toasts").all_inner_texts()) if pages else ""
            note(f"FAILED: {name}: {error}\n  the page shows: {' '.join(shown.split())}")
            self.failures.append((Late if isinstance(error, Late | BrowserTimeout) else Failure)(name))

    def window(self, url: str, **options: Any) -> Window:
        self.windows.append(Window(self.browser, url, **options))
        return self.windows[-1]

    def sign_in(self, user: str = USER, **options: Any) -> Page:
        link = next(self.links(user))
        page = self.window(link.partition("#")[0], **options).open(link)
        page.get_by_role("heading", name=re.compile("^(Home|Overview)$")).wait_for()
        return page


@contextlib.contextmanager
def web(cluster: Cluster) -> Iterator[Web]:
    """Fails if a tab has had an error, also against its content security policy."""
    add_shell(cluster)
    with contextlib.ExitStack() as servers, chromium() as browser:
        server = Web(browser, functools.cache(lambda user: servers.enter_context(private_server(cluster, user))))
        with server.step("the check"):
            yield server
        faults = [fault for window in server.windows for fault in window.faults]
        expect(not faults, f"the page has had errors: {faults}")
        if server.failures:
            is_late = all(isinstance(failure, Late) for failure in server.failures)
            raise (Late if is_late else Failure)(", ".join(map(str, server.failures)))


def visit(page: Page, view: str) -> None:
    """Goes to a view without reloading, and waits until nothing in it is loading."""
    page.evaluate(
        """view => new Promise(drawn => {
            location.hash = `#/${view}`;
            setTimeout(() => requestAnimationFrame(() => requestAnimationFrame(drawn)));
        })""",
        view,
    )
    page.locator("main:not(:has([aria-busy=true]))").wait_for()


def menu_of(page: Page) -> list[str]:
    """The entries that are visible."""
    return page.get_by_role("navigation", name="Views").get_by_role("link").all_inner_texts()


def state_in_title(page: Page, state: str) -> Locator:
    return page.locator(".title").get_by_text(state, exact=True)


def confirm(page: Page, button: str, verb: str | None = None, **fields: str | Path) -> None:
    """Presses a button, fills in its dialog by the fields' names, and waits until that has been accepted."""
    page.get_by_role("main").get_by_role("button", name=button, exact=True).click()
    dialog = page.get_by_role("dialog")
    for name, value in fields.items():
        field = dialog.locator(f"[name={name}]")
        if isinstance(value, Path):
            field.set_input_files(value)
        else:
            field.fill(value)
    dialog.get_by_role("button", name=verb or button, exact=True).click()
    dialog.wait_for(state="hidden")


def accessibility_faults(page: Page) -> list[str]:
    """What axe finds, and whether the page is wider than its window."""
    violations = Axe().run(page).response["violations"]
    faults = [f"{rule['id']} at {[node['html'] for node in rule['nodes'][:2]]}" for rule in violations]
    if page.evaluate("document.documentElement.scrollWidth > document.documentElement.clientWidth"):
        faults.append("it scrolls sideways")
    return [f"{page.url}: {fault}" for fault in faults]


def expect_accessible(page: Page) -> None:
    faults = accessibility_faults(page)
    expect(not faults, "\n".join(faults))


def photograph(page: Page, name: str) -> None:
    """Saves a screenshot if GODWIT_SCREENSHOTS names a folder."""
    if folder := os.environ.get("GODWIT_SCREENSHOTS"):
        page.screenshot(path=Path(folder, f"{name}.png"), full_page=True)
