"""`integration/test`, in a repository whose stages only note that they ran."""

import os
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from expectations import eventually
from paths import REPOSITORY

STAGES = """
usual=(prerequisites build)
further=(hpc fuzz)
parts_of() { [[ $1 != hpc ]] || printf '%s debug\\n' a b; }
slow_checks() { printf '%s\\n' 'hpc/a debug 1' 'hpc/b debug 1' 'fuzz debug 90'; }
step() {
    [[ $1 != "${HANGS:-}" ]] || bounded python3 -c 'import time; open("../hangs", "w"); time.sleep(100)'
    [[ $1 != "${FAILS:-}" ]]
    [[ -z ${SHAKY:-} ]] || echo "shaky: $SHAKY ran out of time"
    echo "$1 $GODWIT_FIRST_SEED" >>../passed
}
prerequisites() { :; }
build() { step build; }
hpc() { step "$1"; }
fuzz() { step fuzz; }
"""


class StageTests(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.top = self.folder / "checkout"
        for name in ("harness/python/rotation.py", "stages/stages.bash", "test"):
            (self.top / "integration" / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(REPOSITORY / "integration" / name, self.top / "integration" / name)
        (self.top / "integration/stages/stages.bash").write_text(STAGES)
        self.variables = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "TMPDIR": str(self.folder)}
        commit = "git init && git add . && git -c user.name=test -c user.email= commit --message=test"
        subprocess.run(["sh", "-c", commit], cwd=self.top, env=self.variables, capture_output=True, check=True)

    def start(self, words: str, **variables: str) -> subprocess.Popen[str]:
        (self.folder / "passed").write_text("")
        return subprocess.Popen(
            ["env", "--default-signal=INT", self.top / "integration/test", *words.split()],
            env=self.variables | variables,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            start_new_session=True,
        )

    def passes(self, words: str, status: int = 0, **variables: str) -> dict[str, str]:
        """The seed of each step that has passed, in their order."""
        process = self.start(words, **variables)
        self.output = process.communicate(timeout=60)[0]
        self.assertEqual(process.returncode, status, self.output)
        return dict(map(str.split, (self.folder / "passed").read_text().splitlines()))

    def test_a_repeated_retry_fails(self) -> None:
        self.passes("fuzz", SHAKY="One")
        self.passes("fuzz", SHAKY="Other")
        self.passes("fuzz", status=1, SHAKY="One")
        self.assertIn("One has again passed only on its retry", self.output)

    def test_all_resumes_after_ctrl_c_and_then_begins_anew(self) -> None:
        process = self.start("--all", HANGS="b")
        eventually("the slow step", (self.folder / "hangs").exists)
        os.killpg(process.pid, signal.SIGINT)
        self.assertIn("Interrupted", process.communicate(timeout=40)[0])
        self.assertEqual(list(self.passes("--all")), ["b", "fuzz"])
        self.assertEqual(list(self.passes("--all")), ["build", "a", "b", "fuzz"])

    def test_all_skips_passes_only_while_the_files_are_the_same(self) -> None:
        self.passes("--all", status=1, FAILS="a")
        (self.top / "new").touch()
        self.assertEqual(list(self.passes("--all", status=1, FAILS="a")), ["build", "b", "fuzz"])
        self.assertEqual(list(self.passes("--all")), ["a"])

    def test_due_repeats_a_failure_first_with_a_fresh_seed(self) -> None:
        first = self.passes("--due 5", status=1, FAILS="b")
        self.assertIn(f"GODWIT_FIRST_SEED={first['a']} integration/test hpc/b", self.output)
        self.assertIn("not tried: fuzz (last pass: none) needs --due 90", self.output)
        second = self.passes("--due 5")
        self.assertEqual(list(second), ["build", "b", "a"])
        self.assertNotEqual(first["a"], second["a"])

    def test_seed_is_that_of_the_commit_unless_it_is_given(self) -> None:
        self.assertEqual(self.passes(""), self.passes("build"))
        self.assertEqual(self.passes("hpc/b", GODWIT_FIRST_SEED="7"), {"b": "7"})

    def test_wrong_arguments_run_nothing(self) -> None:
        for words in ("--due", "--due 1h", "--due 5 --all", "--all fuzz", "build hpc/c", "fuzz/a", "other"):
            self.assertEqual(self.passes(words, status=2), {})
