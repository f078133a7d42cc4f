"""How a check fails, and how it waits."""

import os
import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

# The speed of the machines' clocks. All lengths of time in the checks are those of the machines.
PACE = float(os.environ.get("GODWIT_MACHINES_PACE", "1"))


class Failure(Exception):
    """Something is not as it must be."""


def expect(condition: object, otherwise: str) -> None:
    if not condition:
        raise Failure(otherwise)


def expect_equal(what: str, found: object, wanted: object) -> None:
    expect(found == wanted, f"{what} is {found!r}, not {wanted!r}")


def sleep(seconds: float) -> None:
    time.sleep(seconds / PACE)


def eventually(attempt: Callable[[], T], seconds: float = 60) -> T:
    """Repeats `attempt` until it does not fail. The pause is long because every attempt costs emulated CPU time."""
    end = time.monotonic() + seconds / PACE
    while True:
        try:
            return attempt()
        except Failure as failure:
            if time.monotonic() > end:
                raise Failure(f"after {seconds:g} s: {failure}") from failure
        sleep(2)


def each(*steps: Callable[[], object]) -> None:
    """Runs all steps, also after one has failed, and then fails for all that did."""
    failures = []
    for step in steps:
        try:
            step()
        except Failure as failure:
            failures.append(str(failure))
    expect(not failures, "\n".join(failures))
