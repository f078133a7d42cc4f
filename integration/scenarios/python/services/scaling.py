"""ServiceScaling: one node with an ingress."""

from concurrent.futures import ThreadPoolExecutor
from typing import Any

from client import Load
from cluster import Cluster, Service, processes_of, reachable
from expectations import eventually, expect, note
from isolation.tenants import image
from services.autoscaling import LATENCY, PATH, RATE, SMALL
from web.server import create_token, shared_server
from web.workspace import Visitor, offered

SLEEPY = {"instances": {"min": 0, "max": 1}, "sleep": {"after": "1s"}}


def await_sleep(service: Service) -> dict[str, Any]:
    (instance,) = eventually(f"the sleep of {service.name}", lambda: service.instances("asleep"))
    eventually("the end of its processes", lambda: not processes_of(instance))
    return instance


def sleep(cluster: Cluster) -> None:
    """An idle service sleeps, and requests wait until it wakes: warm, or cold if its checkpoint is damaged."""
    nap = cluster.service("nap", **SLEEPY).begin(START_MS="1000")
    before = nap.endpoint.get()
    for _ in range(2):
        await_sleep(nap)
        with ThreadPoolExecutor(5) as pool:
            answers = list(pool.map(lambda _: nap.endpoint.ask(method="POST"), range(5)))
        expect(all(answer.body.get("token") == before["token"] for answer in answers), f"not woken warm: {answers}")
        expect(all(answer.body["count"] > before["count"] for answer in answers), "an old checkpoint was restored")
        before = max((answer.body for answer in answers), key=lambda body: body["count"])
        note(f"woken: the first answer took {min(answer.seconds for answer in answers):.2f} s")

    await_sleep(nap)
    files = [file for file in (cluster.ingress.folder / "state/checkpoints").glob("*/**/*") if file.is_file()]
    expect(files, "there is no checkpoint to damage")
    for file in files:
        file.write_bytes(b"damaged")
    answer = nap.endpoint.ask()
    expect(answer.status == 200 and answer.body["token"] != before["token"], f"no cold start: {answer}")
    note(f"started cold: the answer took {answer.seconds:.2f} s, of which the program needs 1 s")


def clones(cluster: Cluster) -> None:
    """With `sleep.clones`, further instances start with the memory of the one that has slept."""
    twin = cluster.service("twin", instances={"min": 0, "max": 2}, sleep={"after": "1s", "clones": True}).begin()
    token = twin.endpoint.get()["token"]
    await_sleep(twin)
    # The source must be running when its clone starts.
    twin.command("scale", 1, "--wait")
    twin.await_ready(1)
    twin.command("scale", 2, "--wait")
    for instance in twin.await_ready(2):
        answer = cluster.godwit("job", "exec", instance["id"], "/web", "get", "127.0.0.1", 8080)
        expect(str(token) in answer, f"{instance['name']} was started cold: {answer}")


def instances(cluster: Cluster) -> None:
    """Requests in flight add instances, and `service scale` removes them without loss."""
    wide = cluster.service("wide", instances={"min": 1, "max": 3}, objective={"requests": 4}).begin()
    with Load(wide.endpoint, "/slow/500", "POST", rate=40) as load:
        wide.await_ready(3)
        wide.command("scale", 1, "--wait")
        wide.await_ready(1)
    load.expect_no_loss()


def latency(cluster: Cluster) -> None:
    """A service that misses its latency objective at its CPU limit gets another instance."""
    quick = cluster.service("quick", instances={"min": 1, "max": 2}, resources=SMALL, objective=LATENCY).begin()
    with Load(quick.endpoint, PATH, "POST", RATE):
        quick.await_ready(2)


def workspace(cluster: Cluster) -> None:
    """A user's workspace sleeps when it is idle, and a visit wakes it with its memory."""
    program = {"image": {"rootfsArchive": image(cluster)}, "command": ["/web", "serve"], "port": 8080}
    template = program | {"workspace": "lab", "resources": {"cpus": 0.5, "memory": "64MiB"}, "sleep": {"after": "3s"}}
    cluster.admin("access", "paths", "add", image(cluster))
    with offered(cluster, template) as lab, shared_server(cluster) as server:
        owner = server.with_token(create_token(cluster)["secret"])
        lab.open()
        visitor = Visitor(lab.link(owner))
        token = visitor.visit().json()["token"]
        expect("starts" in lab.command("logs", "--since", "1h"), "its output is missing")
        lab.await_state("asleep")
        expect("asleep" in lab.command("show"), "its state is missing")
        eventually("the end of its processes", lambda: not processes_of({"id": lab.show()["jobId"]}))
        expect(visitor.visit().json()["token"] == token, "it has lost its memory")


CHECKS = (reachable, sleep, clones, instances, latency, workspace)
