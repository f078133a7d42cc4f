"""WorkspaceBenchmark: from the request for a sleeping JupyterLab's page to the end of the response."""

import contextlib
import statistics
import time

from cluster import Cluster
from expectations import expect, note
from web.server import create_token, shared_server
from web.workspace import Visitor, await_copy, drained, offered, shipped, start_kernel

ROUNDS = 5


def seconds_to_load(visitor: Visitor) -> float:
    began = time.monotonic()
    visitor.visit("/lab")
    return time.monotonic() - began


def report(what: str, times: list[float]) -> None:
    note(f"{what}: median {statistics.median(times):.3f} s, from {min(times):.3f} to {max(times):.3f} s")


def waking(cluster: Cluster) -> None:
    """JupyterLab with one Python kernel; the other node has its copy of the checkpoint."""
    with offered(cluster, shipped(cluster, "jupyter")) as lab, shared_server(cluster) as server:
        api = server.with_token(create_token(cluster)["secret"])
        api.ask("PUT", "workspaces/jupyter", {})
        ada = Visitor(lab.link(api))
        note(f"the first start, without a kernel: {seconds_to_load(ada):.3f} s")
        kernel = start_kernel(ada)
        report("awake", [seconds_to_load(ada) for _ in range(ROUNDS)])
        for what, moves in (("asleep", False), ("asleep, on another node", True)):
            times = []
            for _ in range(ROUNDS):
                shown = lab.show()
                lab.command("stop")
                await_copy(cluster, shown["jobId"])
                with drained(cluster, shown["node"]) if moves else contextlib.nullcontext():
                    times.append(seconds_to_load(ada))
                expect(ada.request(kernel).status == 200, "the kernel is gone")
            report(what, times)
        note(cluster.godwit("checkpoint", "list", lab.show()["jobId"], user="ada"))


CHECKS = [waking]
