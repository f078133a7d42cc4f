"""RecoveredFiles: the cases that need only bash."""

from cluster import Cluster
from programs.cases import CASES
from programs.faults import crash, inflict, migration
from programs.goals import expect_all, is_identical
from programs.trial import Plan


def crashes(cluster: Cluster) -> None:
    """Appended, rewritten and deleted files and the stored output are put back, and another job loses nothing."""
    places = {"locked": "mount", "stdout": "mount", "two-jobs": "mount", "parts": "volume"}
    plans = [Plan(CASES[name], place, "crash") for name, place in places.items()]
    expect_all(inflict(cluster, crash, plans), is_identical)


def migrations(cluster: Cluster) -> None:
    """A job with a file lock migrates, and the stored output has what was printed on both nodes."""
    plans = [Plan(CASES[name], "mount", "migration") for name in ("locked", "stdout")]
    expect_all(inflict(cluster, migration, plans), is_identical)


CHECKS = (crashes, migrations)
