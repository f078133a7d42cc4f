"""GPUDriverFiles: jobs on a node whose CDI specification has the hooks and mounts that NVIDIA's tool writes."""

import contextlib
import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, USER, Cluster, user_folder
from engines.slurm_commands import Shell
from expectations import eventually, expect
from gpu.gpu_job import GPUJob
from gpu.stand_in import LIBRARIES, VERSION

# Loads the driver by the names that programs use, and prints the files that the loader has found.
LOAD = "LD_PRELOAD='libcuda.so libcuda.so.1 libnvidia-ml.so.1' cat /proc/self/maps; echo path=$LD_LIBRARY_PATH"
LOADED = f"{LIBRARIES}/libcuda.so.{VERSION}"


def make_root(cluster: Cluster, name: str) -> Path:
    root = cluster.folder / name
    root.mkdir()
    libraries = re.findall(r"(/\S+) \(0x", subprocess.check_output(["ldd", "/bin/cat"], text=True))
    subprocess.run(["cp", "--parents", "--dereference", "/bin/sh", "/bin/cat", *libraries, root], check=True)
    subprocess.run(["chmod", "-R", "a+rX", root], check=True)
    return root


def hook_calls(cluster: Cluster) -> Path:
    return cluster.folder / "gpu-driver/nvidia-cdi-hook.calls"


def load(cluster: Cluster, root: Path, wanted: str = LOADED, **keys: Any) -> str:
    job = GPUJob(
        cluster, root.name, 1, image=cluster.image(root), command=["/bin/sh", "-c", f"exec 2>&1; {LOAD}"], **keys
    )
    job.await_state("completed")
    said = job.command("logs")
    expect(not hook_calls(cluster).exists(), "a hook has run")
    expect(wanted in said and "cannot be preloaded" not in said, said)
    return said


def mounts(cluster: Cluster) -> list[dict[str, str]]:
    cluster.allow_paths()
    return [{"source": str(user_folder(cluster.folder / "data")), "target": "/data"}]


@contextlib.contextmanager
def hook_program(cluster: Cluster, name: str) -> Iterator[Path]:
    """Gives the hooks of the specification another program."""
    file = cluster.folder / f"gpu-driver/{cluster.ingress.name}/cdi/nvidia.json"
    text = file.read_text()
    file.write_text(text.replace("nvidia-cdi-hook", name))
    try:
        yield shutil.copy(cluster.folder / "gpu-driver/nvidia-cdi-hook", cluster.folder / "gpu-driver" / name)
    finally:
        file.write_text(text)


def isolated(cluster: Cluster) -> None:
    """A user's job in a user namespace loads the driver, and keeps its own search path."""
    said = load(cluster, make_root(cluster, "isolated"), env={"LD_LIBRARY_PATH": "/opt/app"})
    expect("path=/opt/app:" in said, said)


def replaced_search_path(cluster: Cluster) -> None:
    """A script that replaces the search path still finds the driver."""
    root = make_root(cluster, "replaced")
    (root / "usr").mkdir()
    (root / "lib").rename(root / "usr/lib")
    (root / "lib").symlink_to("usr/lib")
    command = ["/bin/sh", "-c", f"export LD_LIBRARY_PATH=/mine; {LOAD}"]
    job = GPUJob(cluster, root.name, 1, image=cluster.image(root), command=command)
    job.await_state("completed")
    expect(LOADED in (said := job.command("logs")), said)


def with_mounts(cluster: Cluster) -> None:
    """A job with mounts loads the driver, and the links of its image never lead to the node's files."""
    root, outside = make_root(cluster, "linked"), cluster.folder / "outside"
    outside.mkdir()
    for name in ("opt", ".godwit-driver"):
        (root / name).symlink_to(outside)
    load(cluster, root, wanted=f"/lib/libcuda.so.{VERSION}", mounts=mounts(cluster))
    expect(not list(outside.iterdir()), "a link of the image was followed on the node")


def forward_compatibility(cluster: Cluster) -> None:
    """The driver of a CUDA image is used only if it is newer than the node's."""
    for major, wanted in ((590, "/compat/libcuda.so.590.1"), (570, LOADED)):
        root = make_root(cluster, f"compat-{major}")
        (folder := root / "usr/local/cuda/compat").mkdir(parents=True)
        shutil.copy(cluster.folder / "gpu-driver/libcuda.so.1", folder / f"libcuda.so.{major}.1")
        for name in ("libcuda.so", "libcuda.so.1"):
            (folder / name).symlink_to(f"libcuda.so.{major}.1")
        load(cluster, root, wanted)


def batch_script(cluster: Cluster) -> None:
    """A script with the node's programs gets only its device files, and Slurm's variable."""
    shell = Shell(cluster)
    shell.submit("--wait --gres=gpu:2 -o out", "echo /dev/nvidia[0-9] $CUDA_VISIBLE_DEVICES $LD_LIBRARY_PATH")
    shell.expect("cat out", "/dev/nvidia0 /dev/nvidia1 0,1")
    expect(not hook_calls(cluster).exists(), "a hook has run")


def other_hooks(cluster: Cluster) -> None:
    """Another vendor's hook runs only if it is trusted, never for a user, and without the job's variables."""

    def expect_refused(name: str, user: str, **keys: Any) -> None:
        failed = GPUJob(cluster, name, 1, user=user, **keys).await_state("failed")
        expect("gpus.trustedHooks" in json.dumps(failed), str(failed))

    with hook_program(cluster, "vendor-hook") as program:
        calls = program.with_suffix(".calls")
        expect_refused("untrusted", ADMINISTRATOR)
        cluster.ingress.kill()
        cluster.ingress.start(f"gpus.trustedHooks={program}")
        eventually("the agent", lambda: cluster.godwit("job", "list") or True)
        expect_refused("of-user", USER)
        expect_refused("with-mounts", USER, mounts=mounts(cluster))
        expect(not calls.exists(), "the hook has run")
        GPUJob(cluster, "trusted", 1, user=ADMINISTRATOR, env={"PORT": "0", "FROM_JOB": "set"}).await_state("running")
        expect("update-ldcache clean" in calls.read_text(), calls.read_text())


CHECKS = [isolated, replaced_search_path, with_mounts, forward_compatibility, batch_script, other_hooks]
