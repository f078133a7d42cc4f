"""Checkpoints and migrations among two agents of an ordinary account and one of root."""

import pwd
import resource
import signal

from expectations import eventually, expect
from rootless_node import COUNTER, Client, Job, join, make_image, processes, set_subordinate_ids
from world import HOME, USER, World

PORTABLE = {"portable": True, "interval": "6h"}
# Leaves files, a deleted folder of the image, shared memory and an orphan behind, which a restore must bring back.
STATE = "echo kept >/tmp/f; echo shared >/dev/shm/s; rm -r /data/old; mkdir /data/old; (sleep 4242 &); exec 3</dev/shm/s; "
LOOK = "cat /tmp/f /dev/shm/s; cd /data/old; echo *; cat /proc/[0-9]*/cmdline || true"


def admin(world: World) -> Client:
    variables = {"GODWIT_AGENT": f"{HOME}:7420", "GODWIT_IDENTITY": f"{world.folder}/admin.pem"}
    return Client(world, world.home, variables, root=True)


def prepare(world: World) -> None:
    """The three agents form a cluster. Each allows fewer open files than the one before."""
    make_image(world)
    world.start_home("cluster.partitionTimeout=10s")
    for name, port, files in (("one", 7430, 8000), ("two", 7440, 6000)):
        set_subordinate_ids(world, present=name == "one")
        resource.setrlimit(resource.RLIMIT_NOFILE, (1024, min(files, resource.getrlimit(resource.RLIMIT_NOFILE)[1])))
        join(world, name, port, f"listen.address={HOME}", "cluster.voter=never", "cluster.partitionTimeout=10s")


def start_on(world: World, node: str, name: str, script: str, **keys: object) -> Job:
    """Starts a job on one node, without a constraint that would keep it there."""
    others = {"home", "one", "two"} - {node}
    for other in others:
        admin(world).run("node", "cordon", other)
    try:
        job = admin(world).start(name, script, **keys)
        eventually("a line", job.lines)
    finally:
        for other in others:
            admin(world).run("node", "undrain", other)
    return job


def expect_state(job: Job) -> None:
    seen = job.do("exec", "--", "sh", "-c", LOOK)
    expect(seen.startswith("kept\nshared\n*\n") and "sleep\x004242" in seen, f"the container has {seen!r}")
    job.expect_counting()


def round_trip(world: World) -> None:
    """A job migrates from root to both agents without root and back, with its memory, files and processes."""
    job = start_on(world, "home", "traveller", STATE + COUNTER, checkpoint=PORTABLE, resources={"memory": "64MiB"})
    for node in ("one", "two", "home", "two"):
        job.do("migrate", "--to", node)
        expect(job.summary()["node"] == node, f"the job is not on {node}: {job.do('explain')}")
        expect_state(job)


def checkpoint_and_restore(world: World) -> None:
    """A job goes on after a checkpoint, and resumes from one that stopped it; its exit code arrives."""
    for node in ("two", "home"):
        script = STATE + "trap 'exit 7' USR1; echo $$ >/tmp/pid; " + COUNTER
        keys = {"checkpoint": PORTABLE, "constraints": {"node": node}, "retries": {"limit": 0}}
        job = admin(world).start(f"restored-{node}", script, resources={"cpus": 0.5, "cpuLimit": 0.5}, **keys)
        job.expect_counting()
        job.do("checkpoint")
        job.expect_counting()
        job.do("checkpoint", "--stop")
        job.do("restore")
        expect_state(job)
        job.do("exec", "--", "sh", "-c", "kill -USR1 $(cat /tmp/pid)", status=None)
        expect("exit code 7" in job.ended("failed")["message"], f"the exit code is not 7: {job.summary()}")


def confinement(world: World) -> None:
    """On a node with root, a portable job is not root, and an ordinary one has its seccomp filter and stays there."""
    portable = start_on(world, "home", "shifted", "cat /proc/self/uid_map; sleep 600", checkpoint=PORTABLE)
    expect(portable.lines()[0].split() == ["0", str(0x7000_0000), "1"], f"its users are {portable.lines()}")
    ordinary = start_on(world, "home", "ordinary", COUNTER)
    expect("Seccomp:\t2" in ordinary.do("exec", "--", "cat", "/proc/1/status"), "it has no seccomp filter")
    refusal = ordinary.do("migrate", "--to", "one", status=None)
    expect("`checkpoint.portable`" in refusal, f"the migration said: {refusal}")
    ordinary.expect_counting()


