"""north2 has 24 GiB, which accounts may share. north3 has 80 GiB, and MIG slices of 10 and 20 GiB."""

import functools
import json

from cluster import USER, Cluster, python_root
from expectations import eventually, expect
from gpu.gpu_job import GPUJob, share
from gpu.sharing import end, expect_on, expect_waiting
from gpu.stand_in import Driver
from services.autoscaling import add_machine_class, route_to_machines

# It is enabled after `arrays`, whose isolated tasks would have blocks only with `reuse`.
NETWORK = False
USR = [{"source": "/usr", "target": "/usr", "readOnly": True}]
SHOW_DEVICES = ["/bin/sh", "-c", "echo /dev/nvidia[0-9]*"]
SERVER = """
import glob, http.server
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
        self.wfile.write(" ".join(glob.glob("/dev/nvidia[0-9]*")).encode())
http.server.socketserver.TCPServer(("", 8080), Handler).serve_forever()
"""


@functools.cache
def shell_image(cluster: Cluster) -> dict[str, str]:
    cluster.allow_paths()
    return {"rootfs": str(python_root(cluster))}


def slices_and_accounts(cluster: Cluster) -> None:
    """A MIG slice is a device, and two accounts share one where the administrator allows it."""
    cluster.admin("account", "set", "guests", "--add-member", "ada")
    # For `autoscaled`: the cluster network lets a node forward other packets only if it did so before.
    route_to_machines(cluster)
    cluster.admin("network", "enable")
    sliced = GPUJob(cluster, "sliced", {"memory": "15GiB"}, constraints={"node": "north3"})
    expect_on(sliced, 2)
    own = GPUJob(cluster, "own", share(8), constraints={"node": "north2"})
    own.await_state("running")
    guest = GPUJob(cluster, "guest", share(8), user="ada", account="guests")
    expect(guest.await_state("running")["node"] == "north2", "the second share took a device of its own")
    end(sliced, own, guest)


def arrays(cluster: Cluster) -> None:
    """Each task of an array has the device, also in blocks and reused containers; usage counts the fraction."""
    cluster.admin("account", "set", "tasks", "--add-member", USER)
    keys = {"image": shell_image(cluster), "mounts": USR, "account": "tasks"}
    command = ["/bin/sh", "-c", 'test "$(echo /dev/nvidia[0-9]*)" = /dev/nvidia0']
    for name, reuses in (("fresh", False), ("reused", True)):
        array = {"indices": "1-24", "reuse": reuses}
        GPUJob(cluster, name, share(40), array=array, command=command, **keys).await_state("completed")
    total = cluster.ask("usage", "--account", "tasks")["total"]
    expect(abs(total["gpuHours"] / total["cpuHours"] - 0.5 / 0.1) < 0.01, str(total))


def run_command(cluster: Cluster) -> None:
    """`godwit run` takes a share and a deadline."""
    options = ["--gpu-memory", "30g", "--run-time", "20s", "--deadline", "5m", "--cpus", "0.1", "-v", "/usr:/usr:ro"]
    said = cluster.godwit("run", *options, shell_image(cluster)["rootfs"], *SHOW_DEVICES)
    expect(said.split() == ["/dev/nvidia0"], said)


def kubernetes(cluster: Cluster) -> None:
    """`nvidia.com/gpumem` gives a share, which fits beside another one on the only device that is large enough."""
    neighbour = GPUJob(cluster, "neighbour", share(40))
    expect_on(neighbour, 0)
    limits = {"cpu": "100m", "nvidia.com/gpu": 1, "nvidia.com/gpumem": 30 << 10}
    container = {"name": "c", "image": "web", "command": ["/web", "serve"], "resources": {"limits": limits}}
    container["env"] = [{"name": "PORT", "value": "0"}]
    document = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "pod"}}
    document["spec"] = {"template": {"spec": {"containers": [container]}}}
    cluster.allow_paths()
    cluster.jobs.append("pod")
    cluster.godwit("job", "submit", "-", "--image", cluster.root, text=json.dumps(document))
    (use,) = eventually("its share", lambda: cluster.ask("job", "show", "pod")["job"].get("gpuUse"))
    expect(use["node"] == "north3" and int(use["memoryBytes"]) == 30 << 30, str(use))


def schedule(cluster: Cluster) -> None:
    """Two runs of a schedule fill a device, and the third waits for one of them."""
    runs = GPUJob(cluster, "runs", share(40), schedule={"when": "R/2060-01-01T00:00/P1D", "overlap": "allow"})
    for _ in range(3):
        runs.command("trigger")
    runs.select("runs[2]")
    expect_on(runs, 0)
    runs.select("runs[3]")
    expect_waiting(runs, "GPU memory")
    cluster.godwit("job", "cancel", "runs[1]", "--grace", "1ms")
    expect_on(runs, 0)


def gang(cluster: Cluster) -> None:
    """A gang waits until a share has left the device that a member needs whole."""
    small = GPUJob(cluster, "small", share(30))
    small.await_state("running")
    pair = GPUJob(cluster, "pair", {"memory": "21GiB"}, nodes=2)
    expect_waiting(pair, "1 of its 2 members")
    end(small)
    expect(pair.await_state("running")["memberNodes"] == ["north2", "north3"], "its members share a node")
    end(pair)


