"""Courses: Tina teaches Ada and Bo in the course `cloud`. Ada also has the account `thesis`."""

import contextlib
import csv
import datetime
import functools
import io
import json
import sqlite3
import statistics
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, USER, Cluster
from expectations import eventually, expect, expect_equal, expect_in_time, note
from isolation.tenants import enrol
from services.autoscaling import add_machine_class, machines
from web.page_use import MARKUP, download
from web.tabs import add_shell, confirm, expect_accessible, photograph, script, visit, web

TEACHER = "tina"
REFUSED, NOT_FOUND, FORBIDDEN = 1, 3, 6
STUDENTS, EXERCISES, OTHER_JOBS = 427, 7, 200


@functools.cache
def prepare(cluster: Cluster) -> None:
    add_shell(cluster)
    for user in (TEACHER, "bo"):
        enrol(cluster, user)
    cluster.admin("account", "set", "cloud", "--add-teacher", TEACHER, "--add-member", "ada", "--add-member", "bo")
    cluster.admin("account", "set", "thesis", "--add-member", "ada")


def teach(cluster: Cluster, *words: object, text: str = "", status: int = 0) -> str:
    return cluster.godwit("course", *words, text=text, status=status, user=TEACHER)


def moment(seconds: float = 0) -> str:
    return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds)).isoformat(timespec="seconds")


def set_course(cluster: Cluster, *steps: dict[str, Any], **keys: Any) -> None:
    """Makes one exercise of the steps. Its period begins now, so that earlier checks do not count."""
    prepare(cluster)
    time.sleep(1 - time.time() % 1)
    exercises = [{"name": "first", "steps": list(steps)}] if steps else []
    teach(cluster, "apply", "-", text=json.dumps({"course": "cloud", "from": moment(), "exercises": exercises} | keys))


def report(cluster: Cluster, user: str = TEACHER) -> dict[str, Any]:
    return cluster.ask("course", "progress", "cloud", user=user)


def percents(cluster: Cluster, user: str = TEACHER) -> dict[str, int]:
    return {student["name"]: student.get("percent", 0) for student in report(cluster, user)["students"]}


def submit(cluster: Cluster, name: str, text: str = "/bin/sleep 600", user: str = "ada", **keys: Any) -> None:
    job = script(cluster, text, name=name, resources={"cpus": 0.1}, **keys)
    cluster.jobs.append(f"{user}/{name}")
    cluster.godwit("job", "submit", "-", text=json.dumps(job), user=user)


def state(cluster: Cluster, job: str) -> str:
    return cluster.ask("job", "show", job, user=ADMINISTRATOR)["job"]["state"]


def mistakes(cluster: Cluster) -> None:
    """Wrong files and requests are refused with a remedy, and change nothing."""
    set_course(cluster, {"action": "job.submit"})
    before = report(cluster)["course"]
    lessons = {"workspace": "absent", "lessons": [{"from": moment(3600), "for": "1h"}]}
    for keys, status, remedy in [
        ({"exercises": [{"name": "a", "steps": [{"action": "job.sumbit"}]}]}, REFUSED, "did you mean 'job.submit'"),
        ({"exercises": [{"name": "a", "steps": [{"action": "dataset.add", "name": "ada~a"}]}]}, REFUSED, "USER~"),
        ({"course": "thesis"}, NOT_FOUND, "--add-teacher"),
        (lessons, NOT_FOUND, "template"),
    ]:
        said = teach(cluster, "apply", "-", text=json.dumps({"course": "cloud"} | keys), status=status)
        expect(remedy in said, said)
    cluster.godwit("course", "apply", "-", text="course: cloud", user="ada", status=FORBIDDEN)
    cluster.godwit("account", "set", "cloud", "--add-member", USER, user=TEACHER, status=FORBIDDEN)
    teach(cluster, "stop", "cloud", status=2)
    teach(cluster, "progress", "cloud", "--student", "nobody", status=NOT_FOUND)
    expect_equal("the course", report(cluster)["course"], before)


