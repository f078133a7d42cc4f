"""Debian's Chromium, driven by Playwright."""

import contextlib
from collections.abc import Iterator

from playwright.sync_api import Browser, sync_playwright

# No update checks, and no reports.
FLAGS = [
    "--no-sandbox",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-breakpad",
    "--disable-domain-reliability",
    "--no-first-run",
    "--no-proxy-server",
]


@contextlib.contextmanager
def chromium(*hosts: str) -> Iterator[Browser]:
    """It reaches only the loopback and these hosts."""
    rules = ", ".join(["MAP * ~NOTFOUND", *(f"EXCLUDE {host}" for host in ("127.0.0.1", "localhost", *hosts))])
    flags = [*FLAGS, f"--host-resolver-rules={rules}"]
    with (
        sync_playwright() as playwright,
        contextlib.closing(playwright.chromium.launch(executable_path="/usr/bin/chromium", args=flags)) as browser,
    ):
        yield browser
