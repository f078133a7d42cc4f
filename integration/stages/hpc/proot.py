"""An agent of the ordinary account where there are neither user namespaces nor Apptainer."""

import json
import os
import re
import signal
import subprocess
import time

from apptainer import NODE, control, datasets, files, limits, reuse
from expectations import eventually, expect
from machine import Machine, start_alone
from paths import REPOSITORY
from rootless_node import COUNTER, make_image, processes
from world import USER, World

# A file stands in for the setting of Ubuntu's kernel.
UBUNTU = """
mount -t tmpfs none /proc/sys/kernel
echo 1 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
"""
SITE = "ip link set lo up; echo 0 >/proc/sys/user/max_user_namespaces"
ONCE = {"limit": 0}
# Makes godwit-init see the Landlock version of Linux 6.1, so that it does not ask the kernel to restrict truncation.
OLD_LANDLOCK = """
#include <asm/unistd.h>
long __real_system_call(long, long, long, long, long, long);
long __wrap_system_call(long number, long a, long b, long c, long d, long e) {
    return number == __NR_landlock_create_ruleset && !a ? 2 : __real_system_call(number, a, b, c, d, e);
}
"""
TRUNCATE = """
import contextlib, os
with contextlib.suppress(PermissionError):
    os.truncate("kept", 0)
for mode in range(4):
    with contextlib.suppress(PermissionError):
        os.open("kept", mode | os.O_TRUNC)
open("/dev/shm/own", "w").truncate(3)
"""


def prepare(world: World) -> None:
    """The agent finds that only PRoot works, and says what it cannot do."""
    make_image(world)
    machine = Machine(world, SITE, home=world.user_home, has_user_namespace=True)
    report = machine.run("godwitd", "doctor", status=None)
    expect(re.search(r"feature.containers +PRoot", report), f"doctor does not choose PRoot: {report}")
    NODE.append(start_alone(machine, "site", 7430)[0])
    for said in (report, NODE[0].run("node", "show", "site")):
        expect("no security boundary" in said, f"there is no warning: {said}")


def ubuntu(world: World) -> None:
    """Where Ubuntu restricts user namespaces, `doctor` prints an AppArmor profile for this very program."""
    report = Machine(world, SITE + UBUNTU, home=world.user_home, has_user_namespace=True).run("godwitd", "doctor", status=None)
    expect(f'"{world.programs}/godwitd" flags=(unconfined) {{ userns, }}' in report, f"doctor said: {report}")


def containers(_: World) -> None:
    """Newer system calls see the image, the user has a name, and the program's exit ends the job with its code."""
    script = 'echo "$TEXT ${PROOT_TMP_DIR:-clean}"; stat -c %s /data/old/file; test -r /data/old/file && id -un; sleep 601 & exit 3'
    passwd = [{"text": "root:x:0:0::/:/bin/sh\n", "to": "/etc/passwd"}]
    job = NODE[0].start("plain", script, env={"TEXT": "$(id)"}, files=passwd, retries=ONCE)
    expect("exit code 3" in job.ended("failed")["message"], f"the exit code is lost: {job.summary()}")
    expect(job.lines() == ["$(id) clean", "13", USER], f"it printed {job.lines()}")
    expect(not processes("sleep", "601"), "a process outlives its job")


def node_programs(world: World) -> None:
    """A batch script runs the node's programs, with threads, processes and a step."""
    python = "import multiprocessing as m; print(m.Pool(2).map(abs, [-1, -2]))"
    script = world.write("batch/run.sh", f"#!/bin/bash\n#SBATCH -o out\nsrun python3 -c '{python}'\n")
    NODE[0].run("access", "scripts", "--on-nodes")
    NODE[0].run("access", "paths", "add", script.parent, "--user", "admin", "--writable")
    owner = script.stat()
    NODE[0].run("access", "unix-users", "set", "admin", f"{owner.st_uid}:{owner.st_gid}")
    NODE[0].run("slurm", "install", world.user_home / "slurm")
    said = NODE[0].host.run("env", "-C", script.parent, world.user_home / "slurm/sbatch", "--wait", script, status=None)
    output = script.parent / "out"
    expect(output.exists(), f"sbatch said: {said}")
    expect(output.read_text() == "[1, 2]\n", f"it printed {output.read_text()}")


