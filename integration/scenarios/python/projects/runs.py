"""ProjectRuns: `godwit run --project` with a real library, lost terminals, several runs at once, and mistakes."""

import json
import signal
import time

from cluster import Cluster
from expectations import eventually, expect, expect_equal, note
from projects import digits, large_project
from projects.built_images import compose, from_git, same_node, schedule, service, touched_folder, workflow
from projects.workstation import Project, python_project

FETCH = ("--fetch", "results", "--")
WRITE = "mkdir -p results; cat code > results/code; echo started; sleep $0; echo $1 > results/$1"


def slowly_built(cluster: Cluster, name: str, code: str) -> Project:
    # With the name in the step, the build cannot take it from the cache of another check's build.
    dockerfile = f"FROM python:3.12-slim\nRUN echo building && sleep 6 && echo {name}\n"
    return python_project(cluster, name, {"Dockerfile": dockerfile, "code": code})


def state(folder: Project, job: str) -> str:
    return json.loads(folder.godwit("job", "show", job, "--output", "json")[0])["job"]["state"]


def scikit_learn(cluster: Cluster) -> None:
    """A model is trained with scikit-learn from local wheels, and comes back."""
    folder = python_project(cluster, "digits", {})
    digits.write(folder.folder)
    folder.write({".venv/pyvenv.cfg": "", ".gitignore": "results\n"})
    for run in ("the first run, with its build", "the second run"):
        began = time.monotonic()
        output, _ = folder.run("--deadline", "2h", *FETCH, "python", "train.py")
        note(f"{run}: {time.monotonic() - began:.1f} s, {output.strip()}")
        digits.expect_results(folder.folder)
    expect_equal("the number of builds", len(folder.builds()), 1)


def changed_line(cluster: Cluster) -> None:
    """After a change of one line among 1,000 files, the program soon starts, without a build."""
    folder = python_project(cluster, "large", large_project.FILES)
    large_project.time_starts(folder.folder / "main.py", lambda *words: folder.godwit(*words)[0])
    expect_equal("the number of builds", len(folder.builds()), 1)


def closed_laptop(cluster: Cluster) -> None:
    """No hang-up, shutdown or closed pipe cancels a run or its build, and the job resumes from a checkpoint."""
    folder = slowly_built(cluster, "closed", "1")
    jobs = {}
    for end in ("SIGHUP", "SIGTERM", "SIGKILL"):
        with folder.start("run", "--project", ".", "--deadline", "1h", *FETCH, "sh", "-c", WRITE, 0, end) as run:
            jobs[end] = run.await_job()
            run.process.send_signal(signal.Signals[end])
            run.finish(None)
    expect("is queued" in folder.godwit("job", "fetch", jobs["SIGHUP"], status=1)[1], "an early fetch is not explained")
    program = "mkdir results; echo $$ > results/lives; echo started; sleep 1; echo more; sleep 12; echo > results/pipe"
    with folder.start("run", "--project", ".", *FETCH, "sh", "-c", program) as run:
        jobs["pipe"] = run.await_job()
        run.await_output("started")
        assert run.process.stdout
        run.process.stdout.close()
        expect_equal("the status after a closed pipe", run.process.wait(30), 1)
    folder.godwit("job", "migrate", jobs["pipe"])
    folder.godwit("job", "wait", *jobs.values())
    expect_equal("the migrated job's output", folder.godwit("job", "logs", jobs["pipe"])[0], "started\nmore\n")
    for end, job in jobs.items():
        folder.godwit("job", "fetch", job, end)
        found = {path.name for path in (folder.folder / end / "results").iterdir()}
        expect_equal(f"the results after {end}", found - {"code", "lives"}, {end})
    expect_equal("the number of builds", len(folder.builds()), 1)


def two_at_once(cluster: Cluster) -> None:
    """Two runs in one folder share a build, and keep their code and results apart."""
    folder = slowly_built(cluster, "twice", "old")
    with folder.start("run", "--project", ".", *FETCH, "sh", "-c", WRITE, 8, "slow") as slow:
        name = slow.await_job()
        folder.write({"code": "new"})
        errors = folder.run(*FETCH, "sh", "-c", WRITE, 0, "quick")[1]
        expect("already building" in errors and "building\n" in errors, f"the shared build is not shown: {errors}")
        slow.finish()
    expect_equal("the quick run's code", folder.read("results/code"), "new")
    expect_equal("the slow run's code", folder.read(f"{name}/results/code"), "old")
    expect(not (folder.folder / "results/slow").exists(), "the results are mixed")
    expect_equal("the number of builds", len(folder.builds()), 1)


def interrupted(cluster: Cluster) -> None:
    """Ctrl-C cancels the job but not its build, and a cancelled program's results can be fetched."""
    folder = slowly_built(cluster, "stopped", "1")
    for is_started in (False, True):
        with folder.start("run", "--project", ".", "--stop-timeout", "1s", *FETCH, "sh", "-c", WRITE, 99, "x") as run:
            job = run.await_job()
            if is_started:
                run.await_output("started")
            run.process.send_signal(signal.SIGINT)
            run.finish(130)
        eventually("the cancellation", lambda job=job: state(folder, job) == "cancelled")
    expect_equal("the builds", [build["state"] for build in folder.builds()], ["completed"])
    folder.godwit("job", "fetch", job)
    expect_equal("the partial result", folder.read("results/code"), "1")