def steps(cluster: Cluster) -> None:
    """Each thing that a student does completes its own step and no other, and shows within 2 s."""
    ada = functools.partial(cluster.godwit, user="ada")

    def start() -> None:
        submit(cluster, "long")
        eventually("the start", lambda: state(cluster, "ada/long") == "running")

    def finish() -> None:
        submit(cluster, "short", "echo done")
        ada("job", "wait", "short")

    acts: list[tuple[str, str, Callable[[], object]]] = [
        ("secret.set", "key", lambda: ada("secret", "set", "key", text="value")),
        ("secret.remove", "key", lambda: ada("secret", "remove", "key")),
        ("job.submit", "long", start),
        ("job.pause", "long", lambda: ada("job", "pause", "long")),
        ("job.resume", "long", lambda: ada("job", "resume", "long")),
        ("job.exec", "long", lambda: ada("job", "exec", "long", "--", "/bin/sh", "-c", ":")),
        ("job.logs", "long", lambda: ada("job", "logs", "long")),
        ("job.cancel", "long", lambda: ada("job", "cancel", "long")),
        ("job.complete", "short", finish),
        ("job.restart", "short", lambda: ada("job", "restart", "short")),
    ]
    set_course(cluster, *({"action": action, "name": name} for action, name, _ in acts))
    # The same in another account is no step.
    submit(cluster, "long", account="thesis")
    ada("job", "cancel", "long")
    delays = []
    for number, (action, _, act) in enumerate(acts):

        def done() -> list[int]:
            return report(cluster, "ada")["students"][0]["exercises"][0]["done"]

        expect_equal(f"the progress before {action}", done(), [1] * number + [0] * (len(acts) - number))
        act()
        began = time.monotonic()
        eventually(action, lambda number=number: done()[number], pause=0.02)
        delays.append(time.monotonic() - began)
    expect_equal("the percentages", percents(cluster), {"ada": 100, "bo": 0})
    found = cluster.ask("audit", "search", "--kind", "job.pause", user="ada")["events"]
    typed = [(entry["action"], entry["object"], entry["account"]) for entry in found]
    expect_equal("the typed entries", typed, [("job.pause", "long", "cloud")])
    note(f"a step shows in the command after {statistics.median(delays):.3f} s (median), at most {max(delays):.3f} s")
    expect_in_time("showing a step", max(delays), 2)
    ada("job", "wait", "short")


def workflow(cluster: Cluster) -> None:
    """A cleanup waits for a workflow's job, a refused `job logs` is no step, and a later period is pointed out."""
    set_course(cluster, {"action": "cleanup", "name": "flow.a"})
    job = script(cluster, "/bin/sleep 600", name="a", resources={"cpus": 0.1})
    cluster.jobs.append("ada/flow")
    cluster.godwit("job", "submit", "-", text=json.dumps({"workflow": "flow", "jobs": [job]}), user="ada")
    expect_equal("the percentages", percents(cluster), {"ada": 0, "bo": 100})
    set_course(cluster, {"action": "job.logs", "name": "flow"}, {"action": "job.logs", "name": "flow.a"})
    cluster.godwit("job", "logs", "flow", user="ada", status=REFUSED)
    eventually("the log", lambda: cluster.godwit("job", "logs", "flow.a", user="ada") == "")
    eventually("the second step alone", lambda: report(cluster, "ada")["students"][0]["exercises"][0]["done"] == [0, 1])
    set_course(cluster, **{"from": moment(3600)})
    expect("counts only from" in " ".join(report(cluster)["warnings"]), "the report does not name the period")
    cluster.godwit("job", "cancel", "flow", user="ada")


def rights(cluster: Cluster) -> None:
    """Students see themselves. The teacher sees and stops what is left running in the course, and nothing else."""
    set_course(cluster, {"action": "job.submit"}, {"action": "cleanup", "hint": "Cancel your job."})
    submit(cluster, "forgotten", "echo visible; /bin/sleep 600")
    submit(cluster, "unrelated", account="thesis")
    submit(cluster, "sweep", user="bo", array="1-3")
    expect_equal("the teacher's report", percents(cluster), {"ada": 50, "bo": 50})
    left = [(work["student"], work["name"]) for work in report(cluster)["work"]]
    expect_equal("what is left running", left, [("ada", "forgotten"), ("bo", "sweep")])
    own = cluster.godwit("course", "progress", "cloud", user="bo")
    expect("Cancel your job." in own and "sweep" in own and "ada" not in own, own)
    cluster.godwit("course", "progress", "cloud", "--student", "ada", user="bo", status=FORBIDDEN)
    cluster.godwit("course", "stop", "cloud", "--all", user="bo", status=FORBIDDEN)
    cluster.godwit("course", "progress", "cloud", status=NOT_FOUND)
    cluster.godwit("job", "show", "ada/forgotten", user="bo", status=NOT_FOUND)

    eventually("the log", lambda: "visible" in cluster.godwit("job", "logs", "ada/forgotten", user=TEACHER))
    cluster.godwit("job", "show", "ada/unrelated", user=TEACHER, status=NOT_FOUND)
    cluster.godwit("job", "exec", "ada/forgotten", "--", "/bin/sh", "-c", ":", user=TEACHER, status=FORBIDDEN)
    teach(cluster, "stop", "cloud", "--work", "unrelated", status=NOT_FOUND)
    teach(cluster, "stop", "cloud", "--student", "ada")
    eventually("Ada's cleanup", lambda: percents(cluster) == {"ada": 100, "bo": 50})
    teach(cluster, "stop", "cloud", "--all")
    eventually("Bo's cleanup", lambda: percents(cluster) == {"ada": 100, "bo": 100})
    states = [state(cluster, job) for job in ("ada/forgotten", "bo/sweep", "ada/unrelated")]
    expect_equal("the states", states, ["cancelled", "cancelled", "running"])

    cluster.admin("account", "set", "cloud", "--remove-teacher", TEACHER)
    try:
        teach(cluster, "progress", "cloud", status=NOT_FOUND)
        cluster.godwit("job", "logs", "ada/forgotten", user=TEACHER, status=NOT_FOUND)
    finally:
        cluster.admin("account", "set", "cloud", "--add-teacher", TEACHER)


