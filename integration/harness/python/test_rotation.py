"""The choice of slow checks."""

import itertools
import random
import tempfile
import unittest
from pathlib import Path

from rotation import Check, Pass, Rotation, read_record

CHECKS = [Check("fuzz", "debug", 600), Check("long/A", "debug", 60), Check("long/B", "debug", 60)]
SHIPPED = [Check("release", "release", 1800), Check("agents", "release", 60)]


def rotation(checks: list[Check], passes: dict[str, Pass]) -> Rotation:
    return Rotation(checks, passes, "new", has_release=True)


def on_day(day: int, seconds: int = 60, version: str = "old") -> Pass:
    return Pass(f"2026-01-{day:02}T00:00", seconds, version)


class RotationTests(unittest.TestCase):
    def test_oldest_check_that_fits_is_next(self) -> None:
        due = rotation(CHECKS, {"long/A": on_day(2, seconds=10), "long/B": on_day(1)})
        self.assertEqual([due.next(seconds, []) for seconds in (600, 599, 59, 9)], ["fuzz", "long/B", "long/A", None])
        self.assertEqual(due.next(600, ["fuzz"]), "long/B")

    def test_whole_stage_counts_for_its_parts(self) -> None:
        due = rotation(CHECKS, {"long/A": on_day(1), "fuzz": on_day(2), "long": on_day(3)})
        self.assertEqual(due.next(600, []), "fuzz")

    def test_commit_chooses_the_start_without_a_record(self) -> None:
        firsts = {Rotation(CHECKS, {}, str(commit), has_release=False).next(600, []) for commit in range(20)}
        self.assertEqual(firsts, {check.name for check in CHECKS})

    def test_release_build_is_budgeted_until_it_is_current(self) -> None:
        stale = rotation(SHIPPED, {"release": on_day(1)})
        self.assertIsNone(stale.next(1799, []))
        self.assertEqual(stale.next(1860, []), "release")
        self.assertIsNone(stale.next(9999, ["release"]), "the build has failed")
        current = {"release": on_day(1, version="new")}
        self.assertEqual(rotation(SHIPPED, current).next(60, []), "agents")
        self.assertIsNone(Rotation(SHIPPED, current, "new", has_release=False).next(60, []))

    def test_every_check_runs_or_is_named(self) -> None:
        budget = 600
        for seed in range(20):
            draw = random.Random(seed)
            checks = {f"c{number}": Check(f"c{number}", "debug", draw.randint(1, 800)) for number in range(12)}
            passes: dict[str, Pass] = {}
            clock = itertools.count(1000)
            for _ in checks:
                left = budget
                ran: list[str] = []
                while name := (due := rotation(list(checks.values()), passes)).next(left, ran):
                    passes[name] = Pass(str(next(clock)), checks[name].estimated_seconds, "new")
                    left -= passes[name].seconds
                    ran.append(name)
                self.assertGreaterEqual(left, 0, seed)
            named = {line.split()[0] for line in due.waiting(budget, ran) if "needs --due" in line}
            self.assertEqual(named, checks.keys() - passes.keys(), seed)

    def test_damaged_lines_of_the_record_are_skipped(self) -> None:
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(b"1 fuzz 5 a\n2 fuzz 6 b\n\xff\n3 fuzz x c\n4 fu")
            self.assertEqual(read_record(Path(file.name)), {"fuzz": Pass("2", 6, "b")})
