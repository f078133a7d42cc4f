"""Pilots come and go with the work, and a job outlives their allocations."""

import json

from expectations import eventually, expect
from gpus import SHOW_GPUS, install_driver
from pilot_site import CLASS, PilotSite
from rootless_node import make_image
from world import World

site: PilotSite


def prepare(world: World) -> None:
    """Ada's agent on the login node joins the cluster, and offers Slurm."""
    global site
    make_image(world)
    variables = " ".join(f"{name}={value}" for name, value in install_driver(world).items())
    site = PilotSite(world, setup=f"export {variables}")


def burst(world: World) -> None:
    """An array grows pilots, which end when it is done and leave nothing; their core hours are counted."""
    site.set_class()
    array = site.submit(0.5, 1, array=9, timeLimit="1m")
    eventually("three pilots", lambda: len(site.slurm.jobs("all")) >= 3)
    world.godwit("job", "wait", array, "--timeout", "100s")
    site.await_no_pilots()
    expect(len(site.slurm.jobs("all")) == 3, f"the batch jobs are {site.slurm.jobs('all')}")
    expect("done" in world.godwit("job", "logs", f"{site.show(array)['name']}[0]"), "a task's log is lost")
    pilots = site.status()["classes"][0]
    expect(pilots["currency"] == "core-h" and pilots["spentThisMonth"] > 0, f"no core hours in {pilots}")
    expect(pilots["timedBootSeconds"] > 0, f"no time in the queue is learned in {pilots}")
    site.expect_nothing_left()


def gang(world: World) -> None:
    """A job of two members gets two pilots, on whose network the members find each other."""
    site.set_class()
    job = site.submit(0.1, 1, nodes=2, hostNetwork=True, timeLimit="1m")
    world.godwit("job", "wait", job, "--timeout", "100s")
    expect("done" in world.godwit("job", "logs", f"{site.show(job)['name']}[1]"), "member 1 has not run")


def own_gpus(world: World) -> None:
    """A pilot uses the GPU of its allocation, and not the one that Slurm gave to another job."""
    other = world.login.run("sbatch", "--parsable", "-w", "n1", "--gres=gpu:1", "--wrap", "sleep 600").strip()
    try:
        eventually("the other job", lambda: site.slurm.jobs("running"))
        site.set_class(cpus=1, gpus=1, option="nodelist=n1")
        keys = {"image": {"rootfs": str(world.folder / "image")}, "command": ["sh", "-c", SHOW_GPUS]}
        job = site.submit(0, resources={"cpus": 1, "memory": "64MiB", "gpus": 1}, timeLimit="1m", **keys)
        world.godwit("job", "wait", job, "--timeout", "100s")
        expect((said := world.godwit("job", "logs", job)).split() == ["/dev/nvidia1"], said)
    finally:
        world.login.run("scancel", other)


def only_what_fits(world: World) -> None:
    """A job that neither fits nor can be checkpointed starts no pilot; bob can neither use nor change ada's."""
    site.set_class(minimum=1, idle="1h")
    world.cleanups.append(lambda: world.godwit("scale", "set", CLASS, "--minimum", 0))
    short = site.submit(0.1, 1, timeLimit="1m")
    world.godwit("job", "wait", short, "--timeout", "100s")
    long = site.submit(0.1, 1, timeLimit="10m")
    eventually("the reason", lambda: "end before the job" in world.godwit("job", "explain", long))
    expect(site.status()["machines"][0]["allocationEndUnixSeconds"] > 0, "the allocation's end is not shown")
    world.godwit("access", "unix-users", "set", "bob", "65534:65534", user="admin")
    world.godwit("access", "paths", "add", site.root, user="admin")
    document = {"image": {"rootfs": str(site.root)}, "command": ["/counter"], "timeLimit": "1m"}
    foreign = world.submit(document | {"name": "foreign", "constraints": {"labels": {"godwit-class": CLASS}}}, "bob")
    for words in (("set", CLASS, "--maximum", 9), ("stop", f"{CLASS}-1"), ("pause",), ("remove", CLASS)):
        expect("admin" in world.godwit("scale", *words, user="bob", status=None), f"bob may `scale {words[0]}`")
    expect("ada--pilots" in world.godwit("scale", "pause", status=None), "ada may pause all classes")
    expect(world.ask("job", "show", foreign, user="bob")["job"]["state"] == "queued", "bob's job has run")
    expect(site.show(long)["state"] == "queued" and len(site.slurm.jobs()) == 1, "the long job got a pilot")


def three_allocations(world: World) -> None:
    """A counter runs for longer than the partition's time limit, and skips no number."""
    site.set_class(time_limit="40s", option="partition=short", idle="20s")
    job = site.submit()
    site.await_running(job, 4, seconds=240)
    site.expect_counting(job)
    expect("migrat" in world.godwit("job", "explain", job, "--all").lower(), "it has never migrated")
    expect("outlasts the allocation" in world.godwit("scale", "explain"), "no pilot was requested in advance")


