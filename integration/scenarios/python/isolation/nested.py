"""NestedContainers: the real Apptainer in ada's batch scripts."""

import functools
import json
import os
import re
import subprocess
from pathlib import Path

from cluster import ADMINISTRATOR, USER, Cluster
from engines import lab
from engines.slurm_commands import Shell
from expectations import eventually, expect, note

APPTAINER = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "godwit/apptainer"
# The form of the line in Nextflow's `.command.run`.
LAUNCH = """
nxf_launch() {
    set +u; env - PATH="$PATH" ${TMP:+APPTAINERENV_TMP="$TMP"} apptainer exec --no-home --pid -B "$PWD" \\
        ../tool.sif /bin/sh -c "cd $PWD; /bin/sh -ue .command.sh"
}
nxf_launch
"""
PYTHON = "#GODWIT nestedContainers=true\nunshare -r --mount /usr/bin/python3 .command.sh"
# No single file exceeds the limit. Python's own mmap would keep a descriptor.
MAP_FILES = """
import ctypes, mmap, tempfile, time
for _ in range(16):
    with tempfile.TemporaryFile(dir="/tmp") as file:
        file.write(bytes(4 << 20))
        ctypes.CDLL(None).mmap(None, 4096, mmap.PROT_READ, mmap.MAP_SHARED, file.fileno(), None)
time.sleep(600)
"""


@functools.cache
def prepare(cluster: Cluster) -> None:
    """Puts Apptainer and an image into the shared folder, and has the node allow nested containers."""
    shared, root = lab.shared(cluster), cluster.folder / "tool"
    subprocess.run(["cp", "-a", APPTAINER, shared], check=True)
    root.mkdir()
    (root / "name").write_text("from the image\n")
    libraries = re.findall(r"(/\S+) \(0x", subprocess.check_output(["ldd", "/bin/cat"], text=True))
    programs = [f"/bin/{name}" for name in ("sh", "cat", "sleep", "head", "rm")]
    subprocess.run(["cp", "--parents", "--dereference", *programs, *libraries, root], check=True)
    subprocess.run([APPTAINER / "bin/apptainer", "--silent", "build", shared / "tool.sif", root], check=True)
    cluster.ingress.kill()
    cluster.ingress.start("limits.nestedContainers=true")
    shell = script(cluster, "#GODWIT nestedContainers=true\ntrue")
    eventually("the node's permission", lambda: shell("sbatch run"))


def script(cluster: Cluster, text: str, step: str = "") -> Shell:
    shell = Shell(cluster)
    (shell.folder / "run").write_text(f"#!/bin/bash\n#SBATCH -o out\n{text}\n")
    (shell.folder / ".command.sh").write_text(step)
    return shell


def start(shell: Shell) -> str:
    shell.cluster.jobs.append(shell("PATH=$PATH:$PWD/../apptainer/bin sbatch --parsable run"))
    return shell.cluster.jobs[-1]


def await_output(shell: Shell, text: str) -> None:
    eventually("the output", lambda: expect(text in (said := shell("cat out")), said) or True)


def await_state(cluster: Cluster, job: str, state: str) -> dict:
    return eventually(
        f"the state {state}",
        lambda: (found := cluster.ask("job", "show", job, user="ada")["job"])["state"] == state and found,
        90,
    )


def refused(cluster: Cluster) -> None:
    """By default the submission names the setting, and a script that does not ask gets no namespace."""
    for text in (LAUNCH, "/opt/bin/singularity -q run a.sif", "python -m snakemake --deployment-method 'apptainer'"):
        said = script(cluster, text)("sbatch run", status=1)
        expect("limits.nestedContainers" in said, said)
    script(cluster, "echo try apptainer exec; which apptainer")("sbatch run")
    shell = script(cluster, "#GODWIT nestedContainers=false\nunshare --user true && apptainer exec a.sif true")
    start(shell)
    await_output(shell, "not permitted")


