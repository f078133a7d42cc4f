"""Delivery: services and functions follow a branch on a git server that no node runs."""

import json
import time
from typing import Any

from client import Load, values
from cluster import Cluster, Service
from delivery.repositories import LOGIN, PASSWORD, GitServer, Repository
from expectations import eventually, expect, expect_equal, note
from triggers.servers import web_server


class Follower:
    """A service whose page shows the version of its commit."""

    def __init__(self, cluster: Cluster, name: str, source: str, **keys: Any) -> None:
        self.cluster, self.name = cluster, name
        image = {"build": source, "follow": "1s", "test": ["/check"]} | keys
        # Each delivered version must be able to decrypt the environment.
        self.service: Service = cluster.service(name, image=image, env={"PRIVATE": "value"})

    def apply(self, *, wait: bool = True, status: int = 0, **keys: Any) -> str:
        options = ["--wait", "--timeout", "80s"] if wait else []
        text = json.dumps(self.service.document | keys)
        return self.cluster.godwit("service", "apply", "-", *options, text=text, status=status)

    def delivery(self) -> dict[str, Any]:
        return self.service.show()["delivery"]

    def await_state(self, commit: str, state: str) -> dict[str, Any]:
        def reached() -> dict[str, Any]:
            delivery = self.delivery()
            expect((delivery.get("commit"), delivery["state"]) == (commit, state), str(delivery))
            return delivery

        return eventually(f"the state {state} of {commit}", reached, 90)

    def page(self) -> str:
        return self.service.endpoint.get()["version"]

    def await_page(self, version: str) -> None:
        eventually(f"page {version}", lambda: self.page() == version and self.service.show().get("isSettled"), 90)

    def await_listings(self) -> None:
        """Two further listings have ended, so a build that they cause has begun."""
        for _ in range(2):
            last = self.delivery().get("lastListingUnixSeconds", 0)
            eventually("a listing", lambda last=last: self.delivery().get("lastListingUnixSeconds", 0) > last)

    def builds(self) -> list[dict[str, Any]]:
        jobs = self.cluster.ask("job", "list", "--all")["jobs"]
        return [job for job in jobs if job["name"].startswith(f"{self.name}-build-")]


def commits(cluster: Cluster) -> None:
    """A good commit changes the page, one whose test fails does not, and a rollback lasts until the next commit."""
    server = GitServer(cluster, "shop")
    repository = Repository(server, "shop", context="site")
    first = repository.commit("one")
    shop = Follower(cluster, "shop", f"{repository.url}#main:site")
    with server.running():
        shop.apply()
        shop.await_page("one")
        with Load(shop.service.endpoint, rate=10) as load:
            began = time.monotonic()
            second = repository.commit("two")
            shop.await_page("two")
            note(f"from the commit to the end of the update: {time.monotonic() - began:.1f} s")
            bad = repository.commit("three", "broken")
            shop.await_state(bad, "failed")
            expect_equal("the page after a failed test", values(load.next(5), "version"), {"two"})
        load.expect_no_loss()
        for verb in ("show", "explain"):
            said = " ".join(shop.service.command(verb).split())
            expect(f"Commit {bad[:12]} is not delivered" in said and "test" in said, said)
        expect_equal("the hints at the log", shop.delivery()["message"].count("godwit job logs"), 1)
        expect("the page is broken" in cluster.godwit("job", "logs", f"shop-build-{bad[:7]}"), "the test's output")
        expect_equal("the commits", [each["commit"] for each in shop.service.show()["versions"]], [first, second])

        repository.commit("four")
        shop.await_page("four")
        shop.service.command("rollback", "--wait")
        expect("unchanged" in shop.apply(), "the same file has changed the service")
        shop.service.command("restart", "--wait")
        shop.apply(labels={"changed": "yes"})
        shop.await_listings()
        expect_equal("the page after a rollback", shop.page(), "two")
        expect_equal("the number of builds", len(shop.builds()), 4)
        repository.commit("five")
        shop.await_page("five")

        target = shop.service.show()["targetVersion"]
        shop.apply(image=shop.service.document["image"] | {"test": ["/check", "again"]})
        expect_equal("the version after a new test", shop.service.show()["targetVersion"], target + 1)
        expect_equal("the number of builds", len(shop.builds()), 6)


def first_build(cluster: Cluster) -> None:
    """`apply` refuses a wrong branch and reports a failed build, while the old version runs; a restarted build counts."""
    server = GitServer(cluster, "late")
    repository = Repository(server, "late")
    bad = repository.commit("new", "broken")
    late = Follower(cluster, "late", repository.url)
    with server.running():
        wrong = late.service.document["image"] | {"build": f"{repository.url}#mian"}
        said = late.apply(image=wrong, status=4)
        expect("no branch or tag 'mian'" in said, said)
        late.apply(image=cluster.image(), env={"VERSION": "old"})
        said = late.apply(status=1)
        expect(f"Commit {bad[:12]} is not delivered" in said, said)
        late.service.command("scale", 2, "--wait")
        expect_equal("the page", late.page(), "old")
        cancelled = repository.commit("new", "slow")
        cluster.godwit("job", "cancel", late.await_state(cancelled, "building")["job"], "--grace", "1ms")
        late.await_state(cancelled, "failed")
        cluster.godwit("job", "restart", f"late-build-{cancelled[:7]}")
        late.await_page("new")


