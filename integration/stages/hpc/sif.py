"""SIF images, built by Apptainer, on nodes with and without root."""

import shutil

from expectations import eventually, expect
from machine import Machine, build_sif, expect_sif_runs, find_apptainer
from portable import admin
from rootless_node import COUNTER, Client, join, make_image
from world import HOME, World

# This machine has an empty folder where the others have the images.
HIDE = 'mount -t tmpfs none "$1"'


def prepare(world: World) -> None:
    """Root's node and one of the ordinary account form a cluster; only root's sees the folder `shared`."""
    make_image(world)
    (world.folder / "shared").mkdir()
    shutil.copy(build_sif(world, find_apptainer(world)), world.folder / "shared/tool.sif")
    world.start_home()
    own, world.home = world.home, Machine(world, HIDE, world.folder / "shared", home=world.user_home)
    try:
        join(world, "plain", 7430, f"listen.address={HOME}", "cluster.voter=never")
    finally:
        world.home = own


def only(world: World, node: str) -> None:
    other = "home" if node == "plain" else "plain"
    admin(world).run("node", "cordon", other)
    world.cleanups.append(lambda: admin(world).run("node", "undrain", other))


def with_root(world: World) -> None:
    """Root's node runs the image's runscript and commands, and checkpoints it."""
    only(world, "home")
    expect_sif_runs(admin(world), world.folder / "image.sif")
    job = admin(world).start("counter", COUNTER, image=str(world.folder / "image.sif"))
    job.expect_counting()
    job.do("checkpoint", "--stop")
    job.do("restore")
    job.expect_counting()


def without_root(world: World) -> None:
    """So does the node without root."""
    only(world, "plain")
    expect_sif_runs(admin(world), world.folder / "image.sif")


def from_a_peer(world: World) -> None:
    """A node that lacks the file gets the image, with its environment, from one that has it."""
    only(world, "plain")
    job = admin(world).start("borrowed", "paint", image=str(world.folder / "shared/tool.sif"))
    job.ended()
    expect(job.lines() == ["painted grey"], f"it printed {job.lines()}")
    eventually("the history", lambda: "from node home" in job.do("explain").replace("\n", " "), 10)


def uploaded_and_rules(world: World) -> None:
    """A file that only the user has is uploaded, unless image rules allow only a folder of the nodes."""
    desk = Machine(world, HIDE + '; cp "$2" "$1/own.sif"', "/mnt", world.folder / "image.sif", home=world.user_home)
    ada = Client(world, desk, {"GODWIT_AGENT": f"{HOME}:7420", "GODWIT_IDENTITY": f"{world.folder}/ada.pem"})
    expect_sif_runs(ada, "/mnt/own.sif")
    admin(world).run("access", "images", "add", world.folder / "shared")
    said = ada.run("run", "/mnt/own.sif", status=None)
    expect("matches no image rule" in said, f"an upload is not refused: {said}")
    only(world, "home")
    expect("grey" in admin(world).run("run", world.folder / "shared/tool.sif"), "the allowed image does not run")


CHECKS = [with_root, without_root, from_a_peer, uploaded_and_rules]
