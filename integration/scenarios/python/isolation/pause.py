"""MigrationPauseBenchmark: how much longer a migration pauses a user's job than an administrator's."""

import os
import statistics

from cluster import ADMINISTRATOR, USER, Cluster
from expectations import expect_equal, expect_in_time, note
from isolation.resident import Resident, disable_post_copy
from isolation.tenants import FIRST_ID

ROUNDS = int(os.environ.get("GODWIT_ROUNDS", "5"))
MEBIBYTES = int(os.environ.get("GODWIT_MEBIBYTES", "1024"))


def pause(cluster: Cluster) -> None:
    """By the program's own clock, a user's job pauses at most twice as long as an administrator's."""
    jobs = {user: Resident(cluster, user, MEBIBYTES) for user in (ADMINISTRATOR, USER)}
    pauses: dict[str, list[float]] = {user: [] for user in jobs}
    for _ in range(ROUNDS):
        for user, job in jobs.items():
            pauses[user].append(job.migrate())
    for user, job in jobs.items():
        job.expect_intact()
        note(f"{user}: {' '.join(f'{seconds:.2f}' for seconds in pauses[user])} s")
    expect_equal("the isolated job's user on the node", jobs[USER].node_user(), FIRST_ID)
    plain, isolated = (statistics.median(times) for times in pauses.values())
    note(f"{MEBIBYTES} MiB: plain {plain:.2f} s, isolated {isolated:.2f} s, ratio {isolated / plain:.2f}")
    expect_in_time("an isolated job's pause", isolated, 2 * plain)


def page_waits(cluster: Cluster) -> None:
    """The reported downtime of a job that reads all of its memory as soon as it resumes."""
    mebibytes = 128
    for user in (ADMINISTRATOR, USER):
        job = Resident(cluster, user, mebibytes, "eager")
        times = [cluster.ask("job", "migrate", job.id, user=user)["downtimeSeconds"] for _ in range(ROUNDS)]
        note(f"{mebibytes} MiB: {user} {statistics.median(times):.2f} s")
        job.expect_intact()
        job.command("cancel", "--grace", "1ms")


def pre_copy(cluster: Cluster) -> None:
    """The pause of a user's job on nodes that cannot give it post-copy."""
    disable_post_copy(cluster)
    job = Resident(cluster, USER, MEBIBYTES)
    note(f"{MEBIBYTES} MiB: isolated {statistics.median(job.migrate() for _ in range(ROUNDS)):.2f} s")
    job.expect_intact()


CHECKS = [pause, page_waits, pre_copy]
