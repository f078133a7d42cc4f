"""ServiceBenchmark: north3 has the ingress and runs the instances; north2 is the destination of a drain.

`nomad.py` measures the peer in the same way. GODWIT_UPDATES is the number of updates. GODWIT_MODEL names a virtual
environment of /usr/bin/python3 with onnxruntime and tokenizers 1.0, which also holds the files that `model.py` needs.
"""

import os
import shutil
import statistics
import time

from client import Load
from cluster import Cluster, processes_of, python_root, reachable, resident_megabytes
from expectations import eventually, expect, note
from paths import WORKLOADS
from services.calls_model import allow_model
from services.failures import drain, seconds_until_replaced
from services.latency import step_load
from services.scaling import SLEEPY, await_sleep

HERE = {"constraints": {"node": "north3"}}
RATE = 200
ROUNDS = 5


def spread(seconds: list[float]) -> str:
    return (
        f"median {statistics.median(seconds):.2f} s ({min(seconds):.2f} to {max(seconds):.2f}, {len(seconds)} rounds)"
    )


def idle(cluster: Cluster) -> None:
    """The memory of the agent and its proxy, with 50 sleeping services."""
    services = [cluster.service(f"idle-{number}", **SLEEPY, **HERE).begin() for number in range(50)]
    for service in services:
        await_sleep(service)
    time.sleep(30)
    agent, proxy = resident_megabytes([cluster.ingress.process]), resident_megabytes(cluster.ingress.proxy_processes())
    note(f"{agent + proxy:.0f} MB resident: the agent {agent:.0f}, HAProxy {proxy:.0f}")


def updates(cluster: Cluster) -> None:
    """Requests that are lost in updates of three instances, with the default settings."""
    count = int(os.environ.get("GODWIT_UPDATES", "100"))
    app = cluster.service("app", instances=3, **HERE).begin()
    began = time.monotonic()
    with Load(app.endpoint, "/slow/20", rate=RATE) as load:
        for version in range(2, count + 2):
            app.apply(version)
    note(f"{count} updates of {(time.monotonic() - began) / count:.1f} s each: {load}")
    note(f"{load.expired} idle connections had been closed by the proxy")


def kills(cluster: Cluster) -> None:
    """`kill -9` of one of three instances. Each round has a new service, because later restarts back off."""
    seconds = []
    for number in range(ROUNDS):
        shop = cluster.service(f"shop-{number}", instances=3, **HERE).begin()
        with Load(shop.endpoint, "/slow/20", rate=RATE) as load:
            seconds.append(seconds_until_replaced(load, 3, processes_of(shop.instances()[0])[0]))
        note(str(load))
        shop.command("remove", "--wait")
    note(f"the replacement answered after: {spread(seconds)}")


def wake(cluster: Cluster) -> None:
    """The first answer of a sleeping model server, beside that of one that has just been applied."""
    if not (environment := os.environ.get("GODWIT_MODEL")):
        note("not measured: GODWIT_MODEL is not set")
        return
    allow_model(cluster, environment)
    root = python_root(cluster)
    shutil.copy(WORKLOADS / "model.py", root)
    keys = HERE | {
        "image": {"rootfs": str(root)},
        "command": ["/model/bin/python3", "/model.py"],
        "resources": {"cpus": 2, "memory": "1GiB"},
        "mounts": [
            {"source": "/usr", "target": "/usr", "readOnly": True},
            {"source": environment, "target": "/model", "readOnly": True},
        ],
    }
    cold, warm = [], []
    for number in range(ROUNDS):
        model = cluster.service(f"model-{number}", **keys, **SLEEPY)
        model.apply(wait=False)
        began = time.monotonic()
        token = eventually("the first answer", model.endpoint.get, pause=0.01)["token"]
        cold.append(time.monotonic() - began)
        await_sleep(model)
        answer = model.endpoint.ask()
        expect(answer.body.get("token") == token, f"not woken warm: {answer}")
        warm.append(answer.seconds)
        model.command("remove", "--wait")
    note(f"cold: {spread(cold)}; woken: {spread(warm)}")


def steps(cluster: Cluster) -> None:
    """The time until a service is within its objective again, after its load has risen fourfold."""
    # Both agents offer this machine's CPUs, so only one of them may run anything.
    cluster.admin("node", "cordon", "north2")
    seconds = []
    for number in range(ROUNDS):
        seconds.append(step_load(cluster, f"fast-{number}", 10)[1])
        cluster.reset()
    cluster.admin("node", "undrain", "north2")
    note(spread(seconds))


CHECKS = (reachable, idle, updates, kills, wake, steps, drain)
