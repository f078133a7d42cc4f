"""FunctionBenchmark: the time from a file's arrival in a folder until its result is stored, with three agents."""

import statistics
import time
from collections.abc import Callable

from cluster import Cluster
from expectations import note
from services.calls import Function, model_server
from services.scaling import SLEEPY, await_sleep


def measure(function: Function, rounds: int, prepare: Callable[[], object] = lambda: time.sleep(0.3)) -> None:
    seconds = []
    for number in range(rounds + 1):
        prepare()
        function.drop(str(number), 100_000)
        began = time.monotonic()
        function.result(str(number), pause=0.001)
        seconds.append(time.monotonic() - began)
    times = [1000 * value for value in seconds[1:]]
    note(f"median {statistics.median(times):.0f} ms ({min(times):.0f} to {max(times):.0f}, {rounds} calls)")


def container(cluster: Cluster) -> None:
    """A container for each call."""
    measure(Function(cluster, "cold"), 30)


def awake(cluster: Cluster) -> None:
    """A warm function whose service runs on another node."""
    model_server(cluster, "awake-server")
    measure(Function(cluster, "awake", service="awake-server"), 50)


def asleep(cluster: Cluster) -> None:
    """The same while the service sleeps."""
    server = model_server(cluster, "asleep-server", **SLEEPY)
    measure(Function(cluster, "asleep", service="asleep-server"), 7, lambda: (await_sleep(server), time.sleep(1)))


CHECKS = (container, awake, asleep)
