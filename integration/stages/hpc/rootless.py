"""One agent of an ordinary account, without cgroups: containers, limits, deadlines and restarts."""

import json
import os
import pwd
import re
import shutil
import signal
import time
from pathlib import Path

from expectations import eventually, expect, expect_in_time, note
from paths import WORKLOADS
from rootless_node import COUNTER, Client, expect_datasets, expect_reuse, make_image, processes, set_subordinate_ids
from world import USER, World

SPIN = "while :; do :; done"
# Uses so many hundredths of a second of CPU time.
WORK = 'while read -r _ _ _ _ _ _ _ _ _ _ _ _ _ u s _ </proc/$$/stat && [ $((u + s)) -lt {} ]; do :; done'


def client(world: World) -> Client:
    return Client(world, world.login, {})


def restart(world: World, number: int = signal.SIGKILL) -> None:
    world.daemons["agent"].kill(number)
    world.daemons["agent"].start()
    eventually("the agent", lambda: client(world).ask("status"))


def lacks(world: World) -> set[str]:
    rows = client(world).ask("node", "show", "mine")["node"]["capabilities"]
    return {row["name"] for row in rows if not row.get("isPresent") and row.get("cost") and row.get("remedy")}


def prepare(world: World) -> None:
    """`godwitd init` and `run` need no option, and the command line finds the agent."""
    make_image(world)
    set_subordinate_ids(world, present=False)
    world.home.run("mount", "-t", "tmpfs", "tmpfs", "/dev/shm", root=True)
    # As on a machine where root uses Podman.
    world.home.run("sh", "-c", "mount -t tmpfs tmpfs /run && mkdir -m 700 /run/containers", root=True)
    world.home.run("mount", "-t", "tmpfs", "tmpfs", "/usr/src", root=True)
    world.login.run("godwitd", "init", "--name", "mine")
    world.login.start("agent", "godwitd", "run")
    eventually("the agent", lambda: client(world).ask("status"))
    for path in (".config/godwitd/agent.yaml", ".config/godwitd/node.pem", ".local/state/godwit/state/state"):
        expect((world.user_home / path).exists(), f"~/{path} is missing")


def missing_features(world: World) -> None:
    """`doctor` and `node show` list what is missing, and jobs that need it wait and say so."""
    rows = json.loads(world.login.run("godwitd", "doctor", "-o", "json"))
    missing = {row["name"] for row in rows if not row["isPresent"] and row["name"].startswith("feature.")}
    expect(missing == {"feature.cgroups", "feature.userIDs", "feature.checkpoints"}, f"doctor misses {missing}")
    expect(missing <= lacks(world), f"node show misses {lacks(world)}")
    for keys, words in (({"user": "1000"}, "`user`"), ({"checkpoint": {"interval": "1m"}}, "`checkpoint.portable`")):
        job = client(world).start(f"needs-{next(iter(keys))}", "id", **keys)
        eventually(f"a reason with {words}", lambda job=job, words=words: words in job.do("explain") + job.do("show"))


def containers(world: World) -> None:
    """A job has its files, mounts, output, exit code and `exec`, and can delete a folder of its image."""
    shared = world.write("shared/in", "mounted\n").parent
    script = "cat /shared/in /given; id -u >/shared/out; rm -r /data/old; mkdir /data/old /out; echo x >/out/x; exit 3"
    job = client(world).start(
        "files",
        script,
        mounts=[{"source": str(shared), "target": "/shared"}],
        files=[{"text": "given\n", "to": "/given"}],
        output={"paths": ["/out/x"], "to": str(world.user_home / "results")},
        retries={"limit": 0},
    )
    expect("exit code 3" in job.ended("failed")["message"], f"the exit code is not 3: {job.summary()}")
    expect(job.do("logs") == "mounted\ngiven\n", f"the job printed {job.do('logs')!r}")
    expect((shared / "out").owner() == USER, "the job's file is not the user's")
    eventually("the output", lambda: list((world.user_home / "results").rglob("x")))
    counter = client(world).start("entered", COUNTER)
    counter.expect_counting()
    expect(counter.do("exec", "--", "cat", "/data/old/file") == "of the image\n", "exec saw another file")
    refusal = counter.do("checkpoint", status=None)
    expect("checkpoint.portable" in refusal, f"the checkpoint said: {refusal}")
    counter.expect_counting()


