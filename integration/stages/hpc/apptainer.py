"""An agent of the ordinary account where user namespaces are off, and the site has a setuid Apptainer."""

import json
import re
import signal

from expectations import eventually, expect
from gpu.stand_in import Driver
from gpus import SHOW_GPUS, install_driver
from machine import Machine, build_sif, expect_sif_runs, find_apptainer, start_alone
from rootless_node import COUNTER, Client, expect_datasets, expect_reuse, make_image, processes
from world import World

# Apptainer accepts a setuid starter only below the prefix that it was built for. That exists in this namespace alone.
SITE = """
prefix=$("$1/bin/apptainer" buildcfg | sed -n 's/^PREFIX=//p')
top=${prefix#/} && mount -t tmpfs -o mode=755 none "/${top%%/*}"
mkdir -p "$prefix"/{bin,lib,libexec,var/apptainer/mnt/session}
cp "$1/bin/apptainer" "$prefix/bin" && cp -r "$1/libexec/apptainer" "$prefix/libexec" && cp -r "$1/etc" "$prefix"
mount --bind "$1/lib" "$prefix/lib"
install -m 4755 "$prefix"/libexec/apptainer/bin/starter{,-suid}
ln -s "$prefix/bin/apptainer" "$2/apptainer"
ip link set lo up
echo 0 >/proc/sys/user/max_user_namespaces
"""
NODE: list[Client] = []


def prepare(world: World) -> None:
    """The agent finds that only Apptainer works."""
    make_image(world)
    program = find_apptainer(world)
    build_sif(world, program)
    machine = Machine(world, SITE, program.parents[1], world.programs, home=world.user_home, has_user_namespace=True)
    machine.run("unshare", "--user", "true", status=1)
    report = machine.run("godwitd", "doctor", status=None)
    expect(re.search(r"feature.containers +Apptainer", report), f"doctor does not choose Apptainer: {report}")
    machine.own_variables = install_driver(world)
    NODE.append(start_alone(machine, "site", 7430)[0])


def containers(world: World) -> None:
    """A container has its own processes, name and exact environment, and its exit code arrives."""
    script = 'echo "$TEXT"\nread -r h </proc/sys/kernel/hostname; echo "$h $$ ${APPTAINER_NAME:-clean}"; exit 3'
    job = NODE[0].start("plain", script, env={"TEXT": '$(id) "a,b'}, retries={"limit": 0})
    expect("exit code 3" in job.ended("failed")["message"], f"the exit code is lost: {job.summary()}")
    text, (name, pid, mark) = job.lines()[0], job.lines()[1].split()
    expect((text, name, mark) == ('$(id) "a,b', "plain", "clean") and int(pid) < 100, f"it printed {job.lines()}")
    expect_sif_runs(NODE[0], world.folder / "image.sif")
    said = NODE[0].run("run", "-i", world.folder / "image.sif", "typed", text="")
    expect("typed" in said, f"`run -i` gave {said!r}")
    job = NODE[0].start(
        "own",
        "cat /etc/debian_version",
        image={"rootfs": str(world.folder / "image")},
        mounts=[{"source": "/etc", "target": "/etc", "readOnly": True}],
    )
    job.ended()


def files(world: World) -> None:
    """Inputs and mounts arrive, the image stays as it is, and only what the job wrote is output."""
    shared = world.write("a,b:c/given", "mounted\n").parent
    script = (
        "cat /in/text /shared/given >new; echo more >>file; echo back >/shared/back; echo t >/tmp/t; "
        "mkdir -p /out/closed; echo o >/out/o; echo no >/lib64/x || echo read-only"
    )
    keys = {
        "workingDirectory": "/data/old",
        "files": [{"text": "given\n", "to": "/in/text"}],
        "mounts": [{"source": str(shared), "target": "/shared"}],
    }
    for name, paths in (("first", ["/data/old/*", "/out"]), ("second", [{"path": path, "optional": True} for path in ("/data/old/*", "/etc/*")])):
        output = world.user_home / name
        job = NODE[0].start(
            name, script if name == "first" else "cat file", output={"to": str(output), "paths": paths}, **keys
        )
        job.ended()
    stored = {name: (world.user_home / "first" / name).read_text() for name in ("new", "file", "out/o", "stdout")}
    wanted = {"new": "given\nmounted\n", "file": "of the image\nmore\n", "out/o": "o\n", "stdout": "read-only\n"}
    expect(stored == wanted and (shared / "back").exists(), f"the output is {stored}")
    left = sorted(path.name for path in (world.user_home / "second").glob("[!.]*"))
    expect(
        left == ["stderr", "stdout"] and job.lines() == ["of the image"], f"the second job has {left}, {job.lines()}"
    )