def failed_build(cluster: Cluster) -> None:
    """A failed build shows its step and its last lines, the program does not start, and a corrected one works."""
    folder = python_project(cluster, "broken", {"requirements.txt": "--no-index\nno-such-package\n"})
    with folder.start("run", "--project", ".", "--", "echo", "ran") as run:
        job = run.await_job()
        output, errors = run.finish(1)
    note(errors.strip().splitlines()[-1])
    expect(not output and "pip" in errors.splitlines()[-1], f"the step is not named: {errors}")
    expect("No matching distribution found for no-such-package" in errors, f"the cause is missing: {errors}")
    eventually("the end of the job", lambda: state(folder, job) in ("failed", "cancelled"))
    folder.add_wheel(7)
    expect_equal("the output", folder.run("--", "python", "-c", "import answer; print(answer.VALUE)")[0], "7\n")


def own_image(cluster: Cluster) -> None:
    """With an image nothing is built; a missing result is a failure, and the user's own files are not replaced."""
    folder = python_project(cluster, "plain", {"requirements.txt": "no-such-package\n", "notes.csv": "mine"})
    image = ("python:3.12-slim", "--")
    errors = folder.run("--fetch", "outt", *image, "touch", "out", status=1)[1]
    expect("wrote nothing at /project/outt" in errors and "--path" in errors, f"no explanation: {errors}")
    with folder.start("run", "--project", ".", "--time-limit", "5s", *image, "sleep", "99") as run:
        errors = run.finish(None)[1]
    expect("`--time-limit`" in errors, f"the option is not named: {errors}")
    errors = folder.run("--name", "edit", "--fetch", "*.csv", *image, "sh", "-c", "echo it > notes.csv", status=1)[1]
    expect("--replace" in errors and folder.read("notes.csv") == "mine", f"the file was not kept: {errors}")
    folder.godwit("job", "fetch", "edit", "--replace")
    expect_equal("the file", folder.read("notes.csv"), "it\n")
    expect_equal("the user's version", folder.read(".godwit/previous/before-edit/notes.csv"), "mine")
    cluster.godwit("job", "fetch", "edit", cluster.folder / "other", user="ada", status=3)
    expect_equal("the builds", folder.builds(), [])


def reruns(cluster: Cluster) -> None:
    """A failed run is fetched beside a good one, a good one moves it aside, and an edit outlasts even --replace."""
    folder = python_project(cluster, "reruns", {"notes": "uploaded"})

    def run(name: str, script: str, status: int = 0) -> None:
        program = ("python:3.12-slim", "--", "sh", "-c", f"mkdir results; cd results; {script}")
        folder.run("--name", name, "--fetch", "results", "--fetch", "notes", *program, status=status)

    run("first", "echo 1 | tee a b")
    run("second", "echo 2 > a; false", status=1)
    expect_equal("the files", [folder.read("results/a"), folder.read("second/results/a")], ["1\n", "2\n"])
    run("third", "echo 3 > a")
    expect_equal("the results", [path.name for path in (folder.folder / "results").iterdir()], ["a"])
    expect_equal("the earlier result", folder.read(".godwit/previous/before-third/results/b"), "1\n")
    folder.write({"notes": "edited"})
    folder.godwit("job", "fetch", "first", "--replace")
    expect_equal("the files", [folder.read("results/a"), folder.read("notes")], ["1\n", "edited"])


def kept_files(cluster: Cluster) -> None:
    """A mistyped --fetch fails and loses nothing, a run without one keeps its changes, and no edit is replaced."""
    folder = python_project(cluster, "typo", {"notes": "mine", "code": "1"})
    program = ("python:3.12-slim", "--", "sh", "-c", "mkdir results; echo 42 > results/a; echo it > notes; echo t > /tmp/t")
    errors = " ".join(folder.run("--name", "typo", "--fetch", "result", *program, status=1)[1].split())
    expect("It did write /project/results/" in errors and "--path PATH" in errors, f"no remedy: {errors}")
    errors = folder.godwit("job", "fetch", "typo", "--path", "code", status=3)[1]
    expect("/project/results/" in errors, f"the kept files are not listed: {errors}")
    folder.godwit("job", "fetch", "typo", "--path", ".", status=1)
    expect_equal("the user's own file", folder.read("notes"), "mine")
    folder.godwit("job", "fetch", "typo", "--path", "results", "--path", "/tmp/t")
    expect_equal("the files", [folder.read("results/a"), folder.read("t")], ["42\n", "t\n"])
    cluster.godwit("job", "fetch", "typo", "--path", ".", cluster.folder / "other", user="ada", status=3)

    errors = folder.run("--name", "plain-run", *program)[1]
    expect("job fetch plain-run --path" in errors, f"no hint: {errors}")
    folder.godwit("job", "fetch", "plain-run", "--path", ".", "all")
    expect_equal("the changed files", sorted(path.name for path in folder.folder.glob("all/[a-z]*")), ["notes", "results"])
    folder.godwit("output", "remove", "--all")
    folder.godwit("job", "fetch", "plain-run", "--path", ".", status=3)


def prebuilt(cluster: Cluster) -> None:
    """A run uses the environment that `image build` has made, until a dependency changes."""
    folder = python_project(cluster, "prebuilt", {"main.py": "import answer; print(answer.VALUE)"})
    folder.add_wheel(1)
    folder.godwit("image", "build", ".", "--environment-only")
    for value in (1, 2):
        expect_equal("the output", folder.run("--", "python", "main.py")[0], f"{value}\n")
        expect_equal("the number of builds", len(folder.builds()), value)
        folder.add_wheel(2)


CHECKS = (
    *(scikit_learn, changed_line, closed_laptop, two_at_once, interrupted, failed_build, own_image, prebuilt),
    *(reruns, kept_files),
    *(workflow, schedule, service, touched_folder, same_node, compose, from_git),
)