def image_formats(world: World) -> None:
    """Images from a layout, `docker save` and a registry run, with whiteouts and files of several owners."""
    layout, saved = world.folder / "layout", world.folder / "saved.tar"
    script = "umoci init --layout layout; umoci new --image layout:v; umoci raw add-layer --image layout:v image.tar; "
    script += "mkdir -p second/old; echo replaced >second/old/new; umoci insert --opaque --image layout:v second /data; "
    script += "skopeo --insecure-policy copy oci:layout:v docker-archive:saved.tar; chmod -R a+rX layout saved.tar; "
    script += "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=registry "
    script += "-addext subjectAltName=IP:127.0.0.1 -keyout registry.key -out registry.crt"
    world.home.run("sh", "-ec", script, root=True)
    world.login.start("registry", "python3", WORKLOADS / "registry.py", world.folder, root=True)
    eventually("the registry", (world.folder / "address").exists)
    server = (world.folder / "address").read_text().strip()
    world.write(f".config/containers/certs.d/{server}/ca.crt", (world.folder / "registry.crt").read_text())
    images = {"pulled": {"registry": f"{server}/app:v"}, "layout": {"ociLayout": str(layout)}, "saved": {"ociArchive": str(saved)}}
    for name, image in images.items():
        job = client(world).start(name, "cat /data/old/*", image=image)
        job.ended()
        expect(job.lines() == ["replaced"], f"the job printed {job.lines()}")


def foreign_folder(world: World) -> None:
    """A job can write to /tmp of a root file system that belongs to another user."""
    client(world).start("foreign", "echo x >/tmp/x", image={"rootfs": str(world.folder / "image")}).ended()


def node_programs(world: World) -> None:
    """A job can run among the node's own programs, and cannot write to a file system below them."""
    client(world).run("access", "unix-users", "set", "admin", "{0.pw_uid}:{0.pw_gid}".format(pwd.getpwnam(USER)))
    client(world).run("access", "scripts", "--on-nodes")
    job = client(world).start("native", "uname && ! touch /usr/src/file", image={"rootfs": "/"})
    job.ended()
    expect(job.do("logs") == "Linux\n", f"the job printed {job.do('logs')!r}")


def cpu_time(world: World) -> None:
    """The CPU time of short children is counted, and a limit holds, also while no agent runs."""
    job = client(world).start("children", f"for i in 1 2 3 4 5; do sh -c '{WORK.format(20)}'; done")
    used = job.ended()["consumedCpuSeconds"]
    expect(0.95 <= used <= 1.5, f"the job used 1 s, and the agent counted {used} s")
    job = client(world).start("limited", f"echo; {SPIN} # limited", resources={"cpus": 0.2, "cpuLimit": 0.2})
    eventually("the start", job.lines)
    stat = processes("sh", "# limited")[0] / "stat"
    world.daemons["agent"].kill()
    began, before = time.monotonic(), ticks(stat)
    eventually("half a second of CPU time", lambda: ticks(stat) >= before + 50, pause=0.02)
    share = (ticks(stat) - before) / 100 / (time.monotonic() - began)
    restart(world)
    note(f"a limit of 0.2 vCPUs gave {share:.3f}")
    expect(share < 0.24, f"the job got {share:.2f} vCPUs")


def ticks(stat: Path) -> int:
    return sum(map(int, stat.read_text().rsplit(")", 1)[1].split()[11:13]))


def deadline(world: World) -> None:
    """A job meets its deadline beside one with many busy processes, which is confined meanwhile."""
    cpus = os.sched_getaffinity(0)
    script = f"i=0; while [ $((i+=1)) -le {8 * len(cpus)} ]; do {SPIN} & done; echo; wait # greedy"
    eventually("the greedy job", client(world).start("greedy", script).lines)
    greedy = int(processes("sh", "# greedy")[-1].name)
    job = client(world).start("due", WORK.format(300), objective={"cpuTime": "4s", "deadline": "60s"})
    if len(cpus) > 1:
        eventually("fewer CPUs for the greedy job", lambda: os.sched_getaffinity(greedy) < cpus)
    summary = job.ended()
    expect_in_time("the job", 60 + summary["endedUnixSeconds"] - summary["deadlineUnixSeconds"], 60)
    eventually("all CPUs for the greedy job", lambda: os.sched_getaffinity(greedy) == cpus)


