"""QueueAutoscaling: one node, which reads the queue itself and starts local machines."""

import time

from cluster import Cluster
from expectations import eventually, expect, expect_equal
from functions.folders import COPY
from services.autoscaling import add_machine_class, machines
from triggers.brokers import RabbitMQ
from triggers.queues import Consumer, removing, start


def backlog(cluster: Cluster) -> None:
    """The calls alone need no machine; messages that pile up behind them start one."""
    cpus = cluster.ask("node", "list")["nodes"][0]["capacityVcpus"]
    add_machine_class(cluster, "--cpus", cpus, "--boot", "30m")
    broker = start(cluster, RabbitMQ, "backlog")
    # The first call holds the permanent node, so no call ends and no further one is made.
    script = f'until test "$GODWIT_CALL" != 1 -o -e /shared/go; do sleep 0.2; done; {COPY}'
    keys = {"resources": {"cpus": cpus}, "timeLimit": "4m", "atOnce": 2}
    with broker.running():
        function = Consumer(cluster, "many", broker, broker.create("many"), script, **keys)
        del function.document["constraints"]
        with removing(function):
            broker.send("many", [(f"first-{number}", b"data") for number in range(4)])
            function.apply()
            function.await_count("waiting", 3)
            time.sleep(10)
            expect(not machines(cluster), "a machine was started for four calls")
            broker.send("many", [(f"later-{number}", b"data") for number in range(60)])
            eventually("a machine", lambda: machines(cluster), 60)
            function.await_count("completed", 1, 120)
            (function.shared / "go").touch()
            function.await_count("completed", 64, 180)
            expect_equal("the number of results", len(function.copies()), 64)


CHECKS = (backlog,)
