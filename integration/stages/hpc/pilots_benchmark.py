"""How long after the start of an allocation a job runs in it."""

import json
import statistics

from expectations import expect_in_time, note
from pilot_site import PilotSite
from world import World

RUNS = 5


def first_job(world: World) -> None:
    """From the first line of the batch script until the job's first output, each time on a new pilot."""
    stamp = world.user_home / "began"
    site = PilotSite(world, setup=f"date +%s.%N >{stamp}")
    site.set_class(maximum=1, idle="1s")
    times = []
    for _ in range(RUNS):
        job = site.submit(0.1, 1, timeLimit="1m")
        world.godwit("job", "wait", job, "--timeout", "100s")
        line = world.godwit("job", "logs", "--output", "json", job).splitlines()[0]
        times.append(json.loads(line)["timeUnixSeconds"] - float(stamp.read_text()))
        site.await_no_pilots()
    note(f"median {statistics.median(times):.2f} s, longest {max(times):.2f} s, of {RUNS} pilots")
    expect_in_time("the first job's start", statistics.median(times), 3)


CHECKS = [first_job]