def failed_start(world: World) -> None:
    """What Apptainer refuses fails the job with its words, and so does a key that it cannot honour."""
    closed = world.write("closed/file", "").parent
    mounts = [{"source": str(closed), "target": "/a"}]
    for name, keys, words in (
        ("nowhere", {"mounts": mounts, "workingDirectory": "/a/missing"}, "Apptainer could not start"),
        ("limited", {"ulimits": {"nofile": 100}}, "does not support `ulimits`"),
    ):
        job = NODE[0].start(name, "true", retries={"limit": 0}, **keys)
        expect(words in json.dumps(job.ended("failed")), f"the failure is not explained: {job.summary()}")


def control(world: World) -> None:
    """A job outlives its agent, pauses, runs further programs, and hears its stop signal."""
    job = NODE[0].start("counter", "trap 'echo bye >&2; exit 0' TERM; echo up >/tmp/mark; " + COUNTER)
    job.expect_counting()
    world.daemons["site"].kill(signal.SIGKILL)
    world.daemons["site"].start()
    eventually("the agent", job.summary)
    job.expect_counting()
    job.do("pause")
    shell = processes("sh", "/tmp/mark")[0]
    # After vfork, a shell waits for its stopped child in state D.
    eventually("the pause", lambda: (shell / "stat").read_text().split()[2] in "TtD")
    job.do("resume")
    job.expect_counting()
    expect(job.do("exec", "--", "sh", "-c", "cat /tmp/mark; exit 4", status=4) == "up\n", "`job exec` sees other files")
    said = NODE[0].run("job", "exec", "-it", job.id, "--", "sh", "-c", "read -r a </dev/tty; echo got $a", text="b\r")
    expect("got b" in said, f"the terminal gave {said!r}")
    # The command of `scancel --full --signal`, with a signal that does nothing.
    said = job.do("exec", "--", "/bin/sh", "-c", "kill -0 -1", status=None)
    expect("cannot be sent" in said, f"a signal to all of the user's processes gave {said!r}")
    job.do("cancel")
    job.ended("cancelled")
    expect("bye" in job.do("logs", status=None), "the stop signal did not arrive")
    eventually("the end of its processes", lambda: not processes("sh", "/tmp/mark"))
    said = NODE[0].run("run", "-i", world.folder / "image.tar", "cat", text="typed\n")
    expect("typed" in said, f"`run -i` gave {said!r}")


def gpu_jobs(world: World) -> None:
    """A job gets its device and loads the driver, also in a SIF image; a renamed device is refused."""
    job = NODE[0].start("renamed", "true", resources={"gpus": 1}, retries={"limit": 0})
    expect("hostPath" in json.dumps(job.ended("failed")), f"the failure is not explained: {job.summary()}")
    driver = Driver(world.folder, "node")
    file = driver.folder / "cdi/nvidia.json"
    devices = [{"name": uuid, "containerEdits": {"deviceNodes": [{"path": "/dev/fuse"}]}} for uuid in driver.uuids]
    file.write_text(json.dumps(json.loads(file.read_text()) | {"devices": devices}))
    for name, keys in (("gpu", {}), ("gpu-sif", {"image": str(world.folder / "image.sif")})):
        NODE[0].start(name, f"{SHOW_GPUS}; test -c /dev/fuse", resources={"gpus": 1}, **keys).ended()


def reuse(_: World) -> None:
    """Tasks that share a container have their own exit code, memory limit and time limit."""
    expect_reuse(NODE[0])


def datasets(_: World) -> None:
    """A job reads a dataset, which is read-only, and its output becomes a version."""
    expect_datasets(NODE[0], "scans")


def limits(world: World) -> None:
    """CPU time is counted, and only the job's own memory counts against its limit."""
    job = NODE[0].start("busy", "while :; do :; done", resources={"memory": "8MiB"})
    eventually("CPU time", lambda: float(job.summary().get("consumedCpuSeconds", 0)) > 1, 90)
    job.do("cancel", "--grace", "1ms")
    job = NODE[0].start("greedy", "tail /dev/zero", resources={"memory": "32MiB"}, retries={"limit": 0})
    expect("memory" in json.dumps(job.ended("failed")).lower(), f"it did not run out of memory: {job.summary()}")
    left = world.user_home / ".local/state/godwit/state/containers"
    eventually("the removal of the containers' roots", lambda: not list(left.glob("*/layer")), 90)


CHECKS = [containers, files, failed_start, control, gpu_jobs, reuse, datasets, limits]
