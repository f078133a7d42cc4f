"""Waiting by the clocks of the virtual machines."""

import os
import time
from collections.abc import Callable
from typing import TypeVar

from expectations import eventually

T = TypeVar("T")

# The speed of the machines' clocks. All lengths of time in the checks are those of the machines.
PACE = float(os.environ.get("GODWIT_MACHINES_PACE", "1"))


def sleep(seconds: float) -> None:
    time.sleep(seconds / PACE)


def retry(attempt: Callable[[], T], seconds: float = 60) -> T:
    """Repeats `attempt` until it does not fail. The pause is long because every attempt costs emulated CPU time."""
    # In a list, an empty answer counts too.
    return eventually("success", lambda: [attempt()], seconds / PACE, pause=2 / PACE)[0]
