"""ProgressAndUsage: each program stops at a known point of its work, which Godwit must then show."""

import functools
from pathlib import Path
from typing import Any

from cluster import Cluster, python_root, user_folder
from engines import lab
from expectations import eventually, expect, expect_equal, note

MIB = 1 << 20
NESTED_BARS = """
import time, tqdm
for epoch in tqdm.trange(4, mininterval=0):
    for batch in tqdm.trange(10, mininterval=0):
        time.sleep(600 if (epoch, batch) == (1, 9) else 0.01)
"""
SINGLE_BAR = """
import time, tqdm
for step in tqdm.trange(8, mininterval=0):
    time.sleep(600 if step == 3 else 0.01)
"""
# Holds 100 MiB, and leaves twice as much in the file cache.
MEMORY_USER = """
import resource, time
held = b"x" * (100 << 20)
with open("/work/cached", "wb") as file:
    for _ in range(200):
        file.write(held[: 1 << 20])
while time.process_time() < 3:
    pass
print(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss * 1024)
"""


@functools.cache
def python_image(cluster: Cluster) -> dict[str, str]:
    cluster.allow_paths()
    return {"rootfs": str(python_root(cluster))}


def work_folder(cluster: Cluster) -> Path:
    return user_folder(cluster.folder / "work")


def run_python(cluster: Cluster, name: str, program: str, **keys: Any) -> None:
    mounts = [
        {"source": "/usr", "target": "/usr", "readOnly": True},
        {"source": str(work_folder(cluster)), "target": "/work", "readOnly": False},
    ]
    command = ["/usr/bin/python3", "-c", program]
    cluster.submit(name, image=python_image(cluster), command=command, mounts=mounts, **keys)


def run_isolated(cluster: Cluster, name: str, script: str, **keys: Any) -> None:
    lab.image(cluster)
    image = cluster.image(cluster.folder / "tools")
    cluster.submit(name, image=image, command=["/bin/bash", "-c", f"{script}; sleep 600"], **keys)


def progress(cluster: Cluster, name: str) -> float:
    return cluster.ask("job", "show", name)["job"].get("progress", 0)


def await_progress(cluster: Cluster, name: str, fraction: float) -> None:
    eventually(f"the progress {fraction} of {name}", lambda: progress(cluster, name) == fraction)


def await_history(cluster: Cluster, name: str, words: str) -> None:
    eventually(f"'{words}' in the history of {name}", lambda: words in str(cluster.ask("job", "explain", name)))


def patterns(cluster: Cluster) -> None:
    """Progress is read beside a pattern that would backtrack for ever, and continues after a migration and a restart."""
    flood = "while sleep 0.1; do printf '%02000d\\n' 1 2 3 4 5 6 7 8 9; done"
    run_isolated(cluster, "costly", flood, progress={"pattern": r"(\d+)+x"})
    script = "for i in 1 2 3; do echo epoch $i/4; until [ -e /tmp/$i ]; do sleep 0.2; done; done"
    run_isolated(cluster, "epochs", script, progress={"pattern": r"epoch (\d+)/(\d+)"})
    await_progress(cluster, "epochs", 0.25)
    (other,) = set(cluster.nodes) - {cluster.ask("job", "show", "epochs")["job"]["node"]}
    cluster.godwit("job", "migrate", "epochs", "--to", other)
    expect_equal("the progress after a migration", progress(cluster, "epochs"), 0.25)
    cluster.godwit("job", "exec", "epochs", "--", "touch", "/tmp/1")
    await_progress(cluster, "epochs", 0.5)
    cluster.nodes[other].kill()
    cluster.nodes[other].start()
    eventually("an exec", lambda: cluster.attempt("job", "exec", "epochs", "--", "touch", "/tmp/2").returncode == 0)
    await_progress(cluster, "epochs", 0.75)


def bars(cluster: Cluster) -> None:
    """A bar of tqdm counts before its line ends, and of nested bars the outer one counts."""
    run_python(cluster, "single", SINGLE_BAR, progress={"pattern": "tqdm"})
    run_python(cluster, "nested", NESTED_BARS, progress={"pattern": "tqdm"})
    await_progress(cluster, "single", 0.375)
    await_progress(cluster, "nested", 0.25)


def files(cluster: Cluster) -> None:
    """Files and redirected output are read, but not a FIFO, a file of the node, or one that the job may not read."""
    for name, mode in (("open", 0o644), ("closed", 0o600)):
        (work_folder(cluster) / name).write_text("0.9\n")
        (work_folder(cluster) / name).chmod(mode)
    file = {"file": "/tmp/done"}
    run_isolated(cluster, "link", f"ln -s {work_folder(cluster)}/open /tmp/done; echo linked", progress=file)
    run_isolated(cluster, "fifo", "mkfifo /tmp/done", progress=file)
    run_python(cluster, "closed", "import time; time.sleep(600)", progress={"file": "/work/closed"})
    await_history(cluster, "fifo", "not a regular file")
    await_history(cluster, "closed", "cannot be read")
    eventually("the link", lambda: "linked" in cluster.godwit("job", "logs", "link"))
    # The wait gives a wrong reading of the other jobs the time to reach the leader.
    run_isolated(cluster, "plain", "sleep 6; printf 3/4 >/tmp/done", progress=file)
    run_isolated(cluster, "redirected", "echo 50% done", stdout="/tmp/out", progress={"pattern": r"(\d+)%"})
    await_progress(cluster, "plain", 0.75)
    await_progress(cluster, "redirected", 0.5)
    for name in ("link", "fifo", "closed"):
        expect_equal(f"the progress of {name}", progress(cluster, name), -1)


def usage(cluster: Cluster) -> None:
    """`job show`, sacct and seff give the peak that the program itself saw, and the suggested memory is enough."""
    run_python(cluster, "sized", MEMORY_USER, resources={"cpus": 2, "memory": "1GiB"})
    cluster.godwit("job", "wait", "sized")
    shown = cluster.ask("job", "show", "sized")
    used = shown["used"]
    number = shown["job"]["number"]
    peak = int(used["peakMemoryBytes"])
    own_peak = int(cluster.godwit("job", "logs", "sized"))
    note(f"peak memory: {peak / MIB:.1f} MiB, and {own_peak / MIB:.1f} MiB by getrusage; suggested {used['suggestion']}")
    expect(abs(peak - own_peak) < 20 * MIB, "the peaks differ")
    expect(0 < used["peakVcpus"] < 1.2, f"one thread has used {used}")
    expect(used["suggestion"] in cluster.godwit("job", "show", "sized"), "job show lacks the suggestion")
    expect_equal("MaxRSS", cluster.godwit("slurm", "sacct", "-nPo", "maxrss", "-j", number).strip(), f"{peak >> 10}K")
    rows = cluster.godwit("slurm", "sacct", "-a", "-nXPo", "jobname,elapsedraw").split()
    elapsed = dict(row.split("|") for row in rows)
    expect(int(elapsed.get("sized", 0)) >= 2, f"sacct gives the run times {elapsed}")
    report = cluster.godwit("slurm", "seff", number)
    expect(f"Memory Utilized: {(peak + MIB // 200) // MIB}." in report, report)
    run_python(cluster, "resized", MEMORY_USER, resources={"memory": int(used["suggestedMemoryBytes"])})
    cluster.godwit("job", "wait", "resized")


CHECKS = (bars, files, usage, patterns)
