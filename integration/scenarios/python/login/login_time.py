"""The time from the provider's answer to the end of the first command."""

import statistics
import time

from cluster import Cluster
from expectations import expect_in_time, note
from login.people import Person


def first_command(cluster: Cluster) -> None:
    """Twenty people log in for the first time, and each lists jobs."""
    seconds = []
    for number in range(20):
        person = Person(cluster, f"person{number}", "physics")
        person.log_in("--browser")
        person.godwit("job", "list")
        seconds.append(time.monotonic() - person.answered)
    note(f"median {statistics.median(seconds) * 1000:.0f} ms, slowest {max(seconds) * 1000:.0f} ms")
    expect_in_time("the slowest login", max(seconds), 0.5)


CHECKS = [first_command]
