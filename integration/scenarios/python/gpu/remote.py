"""RemoteGPUs: jobs on north1 use the stand-in GPU of north3, which has 16 GiB, through the real PoCL-Remote."""

import contextlib
import copy
import functools
import json
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

from cluster import USER, Cluster, is_running
from expectations import eventually, expect, expect_equal, note
from gpu import pocl
from gpu.gpu_job import GPUJob, share
from gpu.sharing import end, expect_on, expect_waiting

REMOTE = share(6) | {"remote": "allowed"}
WITHOUT_GPU = {"node": "north1"}


@functools.cache
def prepare(cluster: Cluster) -> Path:
    """Gives the leader the profile, and returns the root folder of the image."""
    root = pocl.make_root(cluster.folder / "opencl")
    file = cluster.folder / "pocl.yaml"
    file.write_text(pocl.profile(cluster.image(root)["rootfsArchive"]))
    leader = cluster.leader()
    leader.kill()
    leader.start(f"gpus.remoteProfiles={file}")
    cluster.leader()
    return root


def process_of(job: GPUJob, program: str) -> int:
    def find() -> int | None:
        for folder in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (folder / "comm").read_text() == f"{program}\n" and job.id in (folder / "cgroup").read_text():
                    return int(folder.name)
        return None

    return eventually(f"{program} of {job.name}", find)


def in_network_of(process: int) -> list[str]:
    return ["nsenter", f"--net=/proc/{process}/ns/net"]


def connects(process: int, server: GPUJob) -> bool:
    address = server.summary()["address"].partition("/")[0]
    code = f"import socket; socket.create_connection(('{address}', {pocl.PORT + 1}), timeout=2)"
    done = subprocess.run([*in_network_of(process), sys.executable, "-c", code], capture_output=True, check=False)
    return done.returncode == 0


class Client(GPUJob):
    """Runs `opencl_job` on the node without a GPU; with 0 rounds it never ends."""

    def __init__(self, cluster: Cluster, name: str, seed: int = 1, rounds: int = 0, **keys: Any) -> None:
        self.seed, self.rounds = seed, rounds
        program = {"image": cluster.image(prepare(cluster)), "command": ["/opencl_job", str(seed), str(rounds)]}
        super().__init__(cluster, name, REMOTE, constraints=WITHOUT_GPU, **program, **keys)

    def await_work(self) -> GPUJob:
        """Waits until a kernel has run, and returns the server."""
        eventually(f"the first round of {self.name}", lambda: "working" in self.command("logs"), seconds=120)
        server = copy.copy(self)
        server.select(f"{self.name}@gpu")
        return server

    def expect_result(self) -> None:
        self.command("wait")
        said = self.command("logs")
        expect(said.endswith(pocl.expected_output(self.seed, self.rounds)), f"{self.name} printed: {said}")


def without_a_profile(cluster: Cluster) -> None:
    """A job that allows a remote GPU is refused while the cluster has no profile, and runs without that key."""
    document = {"name": "early", "image": cluster.image(), "command": ["/web"], "resources": {"gpus": REMOTE}}
    refused = cluster.attempt("job", "submit", "-", text=json.dumps(document))
    expect(refused.returncode != 0 and "gpus.remoteProfiles" in refused.stderr, refused.stdout + refused.stderr)
    expect_on(job := GPUJob(cluster, "local", share(6)), 0)
    end(job)


def optional(cluster: Cluster) -> None:
    """A job with an optional GPU takes it if it is free, and otherwise runs at once without."""
    first = GPUJob(cluster, "first", {"optional": True})
    expect_on(first, 0)
    second = GPUJob(cluster, "second", {"optional": True})
    expect_on(second)
    expect_equal("GODWIT_GPU", [job.environment()["GODWIT_GPU"] for job in (first, second)], ["local", "none"])
    end(first, second)


