"""GPULimitsAndHealth: north1 leads; north3 has stand-in cards of 80 and 40 GiB, and MIG slices of 10 and 20 GiB."""

import http.client
import importlib
import os
import signal
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, USER, Cluster, is_running
from expectations import eventually, expect
from gpu.gpu_job import GPUJob, share
from gpu.stand_in import Driver

NODE = "north3"
CARDS = "80,40,10+20"
# Records its commands, and whether the client still ran.
MPS_CONTROL = """#!/bin/sh
cd "$CUDA_MPS_PIPE_DIRECTORY" && test -e control || exit 1
while read -r verb server client; do
    if test "$verb" = get_server_list; then echo 77; fi
    if test -e "/proc/$client/exe"; then echo "$verb $server $client" >>control; fi
done
"""


def driver(cluster: Cluster) -> Driver:
    return Driver(cluster.folder, NODE)


def await_devices(cluster: Cluster, field: str, values: list[Any]) -> None:
    def matches() -> bool:
        found = [device.get(field) for device in cluster.ask("node", "show", NODE)["node"]["gpus"]]
        expect(found == values, str(found))
        return True

    eventually(f"{field} {values}", matches)


def await_text(cluster: Cluster, command: str, *pieces: str, user: str = USER) -> None:
    def has_all() -> bool:
        text = " ".join(cluster.attempt(*command.split(), user=user).stdout.split())
        expect(all(piece in text for piece in pieces), text)
        return True

    eventually(f"{pieces} in `{command}`", has_all)


def metrics(cluster: Cluster) -> str:
    connection = http.client.HTTPConnection(cluster.nodes[NODE].address, 7421, timeout=30)
    connection.request("GET", "/metrics")
    return connection.getresponse().read().decode()


def restart(cluster: Cluster, node: str, *settings: str) -> None:
    cluster.nodes[node].kill()
    cluster.nodes[node].start(*settings, within=["env", f"PATH={cluster.folder}/bin:{os.environ['PATH']}"])
    await_text(cluster, f"node show {node}", "alive", "capabilities")


def begin(cluster: Cluster) -> Driver:
    """Waits until all devices are free and healthy."""
    await_devices(cluster, "allocatedBytes", [None] * 4)
    await_devices(cluster, "fault", [None] * 4)
    return driver(cluster)


def configured(cluster: Cluster) -> None:
    """The agents get stand-ins for sendmail and the control program of MPS."""
    (cluster.folder / "bin").mkdir()
    programs = {"nvidia-cuda-mps-control": MPS_CONTROL, "mail": f"#!/bin/sh\ncat >>{cluster.folder}/mails\n"}
    for name, text in programs.items():
        (cluster.folder / "bin" / name).write_text(text)
        (cluster.folder / "bin" / name).chmod(0o755)
    (cluster.folder / "mails").touch()
    mail = ["notify.mailDomains=example.org", f"programs.sendmail={cluster.folder}/bin/mail"]
    restart(cluster, "north1", *mail)
    gpus = [f"gpus.mpsFolder={cluster.folder}/mps", "gpus.idleTime=4s", "gpus.recoveryTime=1h"]
    port = ["metrics.enabled=true", f"metrics.address={cluster.nodes[NODE].address}", "metrics.port=7421"]
    restart(cluster, NODE, *mail, *gpus, *port)


def slices(cluster: Cluster) -> None:
    """MIG slices are devices of their own, also one that is made later."""
    stand_in = begin(cluster)
    await_devices(cluster, "index", [None, 1, 300, 301])
    await_devices(cluster, "enforcement", ["watch", "watch", "hardware", "hardware"])
    stand_in.set_devices(CARDS + "+30")
    await_devices(cluster, "index", [None, 1, 300, 301, 302])
    job = GPUJob(cluster, "slice", {"count": 1, "memory": "25GiB"})
    expect(job.devices() == [4], f"it has the devices {job.devices()}")
    job.use(2048, 50)
    await_text(cluster, "job show slice", "GPU 302", "2 GiB of 30 GiB")
    job.command("cancel")
    job.await_state("cancelled")
    stand_in.set_devices(CARDS)


