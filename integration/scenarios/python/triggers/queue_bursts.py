"""QueueBurst: the latency of a message, and GODWIT_MESSAGES messages, 10,000 by default, on the nodes of MessageQueues."""

import os
import statistics
import time
from collections.abc import Callable

from cluster import Cluster
from expectations import eventually, expect_in_time, note
from functions.folders import Function
from triggers import queues
from triggers.brokers import RabbitMQ
from triggers.copier import WORKER

SAMPLES = 40
# The two medians are of the same containers, and differ by chance too.
NOISE = 1.05


def seconds_to_result(function: Function, name: str, send: Callable[[str], object]) -> float:
    # Both triggers are idle again by then.
    time.sleep(0.5)
    result = function.results / name / "copy"
    began = time.monotonic()
    send(name)
    while not result.exists():
        expect_in_time(f"the result of {name}", time.monotonic() - began, 60)
        time.sleep(0.001)
    return time.monotonic() - began


def latency(cluster: Cluster) -> None:
    """From a message to its result takes no longer than from a file that inotify reports."""
    broker = queues.start(cluster, RabbitMQ, "latency")
    with (
        broker.running(),
        queues.removing(queues.Consumer(cluster, "message", broker, broker.create("latency"))) as by_message,
        queues.removing(Function(cluster, "file", constraints={"node": WORKER})) as by_file,
    ):
        sends = {by_message: lambda name: broker.send("latency", [(name, b"data")]), by_file: by_file.drop}
        times: dict[Function, list[float]] = {function: [] for function in sends}
        for function, send in sends.items():
            function.apply()
            send("first")
            eventually("the first result", (function.results / "first").exists)
        # In turns, so that a change of the machine's load affects both.
        for number in range(SAMPLES):
            for function, send in sends.items():
                times[function].append(seconds_to_result(function, f"sample-{number}", send))
    medians = {function: statistics.median(samples) for function, samples in times.items()}
    for function, median in medians.items():
        note(f"from a {function.name}: median {median * 1000:.0f} ms, longest {max(times[function]) * 1000:.0f} ms")
    expect_in_time("the median from a message", medians[by_message], NOISE * medians[by_file])


def kills(cluster: Cluster) -> None:
    """The leader and the broker are killed twice each, and each message has one call and one result."""
    queues.kills(cluster, int(os.environ.get("GODWIT_MESSAGES", "10000")), rounds=2)


CHECKS = (latency, kills)
