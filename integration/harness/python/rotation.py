"""Chooses the slow checks for `integration/test --due`: rotation.py RECORD VERSION COMMAND

  passed CHECK SECONDS       adds a pass to the record
  next SECONDS [RAN ...]     prints the check to run in the time that is left, if there is one
  waiting SECONDS [RAN ...]  says what a run with that budget has left out

The last two read lines `CHECK debug|release MINUTES`. VERSION identifies the files under test.
"""

import contextlib
import math
import sys
import zlib
from collections.abc import Collection
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple

RELEASE = "release"


class Check(NamedTuple):
    name: str
    build: str
    estimated_seconds: int


class Pass(NamedTuple):
    # In ISO 8601 and UTC, so that it sorts as text.
    time: str
    seconds: int
    version: str


def read_record(file: Path) -> dict[str, Pass]:
    """The last pass of each check. A damaged line only makes its check due earlier."""
    passes = {}
    for line in file.read_text(errors="replace").splitlines() if file.exists() else []:
        with contextlib.suppress(ValueError):
            time, name, seconds, version = line.split()
            passes[name] = Pass(time, int(seconds), version)
    return passes


class Rotation:
    def __init__(self, checks: list[Check], passes: dict[str, Pass], version: str, has_release: bool) -> None:
        """`has_release` says whether this checkout has the shipped programs, of whatever version."""
        self.passes = passes
        self.must_build = not (has_release and RELEASE in passes and passes[RELEASE].version == version)
        self.build_seconds = sum(check.estimated_seconds for check in checks if check.name == RELEASE)
        # Machines without a record then cover different checks from commit to commit.
        start = zlib.crc32(version.encode()) % len(checks)
        self.checks = sorted(checks[start:] + checks[:start], key=self.last_pass)

    def last_pass(self, check: Check) -> str:
        """Empty if there was none. The pass of a whole stage counts for its parts."""
        names = {check.name, check.name.partition("/")[0]} & self.passes.keys()
        return max((self.passes[name].time for name in names), default="")

    def awaits_build(self, check: Check) -> bool:
        return check.build == RELEASE and self.must_build

    def seconds(self, check: Check) -> int:
        build = self.build_seconds if self.awaits_build(check) else 0
        if check.name == RELEASE:
            return build
        return build + (self.passes[check.name].seconds if check.name in self.passes else check.estimated_seconds)

    def next(self, seconds: int, ran: Collection[str]) -> str | None:
        """The oldest check that fits, or the build that it needs. One that is passed over moves up for the next run."""
        for check in self.checks:
            name = RELEASE if self.awaits_build(check) else check.name
            if name not in ran and self.seconds(check) <= seconds:
                return name
        return None

    def waiting(self, budget: int, ran: Collection[str]) -> list[str]:
        """Names each check that no run with this budget would reach, and the oldest of the others."""

        def describe(check: Check) -> str:
            return f"{check.name} (last pass: {self.last_pass(check)[:10] or 'none'})"

        left = [check for check in self.checks if check.name not in ran]
        lines = [
            f"{describe(check)} needs --due {math.ceil(self.seconds(check) / 60)}"
            + (", including the release build" if self.awaits_build(check) else "")
            for check in left
            if self.seconds(check) > budget
        ]
        if later := [check for check in left if self.seconds(check) <= budget]:
            lines.append(f"{len(later)} more for later runs, of which the oldest is {describe(later[0])}")
        return lines


def main(record: str, version: str, command: str, *words: str) -> None:
    file = Path(record)
    if command == "passed":
        file.parent.mkdir(parents=True, exist_ok=True)
        with file.open("a") as lines:
            print(datetime.now(UTC).isoformat(timespec="milliseconds"), *words, version, file=lines)
        return
    checks = [Check(name, build, int(minutes) * 60) for name, build, minutes in map(str.split, sys.stdin)]
    rotation = Rotation(checks, read_record(file), version, Path(".build/release/godwitd").exists())
    seconds, *ran = words
    if command == "next":
        print(rotation.next(int(seconds), ran) or "")
    else:
        for line in rotation.waiting(int(seconds), ran):
            print(f"not tried: {line}")


if __name__ == "__main__":
    main(*sys.argv[1:])