def deadlines(cluster: Cluster) -> None:
    """A deadline is admitted only if the device is free early enough for the run time."""
    holder = GPUJob(cluster, "holder", share(60), timeLimit="10m")
    holder.await_state("running")
    early = {"name": "early", "image": cluster.image(), "command": ["/web", "serve"]}
    early |= {"resources": {"cpus": 0.1, "gpus": share(40)}, "objective": {"runTime": "5m", "deadline": "12m"}}
    refused = cluster.attempt("job", "submit", "-", text=json.dumps(early))
    expect(refused.returncode != 0 and "deadline of at least" in " ".join(refused.stderr.split()), refused.stderr)
    due = GPUJob(cluster, "due", share(40), objective={"runTime": "5m", "deadline": "20m"})
    expect_waiting(due, "GPU memory")
    end(holder)
    summary = due.await_state("running")
    expect(summary["condition"] == "ontime" and 800 < summary["slackSeconds"] < 900, str(summary))
    end(due)


def warm_function(cluster: Cluster) -> None:
    """A call on the node without a GPU is answered by a service that has a share."""
    keys = {"image": shell_image(cluster), "mounts": USR, "command": ["/usr/bin/python3", "-c", SERVER]}
    service = cluster.service("model", resources={"cpus": 0.5, "gpus": share(30)}, health={"tcp": True}, **keys)
    del service.document["route"]
    service.apply()
    function = {"function": "infer", "service": "model", "constraints": {"node": "north1"}}
    cluster.godwit("function", "apply", "-", text=json.dumps(function))
    expect("/dev/nvidia0" in (said := cluster.godwit("function", "call", "infer", __file__)), said)
    cluster.godwit("function", "remove", "infer")


def restarts(cluster: Cluster) -> None:
    """A new leader and a restarted agent know who holds how much."""
    first, second = GPUJob(cluster, "first", share(40)), GPUJob(cluster, "second", share(40))
    expect_on(first, 0)
    expect_on(second, 0)
    process = first.process()
    for node in (cluster.leader(), cluster.nodes["north3"]):
        node.kill()
        eventually("another leader", lambda node=node: cluster.leader() is not node)
        node.start()
        eventually(f"the return of {node.name}", lambda node=node: cluster.godwit("status", "--agent", node.address))
    third = GPUJob(cluster, "third", share(40))
    expect_waiting(third, "GPU memory")
    end(second)
    expect_on(third, 0)
    expect(first.process() == process, "the first job was started again")
    end(first, third)


def beside_a_service(cluster: Cluster) -> None:
    """The device of a service never becomes free, so it is not held for a job that needs all of it."""
    cluster.service("lasting", resources={"cpus": 0.1, "gpus": share(30)}).apply()
    whole = GPUJob(cluster, "whole", {"memory": "70GiB"}, timeLimit="1h")
    expect_waiting(whole, "Waits for GPUs")
    later = GPUJob(cluster, "later", share(30))
    expect_on(later, 0)
    end(whole, later)


def service_on_failed_device(cluster: Cluster) -> None:
    """An instance is started again on another device."""
    service = cluster.service("web", resources={"cpus": 0.1, "gpus": share(22)}).begin()
    before = service.await_ready(1)[0]["node"]
    Driver(cluster.folder, before).xid(0, 79)
    eventually("an instance on the other node", lambda: service.await_ready(1)[0]["node"] != before)
    eventually("an answer", service.endpoint.get)


def autoscaled(cluster: Cluster) -> None:
    """Two waiting shares start one machine, not two, and it stops after them."""
    driver, program = Driver(cluster.folder, "machine"), cluster.folder / "machine-agent"
    driver.set_devices("200")
    variables = f"LD_LIBRARY_PATH={driver.folder.parent} GODWIT_GPU_STAND_IN={driver.folder}"
    program.write_text(f'#!/bin/sh\nexec env {variables} {cluster.programs.resolve()}/godwitd "$@"\n')
    program.chmod(0o755)
    route_to_machines(cluster)
    options = ["--cpus", 1, "--gpus", 1, "--gpu-memory", "200GiB", "--boot", "20s", "--idle", "3s"]
    add_machine_class(cluster, *options, program=str(program), settings=[f"gpus.cdiFolders={driver.folder}/cdi"])
    cluster.admin("scale", "set", "extra", "--maximum", 2)
    jobs = [GPUJob(cluster, f"large-{number}", share(90)) for number in range(2)]
    try:
        for job in jobs:
            expect_on(job, 0)
        expect("extra-2" not in (history := cluster.admin("scale", "explain")) and "extra-1" in history, history)
    finally:
        end(*jobs)
        eventually("the end of the machine", lambda: not cluster.ask("scale", "status").get("machines"), 120)


CHECKS = (
    arrays,
    slices_and_accounts,
    run_command,
    kubernetes,
    schedule,
    gang,
    deadlines,
    warm_function,
    restarts,
    beside_a_service,
    service_on_failed_device,
    autoscaled,
)