def interruptions(cluster: Cluster) -> None:
    """Commits are built once and in order although the leader dies; a removal cancels the build and ends the listings."""
    server = GitServer(cluster, "steady")
    repository = Repository(server, "steady")
    repository.commit("one")
    steady = Follower(cluster, "steady", repository.url)
    eventually("three voters", lambda: len(cluster.ask("status")["voters"]) == 3, 120)
    with server.running():
        steady.apply()
        slow = repository.commit("two", "slow")
        steady.await_state(slow, "building")
        leader = cluster.leader()
        leader.kill()
        newest = repository.commit("three")
        eventually("another leader", lambda: cluster.leader() is not leader)
        leader.start()
        steady.await_page("three")
        steady.await_listings()
        built = [version["commit"] for version in steady.service.show()["versions"]]
        expect_equal("the later commits", built[1:], [slow, newest])
        expect_equal("the number of builds", len(steady.builds()), 3)
    eventually("the outage in `service show`", lambda: "cannot read" in steady.service.command("show"))
    last = repository.commit("four", "slow")
    with server.running():
        job = steady.await_state(last, "building")["job"]
        steady.service.command("remove", "--wait")
        eventually("the end of the build", lambda: "cancelled" in cluster.godwit("job", "show", job))
        count = len(server.requests())
        time.sleep(3)
        expect_equal("the number of requests after the removal", len(server.requests()), count)


def private_webhook(cluster: Cluster) -> None:
    """A login reaches no log, another user sees nothing, and the owner's webhook starts the next build at once."""
    server = GitServer(cluster, "private")
    repository = Repository(server, "private")
    first = repository.commit("one")
    hidden = Follower(cluster, "hidden", repository.url, follow="1d", args={"COLOUR": "red"})
    with server.running(), web_server(cluster, "hidden") as web:
        expect("needs a login" in hidden.apply(status=4), "a missing login is not explained")
        hidden.service.document["image"]["login"] = "git"
        cluster.godwit("secret", "set", "git", text="tester:wrong")
        expect("has refused the login" in hidden.apply(status=4), "a wrong login is not explained")
        cluster.godwit("secret", "set", "git", text=LOGIN + "\n")
        done = cluster.attempt("service", "apply", "-", text=json.dumps(hidden.service.document))
        expect("`args` are not encrypted" in " ".join((done.stdout + done.stderr).split()), str(done))
        hidden.await_page("one")
        eventually("the listing after the build", lambda: len([r for r in server.requests() if "GET" in r]) > 6)
        time.sleep(2)
        repository.commit("two")
        hook = ["/api/v1/services/hidden/events", "--data", '{"after": "invented"}', "--user"]
        token = cluster.godwit("token", "create", "hook", "--role", "read").strip()
        strangers = cluster.godwit("token", "create", "hook", "--role", "read", user="ada").strip()
        answer = web.run("curl", "--noproxy", "*", "-sw", "%{http_code}", web.url + hook[0], *hook[1:], f"git:{strangers}")
        expect(answer.endswith("404"), answer)
        time.sleep(3)
        expect_equal("the commit before the event", hidden.delivery()["commit"], first)
        web.curl(*hook, f"git:{token}")
        hidden.await_page("two")
    for words in (("service", "show", "hidden"), ("job", "logs", hidden.delivery()["job"])):
        cluster.godwit(*words, user="ada", status=3)
    expect_equal("ada's images", cluster.ask("image", "list", user="ada"), {"images": []})
    logs = [cluster.godwit("job", "logs", build["id"]) for build in hidden.builds()]
    expect(all("VERSION=" in log for log in logs), "the test has not printed its environment")
    logs += [(node.folder / "agent.log").read_text() for node in cluster.nodes.values()]
    expect(not any(PASSWORD in log for log in logs), "a log has the password")


def function(cluster: Cluster) -> None:
    """A function's calls use the newest commit whose test has passed."""
    server = GitServer(cluster, "tell")
    repository = Repository(server, "tell")
    bad = repository.commit("zero", "broken")
    image = {"build": repository.url, "follow": "1s", "test": ["/check"]}
    keys = {"command": ["/check"], "input": "none", "env": {"PRIVATE": "value"}}
    document = json.dumps({"function": "tell", "image": image} | keys)

    def await_message(commit: str, words: str) -> None:
        def shown() -> str:
            return " ".join(cluster.godwit("function", "show", "tell").split())

        eventually(f"{commit} {words}", lambda: f"Commit {commit[:12]} {words}" in shown(), 90)

    with server.running():
        done = cluster.attempt("function", "apply", "-", "--wait", text=document)
        expect(done.returncode == 1 and "was not built" in done.stderr, f"--wait for a bad commit: {done.stderr}")
        await_message(bad, "is not delivered")
        expect("has no image yet" in cluster.attempt("function", "call", "tell").stderr, "a call without an image")
        for version, marks, result in (("one", [], "one"), ("two", ["broken"], "one"), ("three", [], "three")):
            await_message(repository.commit(version, *marks), "is not delivered" if marks else "was built")
            expect_equal("the result", cluster.godwit("function", "call", "tell").strip(), result)
        said = cluster.godwit("function", "apply", "-", "--wait", text=document)
        expect("unchanged" in said, "the same file is a change")
        cluster.godwit("function", "remove", "tell")


CHECKS = (commits, first_build, interruptions, private_webhook, function)
