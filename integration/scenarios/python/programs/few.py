"""RecoveredFiles: the cases that need only bash."""

from cluster import Cluster
from expectations import eventually, expect
from programs.cases import CASES
from programs.faults import crash, inflict, migration
from programs.goals import expect_all, is_identical
from programs.places import Place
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


def imported(cluster: Cluster) -> None:
    """A job that continues from another job's last checkpoint is warned about the files that both have written."""
    place = Place(cluster, "volume", "imported")
    rows = place.folder / "rows"
    archive = cluster.folder / "imported.tar"
    keys = place.keys | {"command": ["bash", "-c", "echo row >>rows; exec sleep 600"]}
    for count, name in enumerate(("first", "second"), 1):
        cluster.submit(name, **keys)
        eventually("its row", lambda count=count: rows.exists() and len(rows.read_text().split()) == count)
        eventually("a checkpoint", lambda name=name: cluster.godwit("job", "checkpoint", name, "--stop"))
    cluster.godwit("checkpoint", "export", "first", "--out", archive)
    cluster.admin("checkpoint", "import", archive, "--into", "tester/second")
    cluster.godwit("job", "restore", "second")
    warnings = cluster.ask("job", "show", "second")["job"].get("warnings", [])
    expect("/data/rows" in " ".join(warnings), f"the warnings are {warnings}")


def imported_into_held_job(cluster: Cluster) -> None:
    """A held job continues from an imported checkpoint. Somebody who lacks its volume cannot make a job of it."""
    place = Place(cluster, "volume", "held")
    rows = place.folder / "rows"
    archive = cluster.folder / "held.tar"
    keys = place.keys | {"command": ["bash", "-c", "echo row >>rows; until [ -e go ]; do sleep 0.2; done"]}
    cluster.submit("exported", **keys)
    eventually("its row", rows.exists)
    eventually("a checkpoint", lambda: cluster.godwit("job", "checkpoint", "exported", "--stop"))
    cluster.godwit("checkpoint", "export", "exported", "--out", archive)
    refusal = cluster.admin("checkpoint", "import", archive, "--name", "foreign", status=1)
    expect("--into a held job" in refusal, refusal)
    cluster.submit("held", hold=True, **keys)
    cluster.admin("checkpoint", "import", archive, "--into", "tester/held")
    cluster.godwit("job", "release", "held")
    eventually("its restore", lambda: cluster.ask("job", "show", "held")["job"]["state"] == "running")
    (place.folder / "go").touch()
    cluster.godwit("job", "wait", "held")
    expect(rows.read_text() == "row\n", "the job has begun anew")


CHECKS = (crashes, migrations, imported, imported_into_held_job)
