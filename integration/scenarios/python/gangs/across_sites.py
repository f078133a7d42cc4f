"""GangSites: north1 and north3 at one site, south1 behind NAT at the other; each has four vCPUs."""

from cluster import Cluster
from expectations import eventually, expect
from gangs.gang import YIELDING, Gang, allow_checkpoints, mpi_program, shared
from gangs.one_job import COUNTING
from gangs.reuse import expect_logs, run_array
from gangs.scripts import expect_lines

NORTH = ["north1", "north3"]


def several_sites(cluster: Cluster) -> None:
    """Only a gang that allows it spans sites, and its ranks talk through the tunnel."""
    confined = Gang(cluster, "confined", "true", exclusive=True)
    keys = {"nodes": {"count": 3, "severalSites": True}, "exclusive": True, "launch": "mpi", "env": YIELDING}
    gang = Gang(cluster, "spanning", "mpirun", mpi_program(cluster, "ranks"), **keys)
    expect_lines(gang.result(120), "3 ranks on member-0 member-1 member-2")
    expect(gang.summary()["memberNodes"] == [*NORTH, "south1"], str(gang.summary()))
    summary = confined.summary()
    expect(summary["state"] == "queued" and "2 of its 3 members" in summary["message"], str(summary))


def one_site(cluster: Cluster) -> None:
    """Members share a node rather than span sites, and a gang that may span them prefers one."""
    for name, nodes in (("sharing", 3), ("free", {"count": 2, "severalSites": True})):
        summary = Gang(cluster, name, "true", nodes=nodes).await_state("completed")
        expect(summary["memberNodes"] == NORTH, str(summary))


def drained_site(cluster: Cluster) -> None:
    """When its site is drained, a gang that fits into the other resumes there, and one that does not keeps running."""
    allow_checkpoints(cluster)
    large = Gang(cluster, "large", "sleep", 600, nodes=2, resources={"cpus": 3})
    large.await_state("running")
    small = Gang(cluster, "small", "sh", "-c", COUNTING.format("small"), nodes=2)
    expect(small.await_state("running")["memberNodes"] == NORTH, str(small.summary()))
    eventually("some output", lambda: "[1] 1 5" in small.logs())
    try:
        for verb in ("cordon", "drain"):
            for node in NORTH:
                cluster.admin("node", verb, node)
        eventually("the move", lambda: small.await_state("running")["memberNodes"] == ["south1"], 120, pause=1)
        summary = large.summary()
        expect(summary["state"] == "running" and summary["incarnation"] == 1, str(summary))
    finally:
        for node in NORTH:
            cluster.admin("node", "undrain", node)
    (shared(cluster) / "small").touch()
    small.await_state("completed")
    for member in range(2):
        lines = small.logs(member).splitlines()
        expect(lines.count(f"{member} 1") == 1 and "end" in lines, f"member {member} has not resumed: {lines}")


def small_tasks(cluster: Cluster) -> None:
    """Tasks reuse containers at the other site, and in each run of a schedule."""
    run_array(cluster, "remote", constraints={"site": "south"})
    expect_logs(cluster, "remote")
    run_array(cluster, "repeated", runs=2, schedule={"when": "R2//PT3S", "overlap": "wait"})


CHECKS = (several_sites, one_site, drained_site, small_tasks)
