"""Runs checks, which are functions whose docstring says what they promise."""

import subprocess
import time
import traceback
from collections.abc import Callable, Iterable
from typing import Any, Protocol

from expectations import Failure, Late

PASSED, FAILED, LATE = 0, 1, 3

Check = Callable[[Any], None]


class Subject(Protocol):
    """What the checks share, such as a cluster."""

    def describe(self) -> None: ...

    def reset(self) -> None: ...


def run_checks(checks: Iterable[Check], subject: Subject, essential: Check | None) -> dict[str, Exception]:
    """Returns the failures by name. Only that of `essential` ends the run: the others would wait for their timeouts."""
    failures: dict[str, Exception] = {}
    for check in checks:
        print(f"{check.__name__}: {check.__doc__}", flush=True)
        began = time.monotonic()
        try:
            check(subject)
            print(f"  passed in {time.monotonic() - began:.1f} s", flush=True)
        except Exception as error:  # noqa: BLE001 (an unexpected answer must not stop the other checks)
            failures[check.__name__] = error
            print(f"  FAILED: {error if isinstance(error, Failure) else traceback.format_exc()}", flush=True)
            subject.describe()
            if check is essential:
                break
        subject.reset()
    return failures


def exit_status(failures: dict[str, Exception]) -> int:
    if not failures:
        return PASSED
    return LATE if all(isinstance(error, Late | subprocess.TimeoutExpired) for error in failures.values()) else FAILED
