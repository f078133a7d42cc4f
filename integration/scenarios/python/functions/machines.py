"""FunctionAutoscaling: one node, which starts local machines."""

import json

from cluster import Cluster, user_folder
from expectations import eventually, expect
from functions.folders import COPY, Function
from services.autoscaling import add_machine_class, machines


def short_calls(cluster: Cluster) -> None:
    """Calls that wait start no machine if they will have ended before it is ready."""
    cpus = cluster.ask("node", "list")["nodes"][0]["capacityVcpus"]
    add_machine_class(cluster, "--cpus", cpus, "--boot", "30m")
    function = Function(cluster, "short", resources={"cpus": cpus}, timeLimit="1m", atOnce=2)
    for number in range(6):
        function.drop(f"file-{number}")
    function.apply()
    function.await_count("completed", 6, 90)
    expect(not machines(cluster), "a machine was started")
    function.command("remove")


def backlog(cluster: Cluster) -> None:
    """Files that the node would not reach for an hour start a machine, which works them off and goes."""
    cluster.admin("scale", "set", "extra", "--boot", "3s", "--idle", "3s")
    cpus = cluster.ask("node", "list")["nodes"][0]["capacityVcpus"]
    # The first call holds the permanent node.
    script = f'until test "$GODWIT_CALL" != 1 -o -e /shared/go; do sleep 0.2; done; {COPY}'
    function = Function(cluster, "many", script, resources={"cpus": cpus}, timeLimit="1h", atOnce=2)
    for number in range(8):
        function.drop(f"file-{number}")
    function.apply()
    function.await_count("completed", 7, 120)
    nodes = {call["node"] for call in function.calls() if call["state"] == "completed"}
    expect(nodes == {"extra-1"}, f"the calls ran on {nodes}")
    (function.shared / "go").touch()
    function.await_count("completed", 8)
    expect(len(function.result_folders()) == 8, "a file has no result")
    eventually("the end of the machine", lambda: not machines(cluster), 120)
    function.command("remove")


def from_zero(cluster: Cluster) -> None:
    """A function that runs only on machines starts one for a file and a call, whose result outlasts the machine."""
    function = Function(cluster, "remote", constraints={"labels": {"godwit-class": "extra"}})
    function.apply()
    expect(not machines(cluster), "a machine runs without a call")
    function.drop("a")
    function.await_count("completed", 1, 120)
    eventually("the end of the machine", lambda: not machines(cluster), 120)
    call = json.loads(function.command("call", function.inbox / "a", "--detach", "-o", "json"))["call"]["id"]
    function.await_count("completed", 2, 120)
    eventually("the end of the second machine", lambda: not machines(cluster), 120)
    expect(cluster.godwit("function", "fetch", call) == "data", "the result has gone with its machine")
    function.expect_only(2)


def own_disk(cluster: Cluster) -> None:
    """A job whose results would be destroyed with its machine does not run there; one that only reads does."""
    cluster.admin("scale", "set", "extra", "--label", "keeps-files=no")
    cluster.allow_paths()
    folder = user_folder(cluster.folder / "doomed")
    mount = {"source": str(folder), "target": "/doomed"}
    keys = {"mounting": {"mounts": [mount]}, "storing": {"output": str(folder / "out")}}
    keys["reading"] = {"mounts": [mount | {"readOnly": True}]}
    for name, more in keys.items():
        cluster.submit(name, "serve", constraints={"labels": {"godwit-class": "extra"}}, env={"PORT": "8080"}, **more)
        wanted = "running" if name == "reading" else "failed"
        eventually(name, lambda n=name, w=wanted: cluster.ask("job", "show", n)["job"]["state"] == w, 120)
        said = cluster.ask("job", "show", name)["job"].get("message", "")
        expect(("would be destroyed" in said) == (wanted == "failed"), said)


CHECKS = (short_calls, backlog, from_zero, own_disk)
