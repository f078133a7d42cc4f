"""The checks of ImagesAcrossUpgrade, whose agents begin as the last release."""

from cluster import Cluster
from expectations import expect_equal
from images.jobs import Job, Resident, restart
from images.pulls import WHITEOUTS
from images.registry import digest, noise, registry_of


def upgrade(cluster: Cluster) -> None:
    """Old caches stay in use, old checkpoints restore on stacked layers, and an old agent takes such an image."""
    registry, large = registry_of(cluster), noise()
    image = registry.push("old", large, *WHITEOUTS)
    cluster.admin("node", "cordon", "north3")
    stopped, moved, running = (Resident(cluster, image, constraints={}) for _ in range(3))
    for job in (stopped, moved):
        job.do("checkpoint", "--stop")

    def install(name: str) -> None:
        cluster.nodes[name].use(cluster.programs)
        restart(cluster, name)

    install("north3")
    cluster.admin("node", "undrain", "north3")
    running.migrate()
    running.migrate()
    fresh = registry.push("fresh", *WHITEOUTS)
    Job(cluster, fresh, constraints={"node": "north3"}).output()
    registry.faults["fresh"] = [503] * 100
    expect_equal(
        "the files from a new agent",
        Job(cluster, fresh, "ls /d/s", constraints={"node": "north1"}).output(),
        "doomed new",
    )

    install("north1")
    running.expect_continues()
    Job(cluster, image).output()
    for job, other in ((stopped, "north3"), (moved, "north1")):
        cluster.admin("node", "cordon", other)
        job.do("restore")
        job.expect_continues()
        cluster.admin("node", "undrain", other)
    expect_equal("the nodes", [job.show()["node"] for job in (stopped, moved)], ["north1", "north3"])
    expect_equal("downloads by the two nodes", registry.requests[digest(large)], 2)


CHECKS = [upgrade]
