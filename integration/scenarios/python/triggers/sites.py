"""FunctionSites: north3 runs the first function and south1, behind NAT, the second; MinIO is on the machine north2."""

import os
import subprocess

from cluster import Cluster
from expectations import eventually, expect, note
from services.calls import Function, model_server
from triggers.copier import Copier
from triggers.peers import PROGRAMS, MinIO


class PublicMinIO(MinIO):
    # One of the ports that north's router lets in.
    url = "http://198.19.1.2:443"


def line(verb: str) -> None:
    subprocess.run(["integration/harness/sites", verb, os.environ["GODWIT_SITES"], "south"], check=True)


def chain(cluster: Cluster) -> None:
    """A file passes both sites, and those that arrive while the second is cut off follow once it is back."""
    if not PROGRAMS.exists():
        return note("not tried: run integration/scenarios/python/triggers/install")
    store, inbox = PublicMinIO("north2", cluster.folder / "minio"), cluster.folder / "inbox"
    inbox.mkdir()
    first = Copier(cluster, "first", folder=str(inbox))
    first.document |= {"constraints": {"site": "north"}, "output": {"to": "s3://inbox/middle", "login": "minio"}}
    second = Copier(cluster, "second", s3="s3://inbox/middle", login="minio")
    second.document["constraints"] = {"site": "south"}
    cluster.godwit("secret", "set", "minio", text=store.login())
    store.allow(cluster)
    with store.running(), first, second:
        (inbox / "a").write_text("a")
        second.await_result("a/copy", b"a")
        line("cut")
        try:
            for name in "bc":
                (inbox / name).write_text(name)
            eventually("the first site's results", lambda: all(store.s3("GET", f"/middle/{n}/copy") for n in "bc"))
            eventually("a warning", lambda: "'second' cannot list" in cluster.attempt("status").stdout, 90)
        finally:
            line("mend")
        eventually("the site's return", lambda: "cannot list" not in cluster.attempt("status").stdout, 90)
        for name in "bc":
            second.await_result(f"{name}/copy", name.encode())
        for function, node in ((first, "north3"), (second, "south1")):
            function.expect_calls(3)
            nodes = {call.get("node") for call in function.show("--limit", 3)["calls"]}
            expect(nodes == {node}, f"the calls of {function.name} ran on {nodes}")
    return None


def warm(cluster: Cluster) -> None:
    """A file that arrives at one site is posted to a service at the other."""
    model_server(cluster, "server")
    function = Function(cluster, "warm", service="server", constraints={"site": "south"})
    function.drop("a", 100_000)
    expect(function.result("a")["bytes"] == 100_000, "the service has not got the file")


CHECKS = (chain, warm)