def page(cluster: Cluster) -> None:
    """The open page shows a step within 2 s, saves the class as CSV, and stops work; a hint stays text."""
    set_course(cluster, {"action": "job.submit", "name": "paged"}, {"action": "cleanup", "hint": MARKUP})
    with web(cluster) as server:
        student, teacher = server.sign_in("ada"), server.sign_in(TEACHER)
        for tab in (student, teacher):
            visit(tab, "courses/cloud")
        submit(cluster, "paged")
        began = time.monotonic()
        teacher.get_by_role("group", name="Students").get_by_text("50 %").first.wait_for()
        seconds = time.monotonic() - began
        student.get_by_role("group", name="Left running").get_by_text("paged").wait_for()
        student.get_by_text(MARKUP).wait_for()
        expect(not student.get_by_role("button", name="Stop").count(), "a student is offered a button")
        for name, tab in (("student", student), ("teacher", teacher)):
            photograph(tab, f"course-{name}")
            expect_accessible(tab)
        rows = list(csv.DictReader(io.StringIO(download(teacher, "button", "Save Students as CSV"))))
        expect_equal("the file", [(row["Student"], row["first"]) for row in rows], [("ada", "50"), ("bo", "0")])
        confirm(teacher, "Stop")
        student.get_by_text("All steps are done").wait_for()
        expect_equal("the job's state", state(cluster, "ada/paged"), "cancelled")
        note(f"a step shows in the page after {seconds:.3f} s")
        expect_in_time("showing a step in the page", seconds, 2)


def write_activities(file: Path) -> None:
    """Student N has done the first N % 8 exercises, and submitted many other jobs; as many entries are of others."""
    now, rows = time.time_ns(), []
    for number in range(STUDENTS):
        user = f"student-{number}"
        for exercise in range(number % (EXERCISES + 1)):
            for action in ("job.submit", "job.submit", "job.complete", "job.logs"):
                rows.append((user, "large", action, f"task-{exercise}"))
        for account in ("large", "others"):
            rows += [(user, account, "job.submit", f"try-{attempt}") for attempt in range(OTHER_JOBS)]
    with contextlib.closing(sqlite3.connect(file, timeout=60)) as database, database:
        # The numbers lie beyond those of the agent's own entries.
        numbered = ((10**9 + number, now, *row) for number, row in enumerate(rows))
        database.executemany("INSERT INTO activity VALUES (?, ?, ?, ?, ?, ?)", numbered)


