"""The quickstart, as the ordinary account."""

import shutil

from expectations import Late, expect
from paths import REPOSITORY
from rootless_node import processes
from world import World


def prepare(world: World) -> None:
    """The account has a checkout in which the programs are built."""
    shutil.copytree(REPOSITORY / "agents", world.folder / "checkout/agents")
    (world.folder / "checkout/.build-debug").mkdir()
    (world.folder / "checkout/.build-debug/debug").symlink_to(world.programs)


def run(world: World, *words: str) -> str:
    path = f"{world.variables['PATH']}:{str(shutil.which('swift')).rpartition('/')[0]}"
    script = world.folder / "checkout/agents/quickstart"
    return world.home.run(script, *words, "--no-build", status=None, variables={"PATH": path}, seconds=900)


def first_act(world: World) -> None:
    """The job is restored after its kill and meets its deadline, and nothing is left."""
    said = run(world)
    expect(not processes("/bin/greedy") and not processes("godwitd"), "processes are left")
    expect(not (world.user_home / ".local/state/godwit-quickstart/run").exists(), f"its folder is left: {said}")
    if "quickstart: the deadline was not met" in said:
        raise Late(said)
    expect("Deadline met" in said and "quickstart: " not in said, said)


def other_acts(world: World) -> None:
    """They say that they need root."""
    expect("the act sites needs root" in run(world, "sites"), "it does not say so")


CHECKS = [first_act, other_acts]