def memory(world: World) -> None:
    """A job that exceeds its memory limit is killed, and told so."""
    job = client(world).start(
        "hungry", "{ head -c 200000000 /dev/zero; sleep 60; } | tail", resources={"memory": "32MiB"}, retries={"limit": 0}
    )
    job.ended("failed")
    expect("memory" in job.do("explain"), f"the history does not name memory: {job.do('explain')}")


def reuse(world: World) -> None:
    """Tasks that share a container have their own exit code, memory limit and time limit."""
    expect_reuse(client(world))


def datasets(world: World) -> None:
    """A job reads a dataset, which is read-only, and its output becomes a version."""
    expect_datasets(client(world), "scans")


def adoption(world: World) -> None:
    """The next agent takes over a running and a paused job, and can enter, resume and stop them."""
    running, paused = (client(world).start(name, COUNTER) for name in ("running", "paused"))
    for job in (running, paused):
        job.expect_counting()
    paused.do("pause")
    eventually("the pause", lambda: paused.summary()["state"] == "paused" or "paused" in paused.do("show"))
    restart(world)
    count = len(paused.lines())
    running.expect_counting()
    expect(len(paused.lines()) == count, "the paused job has run")
    expect(running.do("exec", "--", "id", "-u") == "0\n", "exec does not work after the restart")
    paused.do("resume")
    paused.expect_counting()
    for job in (running, paused):
        job.do("cancel")
        job.ended("cancelled")
    containers = world.user_home / ".local/state/godwit/state/containers"
    eventually("the removal of the containers", lambda: not list(containers.iterdir()))


def subordinate_ids(world: World) -> None:
    """With a range in /etc/subuid, jobs run as other users, and the image's files keep their owners."""
    eventually("the end of all containers", lambda: not processes(f"{world.programs}/godwit-shim"))
    set_subordinate_ids(world, present=True)
    # The image that is cached has only one owner.
    world.home.run("tar", "--append", "--file", "image.tar", "--directory", "image", "./tmp", root=True)
    restart(world, signal.SIGTERM)
    expect("feature.userIDs" not in lacks(world), "the node still lacks user IDs")
    job = client(world).start("other", "id -u; stat -c %u /data/old/file; mkdir -m 700 /tmp/d; >/tmp/d/f", user="1000")
    job.ended()
    expect(job.lines() == ["1000", "1000"], f"the job printed {job.lines()}")
    expect_datasets(client(world), "mapped", user="1000")
    containers = world.user_home / ".local/state/godwit/state/containers"
    eventually("the removal of the container", lambda: not list(containers.iterdir()))


def no_namespaces(world: World) -> None:
    """Without user namespaces, Apptainer and PRoot, `doctor` says that no container can run, and why."""
    script = "echo 0 >/proc/sys/user/max_user_namespaces; exec setpriv --reuid 4000 --regid 4000 --clear-groups "
    if proot := shutil.which("proot"):
        world.home.run("mount", "--bind", "/dev/null", proot, root=True)
    folder = world.folder / "restricted"
    folder.mkdir()
    os.chown(folder, 4000, 4000)
    (world.folder / "ids").write_text("0 0 65536\n")
    enter = 'unshare --user sh -c \'read _ <"$0"; exec sh -c "$1"\' "$1" "$2" & '
    enter += 'until [ "$(readlink /proc/$!/ns/user)" != "$(readlink /proc/$$/ns/user)" ]; do :; done; '
    enter += 'cat ids >/proc/$!/uid_map; cat ids >/proc/$!/gid_map; echo >"$1"; wait $!'
    os.mkfifo(world.folder / "go")
    words = ("sh", "-c", enter, "sh", world.folder / "go", script + f"env HOME={folder} godwitd doctor")
    said = world.home.run(*words, root=True, status=1)
    expect(re.search(r"MISSING +feature.containers +cannot make a user namespace", said), f"doctor said: {said}")


CHECKS = [
    missing_features,
    containers,
    image_formats,
    foreign_folder,
    node_programs,
    cpu_time,
    deadline,
    memory,
    reuse,
    datasets,
    adoption,
    subordinate_ids,
    no_namespaces,
]
