"""The commands that run a project and fetch its results."""

import argparse
import contextlib
import fnmatch
import os
import re
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from ._client import Client
from ._console import discard_output, print_log, say, show_progress
from ._delivery import Delivery
from ._errors import JSON, APIError, Error, FetchConflict, printable
from ._folder import Fetched
from ._http import segment
from ._jobs import Job, ending

# The options for the job keys that agents name in their remedies.
FLAGS: dict[str, str] = {
    "resources.memory": "--memory",
    "resources.cpus": "--cpus",
    "resources.gpus": "--gpus",
    "timeLimit": "--time-limit",
    "objective.deadline": "--deadline",
    "objective.cpuTime": "--cpu-time",
    "account": "--account",
}


def naming_flags(text: str) -> str:
    """Replaces the job keys in an agent's message by their options, because a user of `run` has no job file."""
    return re.sub("(?<=`)[a-zA-Z.]+(?=`)", lambda key: FLAGS.get(key[0], key[0]), text)


def memory(text: str) -> str:
    """Docker's one-letter units are powers of 1024. The server reads all others."""
    found = re.fullmatch("([0-9.]+)([kmgt])", text, re.IGNORECASE)
    return f"{found[1]}{found[2].upper()}iB" if found else text


def gpus(text: str) -> int | str:
    return text if text == "all" else int(text)


def duration(text: str) -> str:
    """A plain number would be read as seconds, but means minutes to users of Slurm."""
    if ":" not in text and not text[-1:].isalpha():
        raise argparse.ArgumentTypeError("write a number and a unit, such as 30min or 2h")
    return text


def most_gpus(client: Client) -> int:
    """The working GPUs of the shared node that has the most."""
    nodes = client.request("GET", "/nodes").get("nodes", [])
    shared = [node for node in nodes if node.get("state") == "alive" and not node.get("owner")]
    if most := max((sum(not gpu.get("fault") for gpu in node.get("gpus", [])) for node in shared), default=0):
        return min(most, 64)
    raise Error("no available node has a GPU now; to wait for one, give a number: --gpus 1")


def _given(**values: object) -> JSON:
    return {key: value for key, value in values.items() if value not in (None, {}, [])}


def document(options: argparse.Namespace) -> JSON:
    """The keys of the job file."""
    variables: dict[str, str | None] = {}
    for text in options.env:
        name, equals, value = text.partition("=")
        variables[name] = value if equals else os.environ.get(name)
    secrets = [
        _given(env=variable or None, name=name) for variable, _, name in (s.rpartition("=") for s in options.secret)
    ]
    volumes = []
    for text in options.volume:
        if not (found := re.fullmatch("([a-z0-9-]+):(/[^:]*)(?::(ro|rw))?", text)):
            raise Error(f"-v {text}: write VOLUME:/target, with :ro to only read")
        volumes.append({"name": found[1], "to": found[2], "readOnly": found[3] == "ro"})
    datasets = []
    for text in options.dataset:
        if not (found := re.fullmatch("(([^@:]+)(?:@[0-9]+)?)(?::(/[^:]*))?", text)):
            raise Error(f"--dataset {text}: write NAME, NAME@VERSION or NAME:/target")
        datasets.append({"name": found[1], "to": found[3] or f"/data/{found[2]}"})
    return _given(
        name=options.name,
        image=options.image,
        command=None if options.entrypoint is None else [*filter(None, [options.entrypoint]), *options.command],
        arguments=options.command if options.entrypoint is None else None,
        workingDirectory=options.workdir,
        env=_given(**variables),
        secrets=secrets,
        volumes=volumes,
        datasets=datasets,
        timeLimit=options.time_limit,
        account=options.account,
        resources=_given(cpus=options.cpus, cpuLimit=options.cpus, memory=options.memory, gpus=options.gpus),
        objective=_given(deadline=options.deadline, cpuTime=options.cpu_time),
    )


@contextlib.contextmanager
def _first_interrupt_delayed() -> Iterator[None]:
    """Lets a submission in flight return, so that Ctrl-C can cancel its job."""
    interrupts = []

    def note(*_: object) -> None:
        interrupts.append(signal.signal(signal.SIGINT, previous))

    previous = signal.signal(signal.SIGINT, note)
    try:
        yield
    finally:
        signal.signal(signal.SIGINT, previous)
    if interrupts:
        raise KeyboardInterrupt


