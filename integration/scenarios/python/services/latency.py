"""ServiceLatency: one node with an ingress. These checks need the machine's CPUs for themselves."""

import os
import time

from client import Answer, Load
from cluster import Cluster, reachable
from expectations import eventually, expect, expect_in_time, note

LATENCY_SECONDS = 0.1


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
        stepped = time.monotonic()
        time.sleep(seconds)
    recovery = seconds_until_kept(load.answers, stepped)
    after = fast.show()["guaranteeVcpus"]
    note(f"within the objective {recovery:.2f} s after the step; guarantee {before:.2f}, then {after:.2f}; {load}")
    return load, recovery


def step(cluster: Cluster) -> None:
    """After a fourfold step in load a service is soon within its objective, and an admitted deadline is still met."""
    cluster.submit("due", "burn", 1, 3, objective={"cpuTime": "4s", "deadline": "20s"})
    load, recovery = step_load(cluster, "fast", 8)
    load.expect_no_loss()
    expect_in_time("the return to the objective", recovery, 5)
    cluster.godwit("job", "wait", "due", "--timeout", "60s")
    job = cluster.ask("job", "show", "due")["job"]
    expect_in_time("the job with a deadline", job["endedUnixSeconds"] - job["submittedUnixSeconds"], 20)


def slow_backend(cluster: Cluster) -> None:
    """A service that waits for something other than CPU gets no more instances, and says why."""
    stuck = cluster.service("stuck", instances={"min": 1, "max": 3}, objective={"latency": "50ms"}).begin()
    with Load(stuck.endpoint, "/slow/200", rate=20):
        eventually("an explanation", lambda: stuck.show().get("scalingLimit") == "notCPUBound")
        expect(len(stuck.instances()) == 1, "it got more instances")


CHECKS = (reachable, step, slow_backend)
