"""ComposeApplication: nginx, Django with its migration, PostgreSQL and Redis from one Compose file, as two projects."""

import functools
import re
import shutil
import subprocess
from typing import Any

from applications.wheels import APPLICATION, WHEELS
from client import Answer, Endpoint, Load, values
from cluster import Cluster, reachable
from expectations import eventually, expect, expect_equal, note
from images.registry import registry_of
from projects.workstation import Project, python_project
from services.server_images import image


@functools.cache
def checkout(cluster: Cluster) -> Project:
    """The application's folder on a user's machine, in a cluster that has a storage and the servers' images."""
    expect(WHEELS.exists(), "the wheels are missing; integration/test long/ComposeApplication downloads them")
    folder = python_project(cluster, "notes", {})
    shutil.copytree(APPLICATION, folder.folder, ignore=shutil.ignore_patterns("next"), dirs_exist_ok=True)
    shutil.copytree(WHEELS, folder.folder / "app/wheels")
    for name in ("nginx", "postgres", "redis"):
        places = [
            f"oci-archive:{image(cluster, name)['ociArchive']}",
            f"docker://{registry_of(cluster).inner}/{name}:1",
        ]
        subprocess.run(["skopeo", "copy", "--quiet", "--dest-tls-verify=false", *places], check=True)
    storage = cluster.folder / "storage"
    storage.mkdir()
    cluster.admin("volume", "storage", "set", "shared", storage, "--site", "north", "--user-limit", "100GiB")
    return folder


class Site:
    """One project of the Compose file, with its own `.env`."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.cluster, self.name, self.folder = cluster, name, checkout(cluster)
        self.endpoint = Endpoint(cluster.ingress.address, 80, f"{name}.example.org")
        self.variables = {"REGISTRY": registry_of(cluster).address, "RELEASE": "1", "DB_PASSWORD": f"of-{name}"}

    def apply(self, status: int = 0, **variables: str) -> str:
        self.variables |= variables
        self.folder.write({".env": "".join(f"{name}={value}\n" for name, value in self.variables.items())})
        words = ["service", "apply", "compose.yaml", "--stack", self.name, "--wait", "--timeout", "550s"]
        return "".join(self.folder.godwit(*words, status=status))

    def summary(self) -> dict[str, Any]:
        return eventually(f"the page of {self.name}", self.endpoint.get)

    def instances(self, service: str) -> set[str]:
        shown = self.cluster.ask("service", "show", f"{self.name}-{service}")["service"]
        return {instance["id"] for instance in shown["instances"]}

    def writers(self) -> Load:
        """Each request inserts a row and counts it in Redis. Neither proxy repeats a POST."""
        return Load(self.endpoint, "/add", "POST", rate=10)

    def expect_rows(self, answers: list[Answer]) -> None:
        acknowledged = values(answers, "token")
        lost = acknowledged - set(self.summary()["tokens"])
        note(f"{len(lost)} of {len(acknowledged)} acknowledged rows of {self.name} are lost")
        expect(acknowledged and not lost, f"these rows are lost: {sorted(lost)[:10]}")


@functools.cache
def site(cluster: Cluster, name: str) -> Site:
    made = Site(cluster, name)
    made.apply()
    made.summary()
    return made


def two_projects(cluster: Cluster) -> None:
    """The file runs twice without --accept, each project with its own database and cache, and migrates once."""
    rows = {"clinic": 3, "trial": 5}
    tokens = {}
    for name, count in rows.items():
        answers = [site(cluster, name).endpoint.ask("/add", "POST") for _ in range(count)]
        tokens[name] = values(answers, "token")
        expect_equal(f"the number of new rows of {name}", len(tokens[name]), count)
    # An unchanged file runs no step.
    site(cluster, "clinic").apply()
    for name, count in rows.items():
        found = site(cluster, name).summary()
        expect_equal("the project that answers", found["site"], name)
        expect_equal(f"the rows of {name}", set(found["tokens"]), tokens[name])
        expect_equal(f"the counters of {name}", (found["notes"], found["migrations"]), (count, 1))


def application_update(cluster: Cluster) -> None:
    """New code that needs a new column loses no request; nginx, the database and the other project keep running."""
    clinic, trial = site(cluster, "clinic"), site(cluster, "trial")

    def bystanders() -> list[set[str]]:
        return [*map(clinic.instances, ("proxy", "db", "cache")), trial.instances("app")]

    before, migrations = bystanders(), clinic.summary()["migrations"]
    shutil.copytree(APPLICATION / "next", clinic.folder.folder / "app", dirs_exist_ok=True)
    with clinic.writers() as load:
        expect_equal("the columns before the update", values(load.next(20), "columns"), {"id token"})
        clinic.apply(RELEASE="2")
        expect_equal("the columns after the update", values(load.next(20), "columns"), {"id token title"})
    note(str(load))
    load.expect_no_loss()
    clinic.expect_rows(load.answers)
    expect_equal("the number of migrations", clinic.summary()["migrations"], migrations + 1)
    expect_equal("the other instances", bystanders(), before)


def failed_migration(cluster: Cluster) -> None:
    """A migration that fails ends the update before the application changes, and the next apply goes on."""
    clinic = site(cluster, "clinic")
    release = clinic.variables["RELEASE"]
    with clinic.writers() as load:
        printed = clinic.apply(status=1, RELEASE="unmigrated", MIGRATE_TO="notes 9999")
        expect(re.search("migrate.*fail|fail.*migrate", printed), f"the step is not named: {printed}")
        load.next(20)
        expect_equal("the releases that answered", values(load.since(0), "release"), {release})
        clinic.apply(RELEASE="repaired", MIGRATE_TO="")
        expect_equal("the release after the repair", values(load.next(20), "release"), {"repaired"})
    load.expect_no_loss()


def database_update(cluster: Cluster) -> None:
    """PostgreSQL is replaced twice while the application writes, and keeps every acknowledged row."""
    clinic = site(cluster, "clinic")
    with clinic.writers() as load:
        load.next(20)
        for connections in ("60", "70"):
            clinic.apply(DB_CONNECTIONS=connections)
            expect_equal("PostgreSQL's max_connections", clinic.summary()["connections"], connections)
            expect(values(load.next(20), "token"), "the application no longer writes")
    # A request fails if PostgreSQL stops while it is connected.
    note(str(load))
    clinic.expect_rows(load.answers)


def removal(cluster: Cluster) -> None:
    """Removing a project leaves the other one running, and its rows are there when it is applied again."""
    clinic, trial = site(cluster, "clinic"), site(cluster, "trial")
    answers = [trial.endpoint.ask("/add", "POST")]
    with clinic.writers() as load:
        trial.folder.godwit("service", "remove", "trial", "--wait", "--timeout", "200s")
        expect("trial" not in cluster.godwit("service", "list"), "a service of the project is left")
        eventually("the end of its route", lambda: trial.endpoint.ask().status == 404)
        load.next(10)
    load.expect_no_loss()
    trial.apply()
    trial.expect_rows(answers)


CHECKS = (reachable, two_projects, application_update, failed_migration, database_update, removal)
