"""The executor, with a local process in place of each job."""

import concurrent.futures
import contextlib
import itertools
import operator
import os
import pickle
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from unittest import mock

from support import Case

from godwit import Executor, JobFailed, TaskError, _task


def only_here() -> None:
    """The job cannot import this module."""


class ExecutorTests(Case):
    def setUp(self) -> None:
        super().setUp()
        self.started, self.cancelled = threading.Event(), list[str]()
        self.states = list[str]()
        self.client = mock.Mock(submit=self.submit, user="ada")
        self.executor = Executor({"image": "python"}, client=self.client, max_workers=1)
        self.addCleanup(self.executor.shutdown)

    def submit(self, keys: dict[str, Any], project: None, attachments: dict[str, bytes]) -> mock.Mock:
        job = mock.Mock(builds=[], logs=lambda tail: [], cancel=lambda: self.cancelled.append(keys["name"]))

        def watch(_: float) -> Iterator[dict[str, Any]]:
            if keys["name"].startswith("input"):
                for summary in itertools.repeat({"state": "running"}):
                    yield summary
                    self.started.set()
            folder = Path(tempfile.mkdtemp(dir=self.folder))
            for name, content in attachments.items():
                (folder / name).write_bytes(content)
            # Without site packages, so that cloudpickle must come from the archive.
            command = [sys.executable, "-S", *(word.lstrip("/") for word in keys["command"][1:])]
            status = subprocess.run(command, cwd=folder, capture_output=True, check=False).returncode
            job.results().name = "ada~executor-results@1"
            job.results().read = lambda path: (folder / path).read_bytes()
            if status and not keys["output"].get("always"):
                job.results.side_effect = AssertionError("a failed job has stored nothing")
            self.states.append("failed" if status else "completed")
            yield {"name": keys["name"], "state": self.states[-1], "message": f"code {status}", "exitCode": status}

        job.watch = watch
        return job

    def test_results_and_exceptions_come_back(self) -> None:
        class Local(Exception):
            pass

        def fail() -> None:
            raise Local("bad")

        self.assertEqual(list(self.executor.map(lambda n: n and n * n, [0, 3])), [0, 9])
        error = self.executor.submit(fail).exception()
        self.assertIsInstance(error, Local)
        self.assertIn("in fail", str(error and error.__cause__))

    def test_what_cannot_be_passed_is_explained(self) -> None:
        with self.assertRaisesRegex(TaskError, "cannot load the function.*test_executor.*add it to the project"):
            self.executor.submit(only_here).result()
        with self.assertRaisesRegex(TaskError, "cannot pickle its lock"):
            self.executor.submit(threading.Lock).result()
        with self.assertRaisesRegex(JobFailed, "code 3"):
            self.executor.submit(os._exit, 3).result()

    def test_a_call_without_a_value_is_a_failed_job(self) -> None:
        calls: list[Any] = [int, lambda: 1 / 0, only_here, threading.Lock, sys.exit, ValueError]
        concurrent.futures.wait([self.executor.submit(call) for call in calls])
        self.assertEqual(self.states, ["completed", "failed", "failed", "failed", "failed", "completed"])

    def test_only_code_needs_the_same_python(self) -> None:
        with mock.patch.object(_task, "PYTHON", "cpython 3.1"):
            self.assertEqual(self.executor.submit(operator.add, 1, 2).result(), 3)
            with self.assertRaisesRegex(TaskError, "code for cpython 3.1,"):
                self.executor.submit(lambda: 1).result()

    def test_a_lambda_needs_cloudpickle(self) -> None:
        with (
            mock.patch.dict(sys.modules, cloudpickle=None),
            self.assertRaisesRegex(pickle.PicklingError, "pip install"),
        ):
            self.executor.submit(lambda: 1).result()

    def test_cancelling_ends_the_job(self) -> None:
        running, waiting = self.executor.submit(input), self.executor.submit(input)
        self.started.wait()
        self.executor.shutdown(wait=False, cancel_futures=True)
        self.assertEqual((running.running(), waiting.cancelled()), (True, True))
        self.assertTrue(running.cancel())
        self.assertFalse(concurrent.futures.wait([running, waiting], 10).not_done)
        self.assertEqual(len(self.cancelled), 1)

    def test_ctrl_c_cancels_all(self) -> None:
        with contextlib.suppress(KeyboardInterrupt), self.executor:
            futures = [self.executor.submit(input) for _ in range(2)]
            self.started.wait()
            raise KeyboardInterrupt
        self.assertTrue(all(future.cancelled() for future in futures))
        self.assertEqual(len(self.cancelled), 1)