def failed_dump(world: World) -> None:
    """A job that CRIU cannot dump runs on, and the message gives CRIU's reason."""
    for node in ("two", "home"):
        script = "cat /bin/sleep >/tmp/s; tar -cf /tmp/t -C /tmp --mode=755 s; tar -xf /tmp/t -C /tmp; /tmp/s 600 & "
        keys = {"checkpoint": PORTABLE, "constraints": {"node": node}}
        job = admin(world).start(f"deleted-{node}", script + "sleep 1; rm /tmp/s; " + COUNTER, **keys)
        job.expect_counting()
        said = job.do("checkpoint", status=1)
        expect("keeps running" in said and "/tmp/s" in said, f"the checkpoint said: {said}")
        job.expect_counting()


def killed_agent(world: World) -> None:
    """A job whose agent is killed during a dump runs on under the next agent; so does one that is dumped while paused."""
    for node in ("two", "home"):
        job = admin(world).start(f"interrupted-{node}", COUNTER, checkpoint=PORTABLE, constraints={"node": node})
        job.expect_counting()
        words = ("godwit", "job", "checkpoint", job.id)
        asking = world.home.start("checkpoint", *words, root=True, variables=admin(world).variables).process
        eventually("CRIU", lambda asking=asking: asking.poll() is not None or processes("/.godwit-criu/ld.so"), pause=0)
        world.daemons[node].kill()
        world.daemons[node].start()
        eventually("the job's log", job.lines, 90)
        job.expect_counting()
        job.do("pause")
        job.do("checkpoint", status=None)
        job.do("resume")
        job.expect_counting()


def private_job(world: World) -> None:
    """Under privacy, a user's job with a mounted folder has no network, and writes as its Unix user on each node."""
    shared = world.write("shared/log", "").parent
    account = pwd.getpwnam(USER)
    admin(world).run("access", "unix-users", "set", "ada", f"{account.pw_uid}:{account.pw_gid}")
    admin(world).run("access", "paths", "add", shared, "--writable")
    admin(world).run("access", "paths", "add", world.folder / "image.tar")
    admin(world).run("access", "enforce", "privacy")
    ada = Client(world, world.home, admin(world).variables | {"GODWIT_IDENTITY": f"{world.folder}/ada.pem"})
    mounts = [{"source": str(shared), "target": "/shared"}]
    job = ada.start("private", "exec 3>>/shared/log; echo kept >/tmp/f; " + COUNTER, checkpoint=PORTABLE, mounts=mounts)
    job.expect_counting()
    for node in ("two", "home", "one"):
        if job.summary()["node"] != node:
            admin(world).run("job", "migrate", job.id, "--to", node)
        job.expect_counting()
        interfaces = job.do("exec", "--", "sh", "-c", f"echo >>/tmp/f && echo >/shared/{node} && tail -n +3 /proc/net/dev")
        expect([line.split()[0] for line in interfaces.splitlines()] == ["lo:"], f"it has the interfaces {interfaces}")
        expect((shared / node).owner() == USER, f"its file from {node} is not the user's")
        expect((shared / node).stat().st_gid != 0x7000_0000, "its file has the group of other users' containers")


def lease(world: World) -> None:
    """Without a cgroup and without its agent, a job is stopped when its node's lease expires."""
    job = start_on(world, "two", "fenced", COUNTER + " # fenced", checkpoint=PORTABLE)
    shell = min(processes("sh", "# fenced"), key=lambda folder: int(folder.name))
    world.daemons["two"].process.send_signal(signal.SIGSTOP)
    world.cleanups.append(lambda: world.daemons["two"].process.send_signal(signal.SIGCONT))
    eventually("the job on another node", lambda: job.summary().get("node") in ("home", "one"), 120)
    expect((shell / "stat").read_text().rsplit(") ", 1)[1][0] == "T", "the job still runs on its old node")
    world.daemons["two"].process.send_signal(signal.SIGCONT)
    eventually("the end of the old container", lambda: not shell.exists(), 90)


CHECKS = [round_trip, checkpoint_and_restore, confinement, failed_dump, killed_agent, lease, private_job]
