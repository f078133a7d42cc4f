"""Pilots whose programs come from the relocatable archive, as at a site where nothing is installed."""

from machine import build_archive
from pilot_site import PilotSite
from world import World


def from_the_archive(world: World) -> None:
    """A counter moves between two such pilots, which leave nothing behind."""
    site = PilotSite(world, program=str(build_archive(world, "--unpacked") / "bin/godwitd"))
    site.set_class(time_limit="40s")
    job = site.submit()
    site.await_running(job, 2, seconds=150)
    site.expect_counting(job)
    world.godwit("job", "cancel", job, "--grace", "1ms")
    site.await_no_pilots()
    site.expect_nothing_left()


CHECKS = [from_the_archive]
