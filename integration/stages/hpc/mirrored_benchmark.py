"""How long after a mirrored job's end Godwit knows of it."""

import statistics
import time

from expectations import expect_in_time, note
from mirror_site import Site
from world import World

INTERVAL, JOBS = 5, 6


def end_is_known(world: World) -> None:
    """The scripts end at different moments of the polling interval."""
    site = Site(world, interval=INTERVAL)
    delays = []
    for number in range(JOBS):
        stamp = world.user_home / f"end-{number}"
        job = site.submit(f"#!/bin/sh\nsleep {1 + number * INTERVAL / JOBS}\ndate +%s.%N >{stamp}\n")
        world.godwit("job", "wait", job)
        delays.append(time.time() - float(stamp.read_text()))
    note(f"with an interval of {INTERVAL} s: median {statistics.median(delays):.2f} s, longest {max(delays):.2f} s")
    expect_in_time("learning of an end", max(delays), INTERVAL + 0.5)


CHECKS = [end_is_known]
