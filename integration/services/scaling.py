"""ServiceScaling: one node with an ingress."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from client import Answer, Load
from cluster import Cluster, Service, processes_of, reachable
from expectations import eventually, expect, expect_in_time, note

SLEEPY = {"instances": {"min": 0, "max": 1}, "sleep": {"after": "1s"}}
LATENCY_SECONDS = 0.1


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


def seconds_until_kept(answers: list[Answer], step: float) -> float:
    """The end of the last second after `step` in which more than 5 % of the requests were too slow."""

    def is_broken(begin: float) -> bool:
        window = [answer for answer in answers if begin <= answer.sent < begin + 1]
        return sum(answer.seconds > LATENCY_SECONDS for answer in window) > 0.05 * len(window)

    slow = [answer.sent for answer in answers if answer.sent >= step and answer.seconds > LATENCY_SECONDS]
    return max((sent - step for sent in slow if is_broken(sent - 0.5)), default=0)


def step_load(cluster: Cluster, name: str, seconds: float) -> tuple[Load, float]:
    """Raises the load from an eighth to half of the CPUs, beside greedy jobs; returns the time to recover."""
    cpus = len(os.sched_getaffinity(0))
    objective = {"latency": f"{LATENCY_SECONDS}s", "percentile": 95}
    fast = cluster.service(name, resources={"cpus": cpus, "memory": "64MiB"}, objective=objective).begin()
    with Load(fast.endpoint, "/burn/10", rate=12.5 * cpus) as load:
        # The guarantee first follows the low load. A miss now would raise it to its maximum before the step.
        time.sleep(2)
        for number in range(3):
            cluster.submit(f"{name}-greedy-{number}", "burn", cpus, resources={"cpus": cpus})
        time.sleep(2)
        before = fast.show()["guaranteeVcpus"]
        load.rate *= 4
        step = time.monotonic()
        time.sleep(seconds)
    recovery = seconds_until_kept(load.answers, step)
    after = fast.show()["guaranteeVcpus"]
    note(f"within the objective {recovery:.2f} s after the step; guarantee {before:.2f}, then {after:.2f}; {load}")
    return load, recovery


def latency(cluster: Cluster) -> None:
    """After a fourfold step in load a service is soon within its objective, and an admitted deadline is still met."""
    cluster.submit("due", "burn", 1, 3, objective={"cpuTime": "4s", "deadline": "20s"})
    load, recovery = step_load(cluster, "fast", 8)
    load.expect_no_loss()
    expect_in_time("the return to the objective", recovery, 5)
    cluster.godwit("job", "wait", "due", "--timeout", "60s")
    job = cluster.ask("job", "show", "due")["job"]
    expect_in_time("the job with a deadline", job["endedUnixSeconds"] - job["submittedUnixSeconds"], 20)


def instances(cluster: Cluster) -> None:
    """Requests in flight add instances, `service scale` removes them without loss, and a slow backend gets none."""
    wide = cluster.service("wide", instances={"min": 1, "max": 3}, objective={"requests": 4}).begin()
    stuck = cluster.service("stuck", instances={"min": 1, "max": 3}, objective={"latency": "50ms"}).begin()
    with Load(wide.endpoint, "/slow/500", "POST", rate=40) as load, Load(stuck.endpoint, "/slow/200", rate=20):
        wide.await_ready(3)
        wide.command("scale", 1, "--wait")
        wide.await_ready(1)
        eventually("an explanation", lambda: stuck.show().get("scalingLimit") == "notCPUBound")
        expect(len(stuck.instances()) == 1, "a service that waits for something else got more instances")
    load.expect_no_loss()


CHECKS = (reachable, sleep, clones, latency, instances)