def large_course(cluster: Cluster) -> None:
    """The report on 427 students and seven exercises is right, and takes under 1 s. Its entries are planted."""
    prepare(cluster)
    members = [word for number in range(STUDENTS) for word in ("--add-member", f"student-{number}")]
    cluster.admin("account", "set", "large", "--add-teacher", TEACHER, *members)
    kinds = [{"action": "job.submit", "count": 2}, {"action": "job.complete"}, {"action": "job.logs"}]
    exercises = [
        {"name": f"task-{number}", "steps": [kind | {"name": f"task-{number}"} for kind in kinds]}
        for number in range(EXERCISES)
    ]
    teach(cluster, "apply", "-", text=json.dumps({"course": "large", "exercises": exercises}))
    teach(cluster, "progress", "large")
    cluster.ingress.kill()
    write_activities(next(cluster.ingress.folder.glob("state/state/records.sqlite")))
    cluster.ingress.start()
    eventually("the agent", lambda: teach(cluster, "list"))
    seconds = []
    for _ in range(5):
        began = time.monotonic()
        output = teach(cluster, "progress", "large", "-o", "csv")
        seconds.append(time.monotonic() - began)
    found = {row["student_name"]: int(row["total_percent"]) for row in csv.DictReader(io.StringIO(output))}
    wanted = {f"student-{number}": 100 * (number % (EXERCISES + 1)) // EXERCISES for number in range(STUDENTS)}
    expect_equal("the report", found, wanted)
    note(f"the report on {STUDENTS} students takes {statistics.median(seconds):.3f} s, at most {max(seconds):.3f} s")
    expect_in_time("the report", statistics.median(seconds), 1)


@contextlib.contextmanager
def template(cluster: Cluster, memory: str) -> Iterator[None]:
    """Offers the template `lab`, and afterwards removes all workspaces."""
    prepare(cluster)
    cluster.admin("access", "paths", "add", cluster.image()["rootfsArchive"])
    # Root, whose processes CRIU restores without CAP_SYS_RESOURCE.
    for user in ("ada", "bo"):
        cluster.admin("access", "unix-users", "set", user, "0:0", "--allow-root")
    keys = {"workspace": "lab", "image": cluster.image(), "command": ["/web", "serve"], "port": 8080}
    keys |= {"resources": {"cpus": 0.1, "memory": memory}, "stop": {"grace": "1s"}}
    cluster.admin("workspace", "template", "apply", "-", text=json.dumps(keys))

    def workspaces() -> list[dict[str, Any]]:
        return cluster.ask("workspace", "list", "--all-users", user=ADMINISTRATOR).get("workspaces", [])

    try:
        yield
    finally:
        for one in workspaces():
            cluster.admin("workspace", "remove", f"{one['user']}/{one['name']}")
        eventually("the end of the workspaces", lambda: not workspaces())


def take_seat(cluster: Cluster, user: str) -> None:
    cluster.godwit("workspace", "open", "lab", "--detach", user=user)


def seat_list(cluster: Cluster, field: str, user: str = TEACHER) -> list[tuple[str, str]]:
    found = cluster.ask("course", "seats", "cloud", user=user).get(field, [])
    return [(seat["student"], seat.get("node", "")) for seat in found]


def seats(cluster: Cluster) -> None:
    """The teacher sees who has a seat and who had one. A stopped workspace keeps its memory."""
    with template(cluster, "64MiB"):
        take_seat(cluster, "ada")
        here = [("ada", cluster.ingress.name)]
        expect_equal("the seats", seat_list(cluster, "seats"), here)
        expect_equal("what Bo sees", seat_list(cluster, "seats", "bo"), [])

        def token() -> str:
            job = cluster.ask("workspace", "list", user="ada")["workspaces"][0]["jobId"]
            answer = cluster.godwit("job", "exec", job, "--", "/web", "get", "127.0.0.1", 8080, user="ada")
            return json.loads(answer[answer.index("{") :])["token"]

        before = eventually("the program's token", token)
        teach(cluster, "stop", "cloud", "--student", "ada")
        eventually("the free seat", lambda: not seat_list(cluster, "seats"), 120)
        expect_equal("the past sessions", seat_list(cluster, "sessions"), here)
        expect_equal("Bo's past sessions", seat_list(cluster, "sessions", "bo"), [])
        take_seat(cluster, "ada")
        expect_equal("the token after the sleep", eventually("the program's token", token), before)


def lesson(cluster: Cluster) -> None:
    """A machine is ready before the lesson for the seat that fits nowhere else, and goes when the lesson does."""
    memory = add_machine_class(cluster, "--cpus", 1, "--boot", "3s", "--idle", "3s")
    with template(cluster, f"{memory * 6 // 10}MiB"):
        set_course(cluster, workspace="lab", lessons=[{"from": moment(7200), "for": "1h"}])
        # The autoscaler decides every second.
        time.sleep(3)
        expect(not machines(cluster), "a machine was started two hours before the lesson")
        set_course(cluster, workspace="lab", lessons=[{"from": moment(280), "for": "1h"}])

        def ready() -> bool:
            nodes = cluster.ask("node", "list")["nodes"]
            return any((node["name"], node["state"]) == ("extra-1", "alive") for node in nodes)

        eventually("the machine", ready, 120)
        for user in ("ada", "bo"):
            take_seat(cluster, user)
        expect_equal("the nodes", {node for _, node in seat_list(cluster, "seats")}, {cluster.ingress.name, "extra-1"})
    teach(cluster, "remove", "cloud")
    eventually("the end of the machine", lambda: not machines(cluster), 120)


CHECKS = [mistakes, steps, workflow, rights, page, large_course, seats, lesson]
