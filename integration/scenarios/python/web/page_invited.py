"""A clinician who has only a browser: the invitation, the way back, the role `call`, and a tool that fails."""

import json
import time
import urllib.request

from cluster import ADMINISTRATOR, Cluster
from expectations import eventually, expect
from playwright.sync_api import Page
from web.server import Client, create_token, free_port, private_server, shared_server
from web.tabs import Window, expect_accessible, photograph, script, visit, web

ADVICE = "Please upload a <b>PNG</b> image"
DAY = 86400


def add_tool(cluster: Cluster) -> None:
    text = f"""
        echo "only for the owner" >&2
        case $INPUT_FILE_PATH in
            *.png) echo fine >"$TMP_OUTPUT_DIR/report.txt" ;;
            *) echo "{ADVICE}" >"$TMP_OUTPUT_DIR/failure-message"; exit 2 ;;
        esac
    """
    cluster.introduce("cleo", "nobody")
    for name, callers in ("segment", ["cleo"]), ("private", ["nobody"]):
        document = script(cluster, text, function=name, callers=callers, retries={"finalExitCodes": [2]})
        cluster.godwit("function", "apply", "-", text=json.dumps(document))


def run(page: Page, name: str) -> None:
    page.get_by_label("Choose files").set_input_files([{"name": name, "mimeType": "", "buffer": b"x"}])
    page.get_by_role("button", name="Run", exact=True).click()


def await_sign_in(page: Page) -> None:
    page.get_by_role("button", name="Sign out").wait_for()


def use_tool(page: Page) -> None:
    visit(page, "catalogue/segment")
    run(page, "scan.pdf")
    page.locator(".callout").get_by_text(ADVICE).wait_for()
    photograph(page, "light-failed-run")
    run(page, "scan.png")
    page.get_by_text("The results expire").wait_for()
    shown = page.locator("main").inner_text()
    expect("only for the owner" not in shown, "the caller sees the log")
    expect("out of date" not in shown, "the page waits for a stream that the role does not get")


def only_calls(cluster: Cluster, api: Client) -> None:
    expect(api.ask("GET", "session")["permissions"] == ["call"], "the session has other permissions")
    expect([one["name"] for one in api.ask("GET", "functions")["functions"]] == ["segment"], "a wrong catalogue")
    failed = api.ask("GET", "functions/segment/calls/1")["call"]
    expect(failed["failureMessage"] == ADVICE, f"the API lacks the tool's message: {failed}")
    for path in "status", "jobs", "nodes", "audit", f"jobs/{failed['id']}/logs":
        api.ask("GET", path, status=403)
    for role in "read", "submit":
        api.ask("POST", "tokens", {"role": role}, status=403)
    expect(ADVICE in cluster.godwit("function", "fetch", "segment[1]", status=1), "the CLI lacks the tool's message")


def invited(cluster: Cluster) -> None:
    """An invitation signs a caller in, who comes back with the browser or the personal link until she is disabled."""
    port = free_port()
    with web(cluster) as browser:
        add_tool(cluster)
        with shared_server(cluster, port=port) as stranger:
            url = stranger.url
            invitation = cluster.admin("user", "invite", "cleo", "--role", "call", "--link", url).strip()
            # A preview fetches the address, and a mail scanner also runs its scripts.
            urllib.request.build_opener(urllib.request.ProxyHandler({})).open(invitation, timeout=30).close()
            browser.window(url).open(invitation).get_by_role("button", name="Accept the invitation").wait_for()
            states = [one["state"] for one in json.loads(cluster.admin("invite", "list", "-o", "json"))["invitations"]]
            expect(states[-1] == "open", "looking at the invitation has used it")

            window = browser.window(url)
            page = window.open(invitation)
            page.get_by_role("button", name="Accept the invitation").click()
            link = page.get_by_label("Personal link").input_value()
            page.close()
            page = window.open(invitation)
            page.get_by_role("button", name="Accept the invitation").click()
            expect(page.get_by_label("Personal link").input_value() == link, "a closed page has lost the link")
            expect_accessible(page)
            photograph(page, "light-personal-link")
            page.get_by_role("button", name="Continue").click()
            await_sign_in(page)
            use_tool(page)
            api = stranger.with_token(link.partition("#token=")[2])
            only_calls(cluster, api)
            auditor = stranger.with_token(create_token(cluster, ADMINISTRATOR, "--role", "read")["secret"])
            seen = eventually("the auditor's token", lambda: auditor.ask("GET", "functions/segment/calls/1"))
            expect("PNG" not in json.dumps(seen), "an auditor sees the message for the caller")
            (token,) = api.ask("GET", "tokens")["tokens"]
            expect(token["expiresUnixSeconds"] > time.time() + 365.5 * DAY, "the token ends with its certificate")
            # A browser that is closed keeps only the cookies that have a lifetime.
            saved = window.context.storage_state()
            saved["cookies"] = [cookie for cookie in saved["cookies"] if cookie["expires"] > time.time() + 300 * DAY]
            page.close()

        with shared_server(cluster, port=port):
            page = browser.window(url, storage_state=saved).open(invitation)
            await_sign_in(page)
            page.get_by_role("button", name="Sign out").click()
            page.get_by_label("Link or token").fill(link)
            page.keyboard.press("Enter")
            await_sign_in(page)

            other = browser.window(url).open(invitation)
            other.get_by_role("button", name="Accept the invitation").click()
            other.get_by_text("open your personal link. Otherwise").wait_for()
            other.goto(link)
            await_sign_in(other)

            again = json.loads(cluster.admin("user", "invite", "cleo", "--existing", "-o", "json"))
            expect(again["invitation"]["role"] == "call", "a second invitation has changed the role")
            users = json.loads(cluster.admin("user", "list", "-o", "json"))["users"]
            expect([one.get("role") for one in users if one["name"] == "cleo"] == ["call"], "the list lacks the role")

            cluster.admin("user", "disable", "cleo")
            eventually("the end of the link", lambda: api.request("GET", "session").status == 401)
            browser.window(url).open(link).get_by_role("heading", name="Sign in").wait_for()


