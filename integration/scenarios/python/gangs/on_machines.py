"""GangAutoscaling: one node, which starts up to three local machines."""

from typing import Any

from cluster import Cluster
from expectations import eventually, expect
from gangs.gang import YIELDING, Gang, mpi_program
from gangs.reuse import expect_logs, run_array
from gangs.scripts import expect_lines
from services.autoscaling import add_machine_class


def machines(cluster: Cluster) -> list[dict[str, Any]]:
    return cluster.ask("scale", "status").get("machines", [])


def machine_class(cluster: Cluster) -> None:
    """A class of machines is defined."""
    add_machine_class(cluster, "--cpus", 1, "--boot", "3s", "--idle", "3s")
    cluster.admin("scale", "set", "extra", "--maximum", 3)


def waiting_gang(cluster: Cluster) -> None:
    """A gang starts the two machines that it lacks, and its logs outlast them; one that is too large keeps none."""
    huge = Gang(cluster, "huge", "true", nodes=5, exclusive=True)
    script = f"mpirun {mpi_program(cluster, 'ranks')}"
    gang = Gang(cluster, "ranks", "sh", "-c", script, launch="mpi", exclusive=True, env=YIELDING)
    summary = gang.await_state("completed", 150)
    expect(summary["memberNodes"] == ["extra-1", "extra-2", "north3"], str(summary))
    eventually("the end of the machines", lambda: not machines(cluster), 120, pause=1)
    expect_lines(gang.command("logs"), "[0] 3 ranks on member-0 member-1 member-2")
    expect(huge.summary()["state"] == "queued", str(huge.summary()))


def small_tasks(cluster: Cluster) -> None:
    """An array that reuses containers starts a machine, and the logs of its tasks outlast it."""
    cluster.admin("scale", "set", "extra", "--maximum", 1)
    run_array(cluster, "remote", constraints={"labels": {"godwit-class": "extra"}})
    eventually("the end of the machine", lambda: not machines(cluster), 120, pause=1)
    expect_logs(cluster, "remote")


CHECKS = (machine_class, waiting_gang, small_tasks)
