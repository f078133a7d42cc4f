"""How a check fails, and how it waits."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")


class Failure(Exception):
    """Something is wrong, however busy the machine is."""


class Late(Failure):
    """Something took too long, perhaps because the machine is busy."""


def expect(condition: object, otherwise: str) -> None:
    if not condition:
        raise Failure(otherwise)


def expect_equal(what: str, found: object, wanted: object) -> None:
    expect(found == wanted, f"{what} is {found!r}, not {wanted!r}")


def expect_in_time(what: str, seconds: float, limit: float) -> None:
    if seconds > limit:
        raise Late(f"{what} took {seconds:.2f} s, more than {limit:g} s")


def eventually(what: str, attempt: Callable[[], T], seconds: float = 40, pause: float = 0.2) -> T:
    """Repeats `attempt` until it returns something true and does not fail."""
    began = time.monotonic()
    end = began + seconds
    last: object = None
    while (asked := time.monotonic()) < end:
        try:
            if last := attempt():
                return last
        except Failure as failure:
            last = failure
        # A costly attempt is repeated less often, which makes a wait at most a tenth longer.
        now = time.monotonic()
        time.sleep(max(pause, min(9 * (now - asked), (now - began) / 10, 5 * pause, (end - now) / 2)))
    raise Late(f"{what} did not happen within {seconds:g} s; last: {last}")


def each(*steps: Callable[[], object]) -> None:
    """Runs all steps, also after one has failed, and then fails for all that did."""
    failures = []
    for step in steps:
        try:
            step()
        except Failure as failure:
            failures.append(str(failure))
    expect(not failures, "\n".join(failures))


def note(text: str) -> None:
    print(f"  {text}", flush=True)