def run(options: argparse.Namespace) -> int:
    keys, attachments = document(options), {}
    if options.image and Path(options.image).is_file():
        attachments[name := "image" + "".join(Path(options.image).suffixes)] = options.image
        keys["image"] = f"./{name}"
    client, folder = Client(options.url, ca_file=options.ca_file, progress=show_progress), Path(options.project)
    if options.gpus == "all":
        keys["resources"]["gpus"] = most_gpus(client)
    project = client.upload_project(folder, fetch=options.fetch)
    before, job = _fetched(folder, project.fetch), None
    try:
        with _first_interrupt_delayed():
            job = client.submit(keys, project=project, attachments=attachments, _followed=not options.detach)
        if options.detach:
            say(_hint(job, project.fetch))
            print(printable(job.id))
            return 0
        say(f"job {job.name} goes on if this terminal closes; Ctrl-C cancels it")
        for build in job.builds:
            _wait_for_start(build)
            print_log(build.logs(follow=True), raw=options.raw, all_to_stderr=True)
            if (built := build.wait(check=False))["state"] != "completed":
                say(ending(built))
                return 1
        _wait_for_start(job)
        print_log(job._output(delivery := Delivery()), raw=options.raw)
        job.wait(check=False)
    except KeyboardInterrupt:
        if job is None:
            say("the job may have been submitted; see `godwit job list`")
            raise
        # The build goes on, since another run may wait for it.
        say(f"cancelling {job.name}; press Ctrl-C again to exit immediately")
        job.cancel()
        raise
    except (Error, OSError) as error:
        if job:
            say(f"job {job.name} may still be running; {_hint(job, project.fetch)}")
        # Unlike that of other commands, the closed output of a run is a failure: its results are missing.
        if isinstance(error, BrokenPipeError):
            discard_output()
            return 1
        raise
    shown = job.show()
    if shown["job"]["state"] != "completed":
        say(naming_flags(ending(shown["job"])))
    if project.fetch and (results := _results(client, job)):
        if _fetched(folder, project.fetch).items() - before.items():
            say("another run has fetched its results meanwhile, so these get a folder of their own")
            folder /= re.sub("[^a-z0-9-]", "-", job.name)
        _fetch(client, results, folder, overwrite=False)
    if shown["job"]["state"] == "completed" and (problem := _output_problem(delivery)):
        raise Error(f"job {job.name} has completed, but {problem}; run it again, or let it write to a file")
    return exit_status(shown)


def _output_problem(delivery: Delivery) -> str | None:
    if delivery.is_missing:
        return (
            "a part of its output is missing: it was lost with a node or a full disk, or was not read for five "
            "minutes in which this command had no connection"
        )
    for is_stderr, stream, name in [(False, sys.stdout, "standard output"), (True, sys.stderr, "standard error")]:
        # A terminal stores nothing, and a progress bar never repeats itself exactly.
        if is_stderr in delivery.differing and not stream.isatty():
            return f"after a restore, it wrote other bytes to {name} than before, so what was printed mixes two runs"
    return None


def _results(client: Client, job: Job) -> JSON | None:
    try:
        return client.request("GET", f"/jobs/{segment(job.id)}/results")
    except APIError as error:
        # The job's own warning or failure says why it has none.
        if error.status == 404:
            return None
        raise


def _hint(job: Job, fetch: tuple[str, ...]) -> str:
    results = f", and `godwit job fetch {job.name}` in the project's folder gets its results"
    return f"`godwit job logs -f {job.name}` shows its output{results if fetch else ''}"


def _fetched(folder: Path, patterns: tuple[str, ...]) -> dict[str, str]:
    """What earlier fetches have written where this run fetches."""
    starts = [f"{pattern}{end}" for pattern in patterns for end in ("", "/*")]
    files = Fetched.of(folder).files.items()
    return {path: content for path, content in files if any(fnmatch.fnmatchcase(path, start) for start in starts)}


def _wait_for_start(job: Job) -> None:
    explain_at = time.monotonic() + 1
    with contextlib.closing(job.watch(0.1)) as summaries:
        for summary in summaries:
            if summary["state"] != "queued":
                break
            if time.monotonic() > explain_at and (reason := summary.get("waitsFor") or summary.get("message")):
                say(f"{job.name} waits: {naming_flags(reason)}")
                break


def exit_status(shown: JSON) -> int:
    """The program's exit code, or 128 plus the number of the signal that ended it."""
    if shown["job"]["state"] == "completed":
        return 0
    reason = shown.get("exitReason", {})
    numbers = reason.get("numbers", {})
    if "signal" in numbers:
        return 128 + (9 if reason.get("code") == "outOfMemory" else int(numbers["signal"]))
    return int(numbers.get("exitCode", 0)) or 1


def fetch(options: argparse.Namespace) -> None:
    client = Client(options.url, ca_file=options.ca_file, progress=show_progress)
    # This route also knows jobs that the cluster has forgotten otherwise.
    results = client.request("GET", f"/jobs/{segment(options.job)}/results")
    _fetch(client, results, Path(options.folder), overwrite=options.replace)
    if results.get("state") != "completed":
        say(f"job {results['name']} did not complete, so its results may be incomplete")


def _fetch(client: Client, results: JSON, folder: Path, *, overwrite: bool) -> None:
    try:
        outcome = client.dataset(results["version"])._merge(folder, overwrite, results)
    except FetchConflict as error:
        remedy = f"use `godwit job fetch {results['job']} NEW-FOLDER`, or `godwit job fetch {results['job']} --replace`"
        raise Error(f"{error}; {remedy}") from error
    count, place = len(outcome.written), folder / outcome.folder.relative_to(folder.resolve())
    aside = f"; the earlier files are in {outcome.previous}" if outcome.previous else ""
    say(f"fetched {count} changed file{'' if count == 1 else 's'} of {results['name']} into {place}{aside}")
