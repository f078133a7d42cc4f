"""Single sign-on in the page, with Chromium and the provider's own form."""

import atexit
import functools
import json
import subprocess
import urllib.error
import urllib.request

from cluster import Cluster
from expectations import Failure, eventually, expect
from login.people import WEB, Person
from login.provider import PASSWORD
from playwright.sync_api import Page
from web.browser import chromium


def ask(path: str, token: str = "", body: object = None, verb: str | None = None) -> tuple[int, dict]:
    headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token}"} if token else {})
    request = urllib.request.Request(
        f"{WEB}api/v1/{path}", None if body is None else json.dumps(body).encode(), headers
    )
    request.method = verb or request.get_method()
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as answer:
            return answer.status, json.load(answer)
    except urllib.error.HTTPError as error:
        return error.code, json.load(error)
    except OSError as error:
        raise Failure(f"godwit-web does not answer: {error}") from error


@functools.cache
def serve(cluster: Cluster) -> None:
    place = ["--listen", WEB.split("/")[2], "--url", WEB, "--pages", "agents/web"]
    agents = ["--ca", cluster.folder / "ca/ca.crt", "--agent", cluster.environment()["GODWIT_AGENT"]]
    with (cluster.folder / "web.log").open("w") as log:
        command = [cluster.programs / "godwit-web", *place, *agents]
        atexit.register(subprocess.Popen(command, env={}, stdout=log, stderr=log).kill)
    eventually("the providers", lambda: ask("login")[1].get("providers"))


def sign_in(page: Page, person: Person) -> None:
    page.set_default_timeout(40_000)
    page.goto(WEB)
    page.get_by_role("link", name="Sign in with lab").click()
    page.locator("#username").fill(person.name)
    page.locator("#password").fill(PASSWORD)
    page.locator("#loginbut").click()
    page.get_by_role("button", name="Continue").click()


def login(cluster: Cluster) -> None:
    """A member signs in with the page's button, is signed out when disabled, and a stranger is told why not."""
    ada, eve = Person(cluster, "ada", "physics"), Person(cluster, "eve", "chemistry")
    # This also gives the provider their consent.
    ada.log_in("--browser")
    eve.log_in("--browser", status=6)
    serve(cluster)
    with chromium(ada.provider.host) as browser:
        page = browser.new_context(ignore_https_errors=True).new_page()
        sign_in(page, ada)
        page.get_by_text(ada.user).first.wait_for()
        expect("godwit_" not in page.url, "a token stays in the address")
        kinds = [token["kind"] for token in ada.ask("token", "list")["tokens"]]
        expect(sorted(kinds) == ["login", "session"], f"she has {kinds}")
        cluster.admin("user", "disable", ada.user)
        page.get_by_role("link", name="Sign in with lab").wait_for()

        page = browser.new_context(ignore_https_errors=True).new_page()
        sign_in(page, eve)
        page.get_by_text("none of your groups").wait_for()


def tokens(cluster: Cluster) -> None:
    """A token has at most its owner's role, also later, makes no longer one, and takes its own tokens with it."""
    bob = Person(cluster, "bob", "physics", "operators")
    bob.log_in("--browser")
    serve(cluster)
    token = bob.godwit("token", "create", "--for", "1h").strip()
    eventually("the token", lambda: ask("users", token)[0] == 200)
    expect(ask("tokens", token, {"lifetimeSeconds": 7200})[0] == 400, "a token makes a longer one")
    child = ask("tokens", token, {})[1]["secret"]
    bob.provider.set_user("bob", "physics")
    bob.log_in("--browser")
    eventually("the lower role", lambda: ask("users", child)[0] == 403 and ask("jobs", child)[0] == 200)
    own = ask("tokens", token, {})[1]
    expect(ask(f"tokens/{own['token']['id']}", own["secret"], verb="DELETE")[0] == 200, "a token cannot revoke itself")
    cluster.admin("token", "revoke", token)
    eventually("the end of both", lambda: ask("jobs", token)[0] == ask("jobs", child)[0] == 401)


CHECKS = [login, tokens]
