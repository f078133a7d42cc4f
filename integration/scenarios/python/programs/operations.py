"""FileOperations: each kind of change in `sources/file_operations.py` is undone after a crash."""

import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from cluster import Cluster, is_running
from expectations import eventually, expect, note
from programs.faults import AT_ONCE
from programs.folders import Listing, differences, listing
from programs.job import Job, send
from programs.places import SOURCES, Place, home

PROGRAM = SOURCES / "file_operations.py"
KINDS = (
    os.environ.get("GODWIT_KINDS") or subprocess.check_output([sys.executable, PROGRAM, "list"], text=True)
).split()
KERNEL = tuple(int(number) for number in os.uname().release.split(".")[:2])
THEIR_FILES = "for name in a c d; do seq 99 >their-$name; done"
THEIR_CHANGES = """
touch their-marker; echo 1 >their-file; mkdir their-folder; ln -s their-file their-link
mv their-a their-b; rm their-c; chmod 600 their-d; ln their-d their-e
"""


def state(folder: Path, *, is_theirs: bool) -> Listing:
    found = {name: text for name, text in listing(folder, ()).items() if name.startswith("their-") == is_theirs}
    return found | {name: f"link to {(folder / name).readlink()}" for name in found if (folder / name).is_symlink()}


def attempt(cluster: Cluster, place_kind: str, kind: str) -> dict[str, str]:
    """Returns the paths that differ after the restore from what they should be."""
    place = Place(cluster, place_kind, f"{kind}-{place_kind}")
    folder = place.folder
    inputs = f"{sys.executable} {PROGRAM} prepare; {THEIR_FILES}; chown -R {place.owner}:{place.owner} ."
    subprocess.run(["sh", "-ec", inputs], cwd=folder, check=True)
    job = Job.submit(cluster, place.name, f"exec python3 -IS /sources/{PROGRAM.name} {kind} >/tmp/steps", place.keys)

    def step() -> list[str]:
        return (job.container().root / "tmp/steps").read_text().split()

    job.watch("its preparation", step)
    job.command("checkpoint")
    wanted = state(folder, is_theirs=False)
    process = job.container().process
    send(signal.SIGUSR1, [process])
    job.watch("its change", lambda: "changed" in step())
    subprocess.run(["sh", "-ec", THEIR_CHANGES], cwd=folder, check=True)
    expect(state(folder, is_theirs=False) != wanted, f"{kind} has changed nothing")
    wanted |= state(folder, is_theirs=True)
    send(signal.SIGKILL, [process])
    eventually("the end of the container", lambda: not is_running(process), pause=0.01)
    job.watch(f"the restore of {place.name}", lambda: step() == ["ready"])
    found = state(folder, is_theirs=False) | state(folder, is_theirs=True)
    job.cancel()
    return differences(found, wanted)


def expect_exact(cluster: Cluster, place_kind: str) -> None:
    home(cluster)
    # An earlier kernel reports truncate(2) only when the content is gone.
    kinds = [kind for kind in KINDS if kind != "truncate-path" or KERNEL >= (6, 14)]
    with ThreadPoolExecutor(AT_ONCE) as pool:
        results = dict(zip(kinds, pool.map(lambda kind: attempt(cluster, place_kind, kind), kinds), strict=True))
    wrong = {kind: paths for kind, paths in results.items() if paths}
    note(f"{len(kinds) - len(wrong)} of {len(kinds)} kinds are exact in a {place_kind}")
    expect(not wrong, f"these differ: {wrong}")


def in_mount(cluster: Cluster) -> None:
    """In a mounted folder, the job's change is undone exactly, and those of another writer stay."""
    expect_exact(cluster, "mount")


def on_volume(cluster: Cluster) -> None:
    """The same holds on a volume, for a job in a user namespace."""
    expect_exact(cluster, "volume")


CHECKS = (in_mount, on_volume)
