"""Stacks: three voters. north1 has the ingress, and the other two run the instances."""

import json
from typing import Any

from client import Load, values
from cluster import Cluster, reachable
from expectations import eventually, expect, expect_equal


class Stack:
    """The services `db` and `web`. Only `web` has a route, and it runs after `db` and after the steps."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.name = cluster, name
        # The `service` commands take a stack too, so the harness describes and removes it like a service.
        self.whole = cluster.service(name)
        self.endpoint = self.whole.endpoint
        self.db: dict[str, Any] = {key: value for key, value in self.whole.document.items() if key != "route"}
        self.web: dict[str, Any] = dict(self.whole.document)
        self.keys: dict[str, Any] = {}

    def step(self, name: str, *arguments: object) -> dict[str, Any]:
        command = ["/web", *map(str, arguments)]
        return {"name": name, "image": self.cluster.image(), "command": command, "after": ["db"]}

    def file(self, version: int, *steps: dict[str, Any]) -> str:
        env = {"VERSION": str(version)}
        after = ["db", *(step["name"] for step in steps)]
        services = [self.web | {"service": "web", "env": env, "after": after}, self.db | {"service": "db", "env": env}]
        # The name in the file is never used, because `apply` gives --stack.
        return json.dumps({"stack": "file", "services": services, "steps": steps} | self.keys)

    def apply(self, version: int, *steps: dict[str, Any], wait: bool = True, status: int = 0) -> str:
        options = ["--stack", self.name, *(["--wait", "--timeout", "80s"] if wait else [])]
        return self.cluster.godwit("service", "apply", "-", *options, text=self.file(version, *steps), status=status)

    def begin(self) -> "Stack":
        self.apply(1, self.step("migrate", "get", "db", 8080))
        eventually(f"an answer of {self.name}", self.endpoint.get)
        return self

    def change(self, verb: str, *words: object) -> None:
        self.whole.command(verb, *words, "--wait", "--timeout", "80s")

    def answer_to(self, step: str) -> dict[str, Any]:
        """What the newest run of a step has got from the server that it asked."""
        return json.loads(self.cluster.godwit("job", "logs", f"{self.name}-{step}"))

    def ask_db(self) -> dict[str, Any]:
        name = f"ask-{self.name}-{len(self.cluster.jobs)}"
        self.cluster.submit(name, "get", f"{self.name}-db.godwit", 8080)
        self.cluster.godwit("job", "wait", name, "--timeout", "60s")
        return json.loads(self.cluster.godwit("job", "logs", name))


def ordered_update(cluster: Cluster) -> None:
    """A step sees the new database and the old application, and the update loses no request."""
    shop = Stack(cluster, "ordered").begin()
    with Load(shop.endpoint, method="POST", rate=20) as load:
        shop.apply(2, shop.step("migrate", "get", "db", 8080), shop.step("look", "get", "web", 8080))
        expect_equal("the versions after the update", values(load.next(10), "version"), {"2"})
    load.expect_no_loss()
    expect_equal("the version of db that a step saw", shop.answer_to("migrate")["version"], "2")
    expect_equal("the version of web that a step saw", shop.answer_to("look")["version"], "1")


def twice(cluster: Cluster) -> None:
    """One file runs under two names. Each step reaches its own database, and one stack goes without the other."""
    blue, green = Stack(cluster, "blue").begin(), Stack(cluster, "green").begin()
    for stack in (blue, green):
        expect_equal("the database that the step reached", stack.answer_to("migrate")["token"], stack.ask_db()["token"])
    token = green.endpoint.get()["token"]
    blue.change("remove")
    eventually("the end of its route", lambda: blue.endpoint.ask().status == 404)
    expect_equal("the server of the other stack", green.endpoint.get()["token"], token)


def failed_step(cluster: Cluster) -> None:
    """A failed step leaves the application as it was, and a rollback returns the database too."""
    shop = Stack(cluster, "failed").begin()
    token = shop.endpoint.get()["token"]
    said = shop.apply(2, shop.step("migrate", "get", "no-such-host", 8080), status=1)
    expect("Step 'migrate' has failed" in said, said)
    logs = cluster.attempt("service", "logs", "failed")
    expect("no-such-host" in logs.stdout + logs.stderr, "the step's output is missing")
    expect_equal("the version of db", shop.ask_db()["version"], "2")
    shop.change("rollback")
    expect_equal("the version of db after the rollback", shop.ask_db()["version"], "1")
    expect_equal("the application's server", shop.endpoint.get()["token"], token)


def all_or_nothing(cluster: Cluster) -> None:
    """If one service is refused, no other is updated and no step runs."""
    shop = Stack(cluster, "atomic").begin()
    before = shop.answer_to("migrate")
    shop.web["route"] = {"host": cluster.service("holder").begin().endpoint.host}
    said = shop.apply(2, shop.step("migrate", "get", "db", 8080), status=1)
    expect("belongs to service 'holder'" in said, said)
    expect_equal("the database's server", shop.ask_db()["token"], before["token"])
    expect_equal("the step's answer", shop.answer_to("migrate"), before)


def as_a_whole(cluster: Cluster) -> None:
    """A stack is scaled, restarted and removed as a whole. Its database is not copied, and its volume stays."""
    storage = cluster.folder / "storage"
    storage.mkdir(exist_ok=True)
    cluster.admin("volume", "storage", "set", "disk", storage, "--site", "north", "--user-limit", "2GiB")
    shop = Stack(cluster, "whole")
    shop.keys = {"volumes": ["data"]}
    shop.db["volumes"] = [{"name": "data", "to": "/data"}]
    shop.begin()
    (folder,) = storage.glob("godwit-volumes/*/whole-data.*")
    (folder / "row").write_text("42")

    shop.change("scale", 2)
    eventually("two servers", lambda: len({shop.endpoint.get()["token"] for _ in range(10)}) == 2)
    counts = {service["name"]: len(service["instances"]) for service in shop.whole.show()["services"]}
    expect_equal("the instances", counts, {"whole-db": 1, "whole-web": 2})
    shop.change("scale", 1)
    before = {shop.endpoint.get()["token"], shop.ask_db()["token"]}
    shop.change("restart")
    expect(not before & {shop.endpoint.get()["token"], shop.ask_db()["token"]}, "a server was not restarted")

    shop.change("remove")
    shop.begin()
    rows = [path.read_text() for path in storage.glob("godwit-volumes/*/whole-data.*/row")]
    expect_equal("the files of the volume", rows, ["42"])
    expect_equal("the volume's folders", list(storage.glob("godwit-volumes/*/whole-data.*")), [folder])


def lost_leader(cluster: Cluster) -> None:
    """An update goes on under a new leader, and its step runs once."""
    shop = Stack(cluster, "elected").begin()
    eventually("three voters", lambda: not cluster.ask("status").get("problems"))
    step = shop.step("migrate", "get", "db", 8080, "/slow/10000")
    shop.apply(2, step, wait=False)
    eventually("the step's request", lambda: "/slow/10000 begins" in shop.whole.command("logs"), 80)
    leader = cluster.leader()
    leader.kill()
    leader.start()
    eventually("the new version", lambda: shop.endpoint.get()["version"] == "2", 80)
    logs = cluster.godwit("service", "logs", "elected-db")
    expect_equal("the requests of the step", logs.count("/slow/10000 begins"), 1)


CHECKS = (reachable, ordered_update, twice, failed_step, all_or_nothing, as_a_whole, lost_leader)
