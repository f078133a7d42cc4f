"""Errors and warnings."""

import logging
import re
from typing import Any

JSON = dict[str, Any]

# Control characters, and those that change the direction of text.
_CONTROLS = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]")


def printable(text: object) -> str:
    """Escapes what a terminal would take as a command."""
    return _CONTROLS.sub(lambda found: ascii(found[0])[1:-1], str(text))


def warn(text: str) -> None:
    logging.getLogger("godwit").warning("%s", printable(text))


def listed(names: list[str]) -> str:
    return ", ".join(names[:10]) + (f" and {len(names) - 10} more" if len(names) > 10 else "")


class Error(Exception):
    """The base of this package's errors."""


class Unreachable(Error):
    """The server did not answer. The request may have taken effect."""


class APIError(Error):
    """The server refused a request. `problem` is its whole reply."""

    def __init__(self, problem: JSON) -> None:
        super().__init__(problem)
        self.problem = problem
        self.status: int = problem.get("status", 0)
        self.code: str = problem.get("code", "")

    def __str__(self) -> str:
        lines = [f"{item.get('path', '')}: {item.get('message', '')}" for item in self.problem.get("problems", [])]
        return printable("\n  ".join([self.problem.get("detail", ""), *lines, *self.problem.get("remarks", [])]))


class JobFailed(Error):
    """A job or a function's call ended without completing."""


class FetchConflict(Error):
    """A fetch would replace files that were made or changed here, so it has changed nothing."""

    def __init__(self, paths: list[str]) -> None:
        super().__init__(paths)
        self.paths = paths

    def __str__(self) -> str:
        return printable(f"nothing was fetched, because it would replace your own {listed(self.paths)}")