def refusals(world: World) -> None:
    """A job fails where PRoot would silently use another directory, or leave a read-only mount writable."""
    inner = world.write("outer/inner/file", "").parent
    mounts = [{"source": str(inner.parent), "target": "/a"}, {"source": str(inner), "target": "/b", "readOnly": True}]
    for name, keys, words in (
        ("nowhere", {"mounts": mounts[1:], "workingDirectory": "/b/missing"}, "/b/missing"),
        ("nested", {"mounts": mounts}, "PRoot, which cannot keep"),
    ):
        job = NODE[0].start(name, "true", retries=ONCE, **keys)
        said = json.dumps(job.ended("failed")) + job.do("logs", status=None)
        expect(words in said, f"the failure is not explained: {said}")


def read_only(world: World) -> None:
    """A job with a read-only mount is told what PRoot does not protect."""
    mounts = [{"source": str(world.write("protected/file", "").parent), "target": "/a", "readOnly": True}]
    job = NODE[0].start("warned", "true", mounts=mounts)
    job.ended()
    expect("mode and times" in " ".join(job.do("show").split()), f"there is no warning: {job.do('show')}")
    plain = NODE[0].start("plain-warned", "true")
    plain.ended()
    expect("mode or times" in " ".join(plain.do("explain").split()), f"there is no warning: {plain.do('explain')}")


def old_kernel(world: World) -> None:
    """Before Linux 6.2, too, a job can truncate only the files that it may write."""
    kept, own = world.write("old/kept", "data"), world.write("old/shm/own", "")
    sources = [world.write("old/landlock.c", OLD_LANDLOCK), *REPOSITORY.glob("Sources/Programs/godwit-init/*.c")]
    init = kept.with_name("init")
    options = ["-ffreestanding", "-fno-stack-protector", "-nostdlib", "-static", "-Wl,--wrap=system_call"]
    subprocess.run(["cc", *options, "-o", init, *sources], check=True)
    init.chmod(0o755)
    traced = [init, "--traced", kept.parent, "/dev/shm", "--", "--search", "/usr/bin/python3", "-c", TRUNCATE]
    NODE[0].host.run("env", "PROOT_NO_SECCOMP=1", "proot", "-b", f"{own.parent}:/dev/shm", *traced)
    expect(kept.read_text() == "data", "a read-only file was truncated")
    expect(own.stat().st_size == 3, "a writable file was not truncated")


def stop_all(_: World) -> None:
    """`stop.allProcesses` reaches the job's processes, and not those of another job."""
    neighbour = NODE[0].start("neighbour", COUNTER)
    job = NODE[0].start("all", f"(trap 'echo bye; exit' TERM; {COUNTER}) & wait", stop={"allProcesses": True})
    job.expect_counting()
    job.do("cancel")
    job.ended("cancelled")
    expect("bye" in job.lines(), "the child got no signal")
    neighbour.expect_counting()


def killed(world: World) -> None:
    """A job whose PRoot or init is killed fails, leaves no process, and changes no file of the node."""
    outside = world.user_home / "outside"
    for name, program, script in (
        ("tracer", "/usr/bin/proot", f"echo up; while :; do echo >{outside}; done 2>&-"),
        ("init", "/.godwit-init", "echo up; while kill -0 $PPID; do sleep 0.1; done"),
    ):
        eventually("the end of earlier jobs", lambda: not processes("/usr/bin/proot"))
        job = NODE[0].start(name, script, retries=ONCE, checkpoint={"recovery": "fail"})
        eventually("a line", job.lines)
        os.kill(int(processes(program)[0].name), signal.SIGKILL)
        job.ended("failed")
        expect(not processes("sh", script), "a process outlives its job")
    expect(not outside.exists(), "the job wrote outside its container")


def throttled(_: World) -> None:
    """A CPU limit holds, and the programs that start meanwhile see the image. A progress file is read."""
    script = "echo 3/10 >/tmp/done; while cat /data/old/file >/dev/null; do :; done"
    began = time.monotonic()
    job = NODE[0].start("slow", script, resources={"cpus": 0.1, "cpuLimit": 0.1}, progress={"file": "/tmp/done"})
    eventually("CPU time", lambda: float(job.summary().get("consumedCpuSeconds", 0)) > 1.5, 90, pause=1)
    expect(time.monotonic() - began > 10, "the job exceeds its limit")
    eventually("the progress", lambda: re.search(r"\b30 ?%", job.do("show")))


CHECKS = [ubuntu, containers, files, refusals, read_only, old_kernel, control, stop_all, killed, throttled]
CHECKS += [reuse, datasets, limits, node_programs]
