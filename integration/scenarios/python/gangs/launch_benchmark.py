"""Measures the start of eight members, and an MPI program against plain mpirun. GODWIT_ROUNDS sets the repetitions."""

import os
import re
import subprocess
import time
from statistics import median

from cluster import Cluster
from expectations import expect, expect_in_time, note
from gangs.gang import Gang, mpi_program, root, shared

ROUNDS = int(os.environ.get("GODWIT_ROUNDS", "7"))
# Exchanges of 256 KiB, and the steps of work before each.
WORKLOAD = (2000, 1_000_000)


def spread(values: list[float]) -> str:
    return f"{median(values):.2f} s ({min(values):.2f} to {max(values):.2f})"


def eight_members(cluster: Cluster) -> None:
    """From the placement until the last of eight programs runs."""
    times = []
    for number in range(ROUNDS + 1):
        gang = Gang(cluster, f"eight{number}", "sh", "-c", f"date +%s.%N >>/shared/eight{number}; sleep 1", nodes=8)
        gang.command("wait")
        decisions = cluster.ask("job", "explain", gang.id, "--all")["decisions"]
        placed = min(decision["timeUnixSeconds"] for decision in decisions if decision["kind"] == "placed")
        starts = [float(word) for word in (shared(cluster) / gang.name).read_text().split()]
        expect(len(starts) == 8, f"{len(starts)} programs have run")
        times.append(max(starts) - placed)
    # The first round waits for the network to come up.
    note(f"eight members: {spread(times[1:])}")
    expect_in_time("the start of eight members", median(times[1:]), 1)


def plain_mpirun(cluster: Cluster, idle: Gang) -> float:
    """Runs without containers and without godwit-init, in the networks of an idle job's members."""
    processes = [idle.processes(member)[0] for member in (0, 1)]
    hosts = re.findall(r"(\S+)\tmember-", idle.command("exec", "--", "cat", "/etc/hosts", member=0))
    (agent := cluster.folder / "enter").write_text(f'#!/bin/sh\nshift; exec nsenter -t {processes[1]} -n -u sh -c "$*"\n')
    agent.chmod(0o755)
    command = ["nsenter", "-t", processes[0], "-n", "-u", "mpirun.openmpi", "--allow-run-as-root", "--bind-to", "none"]
    command += ["--mca", "plm_rsh_agent", agent, "--host", ",".join(hosts), root(cluster) / "ranks", *WORKLOAD]
    began = time.monotonic()
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=300, check=False)
    expect("2 ranks on member-0 member-1" in done.stdout, done.stdout + done.stderr)
    return time.monotonic() - began


def compare(cluster: Cluster, name: str, **keys: object) -> None:
    script = f"TIMEFORMAT='took %R'; time mpirun {mpi_program(cluster, 'ranks')} {WORKLOAD[0]} {WORKLOAD[1]}"
    idle = Gang(cluster, f"idle-{name}", "sleep", 3600, nodes=2, **keys)
    idle.await_state("running")
    own, plain = [], []
    for number in range(ROUNDS):
        gang = Gang(cluster, f"{name}{number}", "bash", "-c", script, nodes=2, launch="mpi", resources={"cpus": 1}, **keys)
        gang.command("wait")
        own.append(float(re.findall(r"took (\S+)", gang.result())[0]))
        plain.append(plain_mpirun(cluster, idle))
    note(f"as a job {spread(own)}, plain {spread(plain)}: {median(own) / median(plain):.3f} times")
    expect_in_time("mpirun as a job", median(own), 1.05 * median(plain))


def on_host_network(cluster: Cluster) -> None:
    """Two ranks on the nodes' own network, from the start of mpirun to its end."""
    compare(cluster, "host", hostNetwork=True)


def on_cluster_network(cluster: Cluster) -> None:
    """The same on the cluster network."""
    compare(cluster, "routed")


CHECKS = [on_host_network, eight_members, on_cluster_network]
