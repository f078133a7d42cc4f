"""The first container from the archive, and the start of a container without root beside Apptainer's."""

import shutil
import statistics
import time

from expectations import expect_in_time, note
from machine import build_archive, build_sif, find_apptainer, start_alone
from rootless_node import make_image
from world import USER, World

ROUNDS = 15


def figures(world: World) -> None:
    """Each time runs from the user's first command until the last one has printed the container's output and ended."""
    make_image(world)
    apptainer = find_apptainer(world)
    image, archive, host = build_sif(world, apptainer), build_archive(world), world.home
    # The folder that Apptainer runs fastest must be the user's own.
    sandbox = world.user_home / "sandbox"
    host.run(apptainer, "--quiet", "build", "--sandbox", sandbox, image)
    world.variables["PATH"] = f"{world.user_home}/{archive.name.removesuffix('.tar.gz')}/bin:/usr/sbin:/usr/bin:/bin"
    shutil.chown(image, USER)

    began = time.monotonic()
    host.run("tar", "-xf", archive)
    unpacked = time.monotonic()
    client, _ = start_alone(host, "fresh", 7430)
    started = time.monotonic()
    client.run("run", image)
    first = time.monotonic() - began
    note(f"archive: {archive.stat().st_size / 1e6:.0f} MB; image: {image.stat().st_size / 1e6:.1f} MB")
    note(f"first container: {first:.2f} s (unpacking {unpacked - began:.2f} s, the agent {started - unpacked:.2f} s)")

    contained = [apptainer, "--silent", "run", "--containall"]
    commands = {
        "godwit run": ["godwit", "run", image],
        "apptainer run, unpacked folder": [*contained, sandbox],
        "apptainer run, unpacked folder, --writable-tmpfs": [*contained, "--writable-tmpfs", sandbox],
        "apptainer run, SIF with --unsquash": [*contained, "--unsquash", image],
    }
    times: dict[str, list[float]] = {name: [] for name in commands}
    for _ in range(ROUNDS):
        for name, words in commands.items():
            began = time.monotonic()
            host.run(*words)
            times[name].append(time.monotonic() - began)
    own, *peers = medians = [statistics.median(values) for values in times.values()]
    for name, median in zip(times, medians, strict=True):
        note(f"{name}: median {median * 1000:.0f} ms of {ROUNDS}")
    expect_in_time("the first container", first, 5)
    expect_in_time("a start", own, min(peers))


CHECKS = [figures]