def watched(cluster: Cluster) -> None:
    """Each job's use is shown. One that exceeds its share is killed, also by the next agent and without a leader."""
    begin(cluster)
    modest, greedy = GPUJob(cluster, "modest", share(48)), GPUJob(cluster, "greedy", share(24))
    expect(modest.devices() == greedy.devices() == [0], "the jobs do not share the large card")
    modest.use(48 << 10, 30)
    greedy.use(1 << 10, 60)
    await_text(cluster, "top", "30 % 48 GiB of 48 GiB", "60 % 1 GiB of 24 GiB")
    await_text(cluster, "job show greedy", "60 % utilization", "limit: watch")
    await_text(cluster, f"node show {NODE}", "49 GiB of 80 GiB 72 GiB watch")
    series = f'godwit_job_gpu_utilization_ratio{{job="greedy",user="{USER}"}} 0.6'
    expect(series not in metrics(cluster), "the open port shows a job under privacy")
    cluster.admin("access", "relax", "privacy")
    eventually("the metric", lambda: series in metrics(cluster))
    restart(cluster, NODE)
    process = greedy.process()
    cluster.nodes["north1"].kill()
    driver(cluster).use(0, process, 25 << 10)
    eventually("the kill", lambda: not is_running(process))
    cluster.nodes["north1"].start()
    message = greedy.await_state("failed")["message"]
    expect("used 25 GiB of GPU memory, more than its share of 24 GiB" in message, message)
    expect(modest.await_state("running")["incarnation"] == 1, "its neighbour was disturbed")
    eventually("the end of its metrics", lambda: 'job="greedy"' not in metrics(cluster))
    cluster.admin("access", "enforce", "privacy")


def driver_limits(cluster: Cluster) -> None:
    """A driver that has limits gets the share for the container's cgroup."""
    stand_in = begin(cluster)
    stand_in.switch("limits", True)
    await_devices(cluster, "enforcement", ["driver", "driver", "hardware", "hardware"])
    GPUJob(cluster, "whole", {"count": 1, "memory": "40GiB"}).await_state("running")
    job = GPUJob(cluster, "limited", share(48))
    await_text(cluster, "job show limited", "limit: driver")
    device, cgroup, amount = (stand_in.folder / "limits").read_text().split()
    expect((device, int(amount)) == (stand_in.uuids[0], 48 << 30), f"the limit is {amount} on {device}")
    expect(str(job.process()) in Path(cgroup, "cgroup.procs").read_text().split(), f"the job is not in {cgroup}")
    stand_in.switch("limits", False)


def mps(cluster: Cluster) -> None:
    """An administrator's job becomes a client of a daemon that answers, and its GPU work ends before it is killed."""
    daemon = cluster.folder / "mps" / begin(cluster).uuids[0]
    for name in ("pipe/control", "shm/mark"):
        (daemon / name).parent.mkdir(parents=True)
        (daemon / name).touch()
    await_devices(cluster, "enforcement", ["mps", "watch", "hardware", "hardware"])
    for name in ("exceeding", "deaf"):
        job = GPUJob(cluster, name, share(48), ADMINISTRATOR, env={"PORT": "0", "MODE": "deaf"})
        process, variables = job.process(), job.environment()
        expect(variables["CUDA_MPS_PINNED_DEVICE_MEM_LIMIT"] == "0=49152M", str(variables))
        for path in (variables["CUDA_MPS_PIPE_DIRECTORY"] + "/control", "/dev/shm/mark"):
            expect(Path(f"/proc/{process}/root{path}").exists(), f"the container lacks {path}")
        job.use(1024, 10, is_mps=True)
        await_text(cluster, f"job show {name}", "limit: mps", user=ADMINISTRATOR)
        if name == "deaf":
            job.command("cancel", "--grace", "4s")
        else:
            job.use(49 << 10, is_mps=True)
        job.await_state("cancelled" if name == "deaf" else "failed")
        expect(f"terminate_client 77 {process}\n" in (daemon / "pipe/control").read_text(), f"{name} was only killed")
    isolated = GPUJob(cluster, "isolated", share(48))
    expect("CUDA_MPS_PIPE_DIRECTORY" not in isolated.environment(), "an isolated job is a client")
    isolated.use(49 << 10)
    isolated.await_state("failed")
    (daemon / "pipe/control").unlink()
    await_devices(cluster, "enforcement", ["watch", "watch", "hardware", "hardware"])


def idle(cluster: Cluster) -> None:
    """The owner of a job that does not use its GPU gets one mail, and still the one about its end."""
    begin(cluster)
    busy = GPUJob(cluster, "busy", share(48))
    busy.use(1024, 90)
    lazy = GPUJob(cluster, "lazy", share(24), notify={"mail": "ada@example.org"})
    lazy.use(1024, 0)
    await_text(cluster, "job show lazy", "idle for", "has not used it", "The mail with the warning was sent")
    await_text(cluster, "top", "idle 1 GiB of 24 GiB", "90 % 1 GiB of 48 GiB")
    lazy.use(1024, 5)
    await_text(cluster, "job show lazy", "5 % utilization")
    lazy.command("cancel")
    mails = cluster.folder / "mails"
    eventually("the mail about its end", lambda: "was cancelled" in mails.read_text())
    expect(mails.read_text().count(f"It holds GPU 0 of node {NODE}") == 1, mails.read_text())