def nextflow_step(cluster: Cluster) -> None:
    """A step runs in its SIF image, and writes its result as the user."""
    prepare(cluster)
    shell = script(cluster, LAUNCH + "echo status $?", "cat /name >result")
    start(shell)
    await_output(shell, "status 0")
    shell.expect("cat result; stat -c %u result", f"from the image\n{lab.UID}")


def never_entered(cluster: Cluster) -> None:
    """Commands and checkpoints are refused, also by a new agent; pausing and cancelling work."""
    prepare(cluster)
    shell = script(cluster, LAUNCH, "echo started; sleep 600")
    job = start(shell)
    await_output(shell, "started")
    cluster.ingress.kill()
    cluster.ingress.start()

    def is_refused(verb: str, *words: str) -> bool:
        done = cluster.attempt("job", verb, job, *words, user="ada")
        expect(done.returncode != 0 and "containers of its own" in done.stderr, done.stdout + done.stderr)
        return True

    eventually("the refusal", lambda: is_refused("exec", "--", "true"))
    is_refused("checkpoint")
    for verb in ("pause", "resume", "cancel"):
        cluster.godwit("job", verb, job, user="ada")
    eventually("the removal", lambda: not list((cluster.ingress.folder / "state/containers").iterdir()))
    expect("batch jobs" in (said := shell("srun --pty apptainer exec a.sif true", status=1)), said)


def bounds(cluster: Cluster) -> None:
    """The job gets no network or cgroup namespace, and a job that would run as root is refused."""
    prepare(cluster)
    loop = "for kind in mount net cgroup; do unshare -r --$kind true 2>/dev/null; printf '%s ' $kind $?; done"
    shell = script(cluster, f"#GODWIT nestedContainers=true\n{loop}")
    start(shell)
    await_output(shell, "mount 0 net 1 cgroup 1")
    document = {"name": "as-root", "image": cluster.image(), "command": ["/web"], "nestedContainers": True}
    for user in (USER, ADMINISTRATOR):
        done = cluster.attempt("job", "submit", "-", text=json.dumps(document), user=user)
        expect(done.returncode != 0 and "and not as root" in done.stderr, done.stdout + done.stderr)


def stuck_server(cluster: Cluster) -> None:
    """A job whose own FUSE server is stuck ends with its script, and a new agent can cancel it."""
    prepare(cluster)
    program = Path(__file__).with_name("stuck_fuse.py").read_text()
    shell = script(cluster, PYTHON, program)
    waiting = start(shell)
    await_output(shell, "stuck")
    ending = script(cluster, PYTHON + " detach &\nuntil grep -qx stuck out; do sleep 0.2; done", program)
    await_state(cluster, start(ending), "completed")
    # The connection of the job that still runs is left alone.
    shell.expect("cat out", "stuck")
    cluster.ingress.kill()
    cluster.ingress.start()
    eventually("the request", lambda: cluster.godwit("job", "cancel", waiting, "--grace", "1s", user="ada") or True)
    await_state(cluster, waiting, "cancelled")


def disk_limit(cluster: Cluster) -> None:
    """A deleted file that a nested container keeps open or mapped counts against the job's disk limit."""
    prepare(cluster)
    step = "exec 3>/tmp/large; rm /tmp/large; head -c 64M /dev/zero >&3; sleep 600"
    for launch, program in ((LAUNCH, step), (PYTHON, MAP_FILES)):
        job = start(script(cluster, "#GODWIT resources.disk=16MiB\n" + launch, program))
        message = await_state(cluster, job, "failed")["message"]
        expect("disk" in message, message)
    logs = "".join((node.folder / "agent.log").read_text() for node in cluster.nodes.values())
    expect("hide deleted files" in logs, "no agent has warned of what nested containers allow")


CHECKS = [refused]
if APPTAINER.exists():
    CHECKS += [nextflow_step, never_entered, bounds, stuck_server, disk_limit]
else:
    note("not tried: Apptainer (install micromamba, and run integration/scenarios/python/isolation/install-apptainer)")
