"""Pilots are preempted, refused and cut off, and the login node's agent is killed."""

import time

from expectations import eventually, expect
from pilot_site import PilotSite
from world import World

INTERVAL = 2
site: PilotSite


def prepare(world: World) -> None:
    """Ada's agent on the login node joins the cluster, and offers Slurm."""
    global site
    site = PilotSite(world, interval=INTERVAL)


def preempt(world: World) -> str:
    """Submits an urgent job for the node of the only pilot, and returns that pilot's ID."""
    (pilot,) = site.slurm.jobs("running")
    words = ("--parsable", "-p", "urgent", "-w", pilot["nodes"], "--exclusive", "-o", "/dev/null", "--wrap", "true")
    world.login.run("sbatch", *words)
    return pilot["id"]


def refused(world: World) -> None:
    """A refused submission is shown with Slurm's words and tried less and less often, until the class is mended."""
    site.set_class(option="partition=none-such")
    job = site.submit()
    eventually("Slurm's words", lambda: "Invalid partition name" in " ".join(site.status().get("problems", [])))
    eventually("the reason", lambda: "Invalid partition name" in world.godwit("job", "explain", job))

    def refusals() -> list[float]:
        events = world.ask("scale", "explain")["events"]
        return [event["timeUnixSeconds"] for event in events if "refuses" in event["sentence"]]

    times = eventually("three refusals", lambda: len(refusals()) >= 3 and refusals(), 60)
    expect(times[2] - times[1] >= 4, f"it does not back off: {times}")
    expect("partition" not in world.godwit("status", user="admin", status=None), "the cluster counts as unhealthy")
    site.set_class()
    site.await_running(job)


def never_starts(world: World) -> None:
    """A pilot that Slurm keeps pending for ever is cancelled, and its reason is shown."""
    site.slurm.administer("update", "partition=main", "state=down")
    world.cleanups.append(lambda: site.slurm.administer("update", "partition=main", "state=up", "maxtime=60"))
    site.set_class()
    site.submit()
    eventually("a pilot in the queue", lambda: site.slurm.jobs("pending"))
    site.slurm.administer("update", "partition=main", "maxtime=1", "state=up")
    eventually("the reason", lambda: "PartitionTimeLimit" in " ".join(site.status().get("problems", [])), 90)


def preempted_with_grace(world: World) -> None:
    """The job leaves within the grace time of a preemption, and skips no number."""
    site.set_class(option="partition=graceful")
    job = site.submit()
    site.await_running(job)
    preempt(world)
    site.await_running(job, 2)
    site.expect_counting(job)


def preempted_at_once(world: World) -> None:
    """Without a grace time Slurm signals the job itself, which goes on from its last checkpoint."""
    site.set_class()
    job = site.submit()
    site.await_running(job)
    eventually("some numbers", lambda: len(site.counts(job)) > 10)
    world.godwit("job", "checkpoint", job)
    first = preempt(world)
    site.await_running(job, 2, seconds=150)
    expect(first not in [pilot["id"] for pilot in site.slurm.jobs("pending")], "the pilot was requeued")
    before = eventually("the log", lambda: site.counts(job))[-1]
    counts = eventually("further numbers", lambda: (found := site.counts(job))[-1] > before and found)
    expect(counts.count(0) == 1, "it has started from the beginning, or its first output is lost")


def preempted_ignoring_the_signal(world: World) -> None:
    """A job that ignores SIGTERM is checkpointed before Slurm kills it, and skips no number."""
    site.set_class()
    job = site.submit(command=["/deaf-counter", "0", "0", "8"])
    site.await_running(job)
    preempt(world)
    site.await_running(job, 2, seconds=150)
    site.expect_counting(job)


def login_agent_killed(world: World) -> None:
    """The agent is killed while sbatch has not answered, and again while the job runs; one pilot does it all."""
    submitted = world.user_home / "submitted"
    site.shim("sbatch", f'/usr/bin/sbatch "$@" >/dev/null && touch {submitted} && sleep 20')
    before = len(site.slurm.jobs("all"))
    site.set_class()
    job = site.submit()
    eventually("the submission", submitted.exists, pause=0.02)
    site.agent.kill()
    site.agent.start()
    site.await_running(job)
    site.agent.kill()
    site.agent.start()
    site.expect_counting(job)
    expect(int(site.show(job)["incarnation"]) == 1, "the job was restarted")
    expect(len(site.slurm.jobs("all")) <= before + 1 and len(site.slurm.jobs()) == 1, str(site.slurm.jobs("all")))


def leader_killed(world: World) -> None:
    """The leader is killed while a pilot waits in the queue, and again while the job runs; one pilot does it all."""
    site.slurm.administer("update", "partition=main", "state=down")
    world.cleanups.append(lambda: site.slurm.administer("update", "partition=main", "state=up"))
    site.set_class()
    job = site.submit()
    (pilot,) = eventually("a pilot in the queue", site.slurm.jobs)
    for _ in range(2):
        world.daemons["home"].kill()
        world.daemons["home"].start()
        site.slurm.administer("update", "partition=main", "state=up")
        site.await_running(job)
    site.expect_counting(job)
    expect([found["id"] for found in site.slurm.jobs()] == [pilot["id"]], str(site.slurm.jobs("all")))


def broken_script(world: World) -> None:
    """A pilot that fails is reported with its log's last line; one in the queue is cancelled with its job."""
    site.scratch.chmod(0o500)
    world.cleanups.append(lambda: site.scratch.chmod(0o700))
    site.set_class()
    job = site.submit()
    eventually("the log's words", lambda: "Permission denied" in " ".join(site.status().get("problems", [])))
    site.slurm.administer("update", "partition=main", "state=down")
    world.cleanups.append(lambda: site.slurm.administer("update", "partition=main", "state=up"))
    eventually("a pilot in the queue", lambda: site.slurm.jobs("pending"))
    world.godwit("job", "cancel", job)
    site.await_no_pilots()


def one_query(world: World) -> None:
    """Three pilots share one query per interval."""
    queries = world.user_home / "queries"
    site.shim("squeue", f'case "$*" in *ArrayJobID*) echo >>{queries};; esac\nexec /usr/bin/squeue "$@"')
    began = time.monotonic()
    site.set_class()
    for job in [site.submit(timeLimit="4m") for _ in range(3)]:
        site.await_running(job)
    eventually("some queries", lambda: len(queries.read_text()) >= 3)
    count, seconds = len(queries.read_text()), time.monotonic() - began
    expect(count <= seconds / INTERVAL + 1, f"{count} queries in {seconds:.0f} s")


def cut_off(world: World) -> None:
    """A pilot ends by itself when the login node's agent stays away, and the job gets a new one afterwards."""
    site.set_class()
    job = site.submit()
    site.await_running(job)
    site.agent.kill()
    try:
        eventually("the pilot's end", lambda: not site.slurm.jobs(), 150, pause=1)
    finally:
        site.agent.start()
    site.await_running(job, 2, seconds=150)
    world.godwit("job", "cancel", job, "--grace", "1ms")
    site.await_no_pilots()
    site.expect_nothing_left()


CHECKS = [
    refused,
    never_starts,
    preempted_with_grace,
    preempted_at_once,
    preempted_ignoring_the_signal,
    login_agent_killed,
    leader_killed,
    broken_script,
    one_query,
    cut_off,
]
