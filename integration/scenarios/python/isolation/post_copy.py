"""IsolatedPostCopy: a job with a user namespace resumes before its memory has arrived, and gains no privilege."""

import re
from pathlib import Path

from cluster import USER, Cluster
from expectations import eventually, expect, expect_equal
from isolation.resident import Resident, disable_post_copy
from isolation.tenants import FIRST_ID

MEBIBYTES = 48


def privileges(job: Resident) -> list[list[str]]:
    """The IDs, capabilities, filters and descriptors of the job's init and program, as the node's kernel has them."""
    summary = job.await_state("running")
    folder = job.cluster.folder / summary["node"] / f"state/containers/{job.id}-{summary['incarnation']}"
    init = (folder / "init").read_text().split()[1]
    found = []
    for number in [init, *Path(f"/proc/{init}/task/{init}/children").read_text().split()]:
        process = Path("/proc", number)
        status = (process / "status").read_text().splitlines()
        found.append([line for line in status if line.startswith(("Uid", "Gid", "Cap", "NoNewPrivs", "Seccomp"))])
        found.append(sorted(path.name for path in (process / "fd").iterdir()))
        expect(not (process / "root/dev/userfaultfd").exists(), "the container has /dev/userfaultfd")
    return found


def expect_unchanged(job: Resident, before: list[list[str]]) -> None:
    job.expect_intact()
    expect_equal("its user on the node", job.node_user(), FIRST_ID)
    expect_equal("its privileges", privileges(job), before)


def migration(cluster: Cluster) -> None:
    """A user's job migrates there and back with post-copy, and keeps its memory and its isolation."""
    job = Resident(cluster, USER, MEBIBYTES, "eager")
    before = privileges(job)
    for _ in range(2):
        job.command("migrate")
        expect(job.logged("migration.memory.arrived"), "all memory was copied first; see `godwitd doctor`")
        expect_unchanged(job, before)


def restore(cluster: Cluster) -> None:
    """The same holds for a restore from a checkpoint."""
    job = Resident(cluster, USER, MEBIBYTES, "eager")
    before = privileges(job)
    job.command("checkpoint")
    job.command("restore")
    eventually("the end of a post-copy", lambda: job.logged("restore.memory.arrived"))
    expect_unchanged(job, before)


def pre_copy(cluster: Cluster) -> None:
    """Without post-copy, the memory is sent while the job runs, and unchanged pages are not sent again."""
    disable_post_copy(cluster)
    size = 160 << 20
    job = Resident(cluster, USER, size >> 20)
    before = privileges(job)
    sent = int(cluster.ask("job", "migrate", job.id)["sentBytes"])
    arrived = re.search(r"pages=(\d+)", job.logged("migration.precopy.arrived"))
    pages = int(arrived[1]) if arrived else 0
    expect(pages * 4096 >= size, f"only {pages} pages were sent before the freeze")
    expect(size <= sent <= 1.1 * size, f"{size} bytes of memory were sent as {sent}")
    expect_unchanged(job, before)


CHECKS = [migration, restore, pre_copy]
