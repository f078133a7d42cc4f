"""Counted licences."""

import json
from typing import Any

from cluster import Cluster
from expectations import eventually, expect


def needs(count: int, name: str = "solver") -> dict[str, Any]:
    return {"cpus": 0.1, "licences": {name: count}}


def refusal(cluster: Cluster, **keys: Any) -> str:
    document = {"name": "refused", "image": cluster.image(), "command": ["/web", "serve"]} | keys
    done = cluster.attempt("job", "submit", "-", text=json.dumps(document))
    expect(done.returncode != 0, f"{keys} was accepted: {done.stdout}")
    return done.stdout + done.stderr


def await_running(cluster: Cluster, name: str) -> None:
    eventually(f"the start of {name}", lambda: cluster.ask("job", "show", name)["job"]["state"] == "running")


def expect_waiting(cluster: Cluster, name: str) -> None:
    def reason() -> str:
        return cluster.ask("job", "show", name)["job"].get("waitReason", {}).get("code")

    eventually(f"the wait reason of {name}", lambda: reason() == "insufficientLicences")


def refusals(cluster: Cluster) -> None:
    """Only an administrator sets totals, and a job that could never start is refused."""
    cluster.admin("licence", "set", "solver", 2)
    cluster.godwit("licence", "set", "solver", 3, status=6)
    cluster.admin("licence", "set", "a:b", 1, status=1)
    for resources, words in [
        (needs(3), "could never start"),
        (needs(1, "solvr"), "Did you mean 'solver'"),
        (needs(0), "resources.licences.solver"),
        ({"licenses": "solver:1"}, "{solver: 1}"),
    ]:
        said = refusal(cluster, resources=resources)
        expect(words in said, said)


def tasks(cluster: Cluster) -> None:
    """The tasks of an array take turns with one licence; each fails if another holds a shared directory."""
    cluster.admin("licence", "set", "cfd_2@flex", 1)
    cluster.allow_paths()
    seats = cluster.folder / "seats"
    seats.mkdir()
    seats.chmod(0o777)
    root = cluster.folder / "shell"
    root.mkdir()
    for name in ("bin", "lib", "lib64"):
        (root / name).symlink_to(f"usr/{name}")
    cluster.submit(
        "sweep",
        image=cluster.image(root),
        command=["/bin/sh", "-c", "mkdir /seats/taken && sleep 0.5 && rmdir /seats/taken && echo >>/seats/done"],
        mounts=[{"source": "/usr", "target": "/usr", "readOnly": True}, {"source": str(seats), "target": "/seats"}],
        array="1-6",
        resources=needs(1, "cfd_2@flex"),
    )
    cluster.godwit("job", "wait", "sweep")
    expect((seats / "done").read_text() == "\n" * 6, "not every task had the licence to itself")
    cluster.admin("licence", "remove", "cfd_2@flex")


def holding(cluster: Cluster) -> None:
    """A job keeps its licences through a migration, a pause and a change of leader, and no deadline relies on them."""
    cluster.admin("licence", "set", "solver", 2)
    cluster.submit("first", "serve", resources=needs(2))
    await_running(cluster, "first")
    cluster.submit("second", "serve", resources=needs(1))
    expect_waiting(cluster, "second")
    said = refusal(cluster, resources=needs(1), objective={"cpuTime": "1s", "deadline": "1d"})
    expect("not known when licence 'solver'" in said, said)
    expect("needs licence" in cluster.admin("licence", "remove", "solver", status=1), "a used licence is removed")
    cluster.godwit("job", "migrate", "first")
    await_running(cluster, "first")
    cluster.godwit("job", "pause", "first")
    eventually("three voters", lambda: "3 of 3" in cluster.godwit("status"))
    leader = cluster.leader()
    leader.kill()
    eventually("another leader", lambda: cluster.leader() is not leader)
    leader.start()
    expect_waiting(cluster, "second")
    row = cluster.godwit("licence", "list").splitlines()[-1].split()
    expect(row == ["solver", "2", "2", "1"], str(row))
    cluster.godwit("job", "cancel", "first")
    await_running(cluster, "second")


CHECKS = [refusals, tasks, holding]