def expect_no_secret(page: Page) -> None:
    addresses = page.evaluate("[location.href, ...navigation.entries().map(entry => entry.url)]")
    expect(not any("token=" in address for address in addresses), "the address or the tab's history has the secret")


def link_of_another_user(cluster: Cluster) -> None:
    """Every kind of link asks before it changes the user, and leaves the address before that."""
    with web(cluster) as browser, shared_server(cluster) as stranger:
        url = stranger.url
        secret = create_token(cluster, ADMINISTRATOR)["secret"]
        other = eventually("the token's arrival", lambda: stranger.with_token(secret).ask("GET", "session"))["user"]

        def one_time(user: str) -> str:
            return cluster.godwit("web", "--link", url, user=user).strip()

        def question(page: Page) -> Page:
            page.get_by_text(f"You are signed in as ada, but this link is for {other}.").wait_for()
            expect_no_secret(page)
            return page

        def expect_user(window: Window, user: str) -> None:
            page = window.open("")
            await_sign_in(page)
            found = page.evaluate("import(document.scripts[0].src.replace(/app.js$/, 'api.js')).then(m => m.session)")
            expect(found["user"] == user, f"the browser is signed in as {found['user']}, not as {user}")
            page.close()

        for link in (lambda: f"{url}#token={secret}", lambda: one_time(ADMINISTRATOR)):
            window = browser.window(url)
            await_sign_in(window.open(one_time("ada")))
            # A link of the same user needs no answer.
            page = window.open(one_time("ada"))
            await_sign_in(page)
            expect_no_secret(page)
            page.goto(link())
            expect_accessible(question(page))
            expect_user(window, "ada")
            page.get_by_role("button", name="Stay signed in as ada").click()
            await_sign_in(page)
            page = question(window.open(link()))
            page.get_by_role("button", name=f"Switch to {other}").click()
            await_sign_in(page)
            expect_user(window, other)

        window = browser.window(url)
        await_sign_in(window.open(one_time("ada")))
        page = window.open(cluster.admin("user", "invite", "dora", "--role", "call", "--link", url).strip())
        expect_no_secret(page)
        page.get_by_role("button", name="Accept the invitation").click()
        page.get_by_role("button", name="Continue").click()
        page.get_by_role("button", name="Switch to dora").wait_for()
        expect_user(window, "ada")


def other_tokens_end(cluster: Cluster) -> None:
    """An ordinary token is not renewed, and cannot create a token that is."""
    with shared_server(cluster) as stranger:
        api = stranger.with_token(create_token(cluster)["secret"])
        eventually("the token's arrival", lambda: api.ask("GET", "session"))
        made = api.ask("POST", "tokens", {"isRenewable": True}, status=201)
        expect(not made["token"].get("isRenewable"), "a token has created a renewable token")
        stranger.with_token(made["secret"]).ask("GET", "session")
        latest = max(token["expiresUnixSeconds"] for token in api.ask("GET", "tokens")["tokens"])
        expect(latest < time.time() + 31 * DAY, "an ordinary token was renewed")


def certificate_by_hand(cluster: Cluster) -> None:
    """A certificate that no invitation has granted gets no renewable token."""
    with private_server(cluster) as links:
        link = next(links)
        stranger = Client(link.partition("#")[0])
        made = stranger.signed_in(link).ask("POST", "tokens", {"isRenewable": True}, status=201)
        expect(not made["token"].get("isRenewable"), "the certificate has created a renewable token")
        api = stranger.with_token(made["secret"])
        eventually("the token's arrival", lambda: api.ask("GET", "session"))
        latest = max(token["expiresUnixSeconds"] for token in api.ask("GET", "tokens")["tokens"])
        expect(latest < time.time() + 31 * DAY, "its token was renewed")


def first_home(cluster: Cluster) -> None:
    """Whoever may run jobs has a home as soon as they have accepted their invitation, and a caller has none."""
    (cluster.folder / "homes").mkdir()
    cluster.admin("volume", "storage", "set", "homes", cluster.folder / "homes", "--site", "north", "--home", "64MiB")
    with web(cluster) as browser, shared_server(cluster) as stranger:
        for user, role, homes in ("emil", "submit", 1), ("fay", "call", 0):
            link = cluster.admin("user", "invite", user, "--role", role, "--link", stranger.url).strip()
            page = browser.window(stranger.url).open(link)
            page.get_by_role("button", name="Accept the invitation").click()
            page.get_by_label("Personal link").wait_for()
            volumes = json.loads(cluster.admin("volume", "list", "--all-users", "-o", "json"))["volumes"]
            expect(sum(one["user"] == user for one in volumes) == homes, f"the volumes after {user} came: {volumes}")


CHECKS = [invited, link_of_another_user, other_tokens_end, certificate_by_hand, first_home]