def local_first(cluster: Cluster) -> None:
    """A job that can run on the GPU's node gets the device itself."""
    prepare(cluster)
    job = GPUJob(cluster, "near", REMOTE)
    expect_on(job, 0)
    expect("near@gpu" not in (listed := cluster.godwit("job", "list")), listed)
    end(job)


def warning(cluster: Cluster) -> None:
    """The profile's warning is shown for a job and an array, and is in the history of a job that got a remote GPU."""
    prepare(cluster)
    document = {"name": "warned", "image": cluster.image(), "command": ["/web"], "resources": {"gpus": REMOTE}}
    for keys in ({}, {"array": 2}):
        said = cluster.attempt("job", "plan", "-", text=json.dumps(document | keys)).stderr
        expect("may get a remote GPU: PoCL 6" in said, said)
    client = Client(cluster, "told")
    client.await_work()
    expect("PoCL 6" in (history := " ".join(client.command("explain").split())), history)
    end(client)


def two_clients(cluster: Cluster) -> None:
    """Two clients share the GPU, each server admits only its own, and a third starts when one has ended."""
    clients = [Client(cluster, "left"), Client(cluster, "right")]
    servers = [client.await_work() for client in clients]
    inside = [process_of(client, "opencl_job") for client in clients]
    served = [process_of(server, "pocld") for server in servers]
    has_device = [Path(f"/proc/{process}/root/dev/nvidia0").exists() for process in inside + served]
    expect_equal("who has the device", has_device, [False, False, True, True])
    reached = [[connects(process, server) for server in servers] for process in inside]
    expect_equal("which servers each client reaches", reached, [[True, False], [False, True]])
    expect(not connects(cluster.nodes["north3"].process, servers[0]), "a program on the node reaches a server")

    third = Client(cluster, "third", seed=3, rounds=20)
    expect_waiting(third, "remote GPU")
    end(clients[0])
    third.expect_result()
    expect(not is_running(served[0]), "the server has outlived its client")
    end(clients[1])


def results_and_usage(cluster: Cluster) -> None:
    """Two clients at once get the right results, and their account pays for the shares."""
    cluster.admin("account", "set", "lab", "--add-member", USER)
    clients = [Client(cluster, f"paid-{seed}", seed, rounds=100, account="lab") for seed in (1, 2)]
    for client in clients:
        client.expect_result()
    eventually("the end of the servers", lambda: "@gpu" not in cluster.godwit("job", "list"))
    total = cluster.ask("usage", "--account", "lab")["total"]
    # A server has 6 of 16 GiB and 0.4 vCPUs, and its client 0.1 vCPUs for a little less time.
    expect(0.375 / 0.51 < total["gpuHours"] / total["cpuHours"] < 0.375 / 0.4, str(total))


def killed_server(cluster: Cluster) -> None:
    """PoCL's client would hang without its server. The job runs again with a new one, or fails and says why."""
    client = Client(cluster, "again", rounds=300, retries={"limit": 1})
    os.kill(process_of(client.await_work(), "pocld"), signal.SIGKILL)
    client.expect_result()
    expect_equal("the number of starts", client.summary()["incarnation"], 2)

    client = Client(cluster, "once", checkpoint={"recovery": "fail"})
    os.kill(process_of(client.await_work(), "pocld"), signal.SIGKILL)
    expect("'once@gpu' on node north3" in (message := client.await_state("failed")["message"]), message)


def restarted_agents(cluster: Cluster) -> None:
    """A pair computes on while the agents of both nodes are killed and return."""
    client = Client(cluster, "steady", rounds=400)
    client.await_work()
    for node in cluster.nodes.values():
        node.kill()
        node.start()
    cluster.leader()
    client.expect_result()
    expect_equal("the number of starts", client.summary()["incarnation"], 1)


CHECKS = [without_a_profile, optional]
if (pocl.PREFIX / "bin/pocld").exists():
    CHECKS += [local_first, warning, two_clients, results_and_usage, killed_server, restarted_agents]
else:
    note("not tried: PoCL-Remote (install micromamba, and run integration/scenarios/python/gpu/install-pocl)")