def one_pilot_at_a_time(world: World) -> None:
    """Without a next pilot the job waits as a checkpoint, which a later one restores."""
    site.set_class(time_limit="24s", maximum=1)
    job = site.submit()
    site.await_running(job, 2)
    site.expect_counting(job)


def files_and_exec(world: World) -> None:
    """An uploaded image, an input file and a secret reach a pilot and the next one, where `exec` finds them."""
    site.set_class(time_limit="30s")
    world.godwit("secret", "set", "word", text="swordfish")
    world.login.run("cp", world.folder / "image.tar", "image.tar")
    job = site.submit(
        image={"rootfsArchive": "./image.tar"},
        command=["sh", "-c", "cat /in/data >/tmp/copy; while :; do sleep 1; done"],
        files=[{"from": str(world.write("data", "from the login node")), "to": "/in/data"}],
        secrets=["word"],
    )
    first = site.await_running(job)["node"]
    expect(site.await_running(job, 2)["node"] != first, "it has stayed on its pilot")
    said = world.godwit("job", "exec", job, "--", "cat", "/tmp/copy", "/run/secrets/word")
    expect(said == "from the login nodeswordfish", f"the files hold {said!r}")


def home(world: World) -> None:
    """A job that may also run at home goes there when its pilot ends."""
    site.set_class(time_limit="24s", maximum=1)
    world.godwit("node", "cordon", "home", user="admin")
    world.cleanups.append(lambda: world.godwit("node", "undrain", "home", user="admin", status=None))
    world.godwit("access", "unix-users", "set", "ada", "65534:65534", user="admin")
    world.godwit("access", "paths", "add", site.root, user="admin")
    job = site.submit(constraints={})
    site.await_running(job)
    world.godwit("node", "undrain", "home", user="admin")
    expect(site.await_running(job, 2)["node"] == "home", "it has not gone home")
    site.expect_counting(job)


def deadline(world: World) -> None:
    """A deadline is admitted with a pilot only if the time in the queue leaves room for its work."""
    site.set_class(boot="10m")
    work = {"cpuTime": "1s"}
    hasty = site.document(1, 1, objective=work | {"deadline": "2m"})
    said = world.godwit("job", "submit", "-", text=json.dumps(hasty), status=4)
    expect(CLASS in said, f"the refusal names no class: {said}")
    site.set_class(boot="5s")
    job = site.submit(1, 1, objective=work | {"deadline": "2m"})
    expect("On time with" in world.godwit("job", "explain", job), "the deadline is not admitted")
    world.godwit("job", "wait", job, "--timeout", "100s")


def private(world: World) -> None:
    """With privacy enforced, ada sees why her pilots start, and bob does not."""
    world.godwit("access", "enforce", "privacy", user="admin")
    site.set_class()
    job = site.submit()
    name = site.await_running(job)["name"]
    expect(name in world.godwit("scale", "explain"), "ada does not see the reason")
    seen = world.godwit("scale", "explain", user="bob") + world.godwit("scale", "status", user="bob")
    expect(name not in seen, f"bob sees her job: {seen}")


def budget(world: World) -> None:
    """No pilot is submitted when the core hours are used up."""
    site.set_class(day_budget=0.01)
    job = site.submit()
    eventually("the reason", lambda: "budget" in world.godwit("job", "explain", job))
    expect(not site.slurm.jobs(), "a pilot was submitted")
    site.set_class(day_budget=10)
    site.await_running(job)


def budget_runs_out(world: World) -> None:
    """With the budget spent, a pilot runs to its end without a successor, and its job waits as a checkpoint."""
    site.set_class(time_limit="45s", day_budget=10)
    job = site.submit()
    site.await_running(job)
    (pilot,) = site.slurm.jobs()
    site.set_class(time_limit="45s", day_budget=site.status()["classes"][0]["spentToday"] + 0.003)
    eventually("the drain", lambda: f"the budget of {CLASS} is spent" in world.godwit("scale", "explain"))
    site.await_no_pilots()
    expect(site.slurm.jobs("all")[-1]["id"] == pilot["id"], "another pilot was submitted")
    eventually("the reason", lambda: "budget" in site.show(job)["message"])
    site.set_class(day_budget=10)
    site.await_running(job, 2)
    site.expect_counting(job)


CHECKS = [
    burst,
    gang,
    own_gpus,
    only_what_fits,
    three_allocations,
    one_pilot_at_a_time,
    files_and_exec,
    home,
    deadline,
    budget,
    budget_runs_out,
    private,
]