def reused(cluster: Cluster) -> None:
    """A task that exceeds its share in a reused container fails alone."""
    stand_in = begin(cluster)
    # With the cluster network, isolated tasks do not reuse containers.
    array = GPUJob(cluster, "tasks", share(48), ADMINISTRATOR, array={"indices": "0-1", "reuse": True})
    for index in range(2):
        await_text(cluster, f"job show tasks[{index}]", "limit: watch", user=ADMINISTRATOR)
        array.id = cluster.ask("job", "show", f"tasks[{index}]", user=ADMINISTRATOR)["job"]["id"]
        stand_in.use(0, array.process(), (49 + index) << 10)
        expect(f"used {49 + index} GiB" in array.await_state("failed")["message"], "it failed for another reason")


def gang(cluster: Cluster) -> None:
    """A job on several nodes shows the devices of all its members."""
    begin(cluster)
    GPUJob(cluster, "gang", 1, nodes=2)
    await_text(cluster, "top", "of 30 GiB")
    await_text(cluster, "job show gang", "GPU 300", "GPU 301")


def harmless(cluster: Cluster) -> None:
    """An error of a program takes no device out, and a driver that hangs stops no job."""
    stand_in = begin(cluster)
    job = GPUJob(cluster, "steady", share(48))
    process = job.process()
    stand_in.xid(0, 31)
    eventually("the log entry", lambda: "xid=31" in (cluster.nodes[NODE].folder / "agent.log").read_text())
    stand_in.switch("hang", True)
    try:
        await_text(cluster, "status", f"GPU 0 of node {NODE} takes no jobs", "has not answered")
    finally:
        stand_in.switch("hang", False)
    await_devices(cluster, "fault", [None] * 4)
    expect(is_running(process), "the job was stopped")
    os.kill(process, signal.SIGABRT)
    job.await_state("failed")


def critical(cluster: Cluster) -> None:
    """A job leaves a failed device, which stays out across a restart and returns after its reset."""
    stand_in = begin(cluster)
    job = GPUJob(cluster, "moved", {"count": 1, "memory": "40GiB"})
    expect(job.devices() == [1], f"it has {job.devices()}")
    stand_in.xid(1, 48)
    expect(not job.await_state("running", 2).get("retries") and job.devices() == [0], "it was not rescheduled")
    await_text(cluster, "job explain moved", "XID 48")
    waiting = GPUJob(cluster, "waiting", share(24))
    restart(cluster, NODE)
    await_text(cluster, "status", f"GPU 1 of node {NODE} takes no jobs (XID 48", "nvidia-smi --gpu-reset -i 1")
    stand_in.set_recovery(1, 1)
    await_text(cluster, f"node show {NODE}", "XID 48", "When its jobs have ended")
    expect(waiting.summary()["state"] == "queued", "a job got the failed device")
    stand_in.set_recovery(1, 0)
    expect(waiting.devices() == [1], "the device did not return")


def lost(cluster: Cluster) -> None:
    """A job that crashes with its card is rescheduled without a retry."""
    stand_in = begin(cluster)
    job = GPUJob(cluster, "crashed", 1)
    job.await_state("running")
    process = job.process()
    expect(job.devices() == [2], f"it has {job.devices()}")
    stand_in.switch(f"{stand_in.card(2)}/lost", True)
    os.kill(process, signal.SIGABRT)
    expect(job.await_state("running", 2)["incarnation"] == 2 and job.devices() == [1], "it was not rescheduled")
    await_text(cluster, "job explain crashed", f"GPU 300 of node {NODE} has failed")
    await_text(cluster, "status", "GPU 300", "GPU 301", "reboot")
    stand_in.switch(f"{stand_in.card(2)}/lost", False)


def page(cluster: Cluster) -> None:
    """An error in one slice takes out only that. The web page shows it, and a job's use."""
    tabs = importlib.import_module("web.tabs")
    begin(cluster).xid(3, 95)
    await_devices(cluster, "fault", [None, None, None, "XID 95, uncontained memory error"])
    GPUJob(cluster, "shown", share(48)).use(12 << 10, 35)
    with tabs.private_server(cluster, USER) as links, tabs.chromium() as browser:
        link = next(links)
        window = tabs.Window(browser, link.split("#")[0])
        window.open(link)
        for view, text in (("jobs/shown", "of 48 GiB, 35 % utilization"), (f"nodes/{NODE}", "Takes no jobs (XID 95")):
            tab = window.open(view)
            tab.get_by_text(text).first.wait_for()
            if folder := os.environ.get("GODWIT_SCREENSHOTS"):
                tab.screenshot(path=f"{folder}/gpu-{view.split('/')[0]}.png")
        expect(not window.faults, str(window.faults))


CHECKS = [configured, slices, watched, driver_limits, mps, idle, reused, gang, harmless, critical, lost, page]
