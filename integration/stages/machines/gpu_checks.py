"""A job with a GPU of the stand-in driver."""

import json
import sys
import tempfile
from pathlib import Path
from typing import Any

from check import Setting
from expectations import expect, expect_equal
from job import LIMITS
from machine import on_host
from node import ROOTFS, Node
from pace import retry
from paths import REPOSITORY

SOURCES = REPOSITORY / "integration/scenarios/python/gpu"
DRIVER = "/srv/gpu-driver/node"
UNIT_FILE = "/run/systemd/system/godwitd.service.d/gpu.conf"
RESTART = "systemctl daemon-reload; systemctl restart godwitd"


def install_driver(setting: Setting, node: Node) -> None:
    with tempfile.TemporaryDirectory() as folder:
        on_host(sys.executable, "-B", SOURCES / "stand_in.py", folder, "node=16")
        # As with a real driver: a device file that keeps its name.
        file = Path(folder, "gpu-driver/node/cdi/nvidia.json")
        specification = json.loads(file.read_text().replace(folder, "/srv"))
        specification["containerEdits"]["deviceNodes"] = [{"path": "/dev/fuse"}]
        file.write_text(json.dumps(specification))
        on_host("tar", "-cf", f"{folder}/driver.tar", "-C", folder, "gpu-driver")
        node.upload(Path(folder, "driver.tar"), "driver.tar")
    setting.afterwards(node, f"rm -r {UNIT_FILE} /run/cdi /srv/gpu-driver; {RESTART}")
    node.write(UNIT_FILE, f"[Service]\nEnvironment=LD_LIBRARY_PATH=/srv/gpu-driver GODWIT_GPU_STAND_IN={DRIVER}")
    node.run(f"tar -xf driver.tar -C /srv; cp -r {DRIVER}/cdi /run; cp /srv/gpu-driver/cuda_job {ROOTFS}; {RESTART}")
    retry(lambda: node.run(f"godwit node show {node.name} | grep Stand-in"))


def run_job(setting: Setting, node: Node, **keys: Any) -> None:
    node.run(f"rm -f {DRIVER}/calls {DRIVER}/GPU-*/[0-9]*")
    share = {"memory": "1GiB", "shared": True, "checkpoint": True}
    job = setting.submit("cuda", command=["/cuda_job"], resources=LIMITS | {"gpus": share}, **keys)
    job.finder = "pgrep --oldest --exact cuda_job"

    def progress() -> dict[str, int]:
        return json.loads(node.run(f"grep . /proc/{job.process().number}/root/progress-0"))

    def use(mebibytes: int) -> None:
        node.run(f"cd {DRIVER}/GPU-*; for pid in $(pgrep --exact cuda_job); do echo {mebibytes << 20} 50 >$pid; done")

    def expect_work() -> None:
        before = retry(progress)
        retry(lambda: expect(progress()["runs"] > before["runs"], "it runs no kernel"))
        expect_equal("the token of its start", before["token"], token)
        retry(job.expect_limits)

    token = retry(progress, 120)["token"]
    retry(job.expect_running)
    use(24)
    for verbs in (["pause", "checkpoint", "resume"], ["checkpoint --stop", "restore"]):
        for verb in verbs:
            job.command(verb)
        expect_work()
    calls = node.run(f"cut -d ' ' -f 1 {DRIVER}/calls | uniq").split()
    expect_equal("the order of calls", calls, ["lock", "checkpoint", "restore", "unlock"] * 2)
    use(600)
    message = job.expect_ended("failed", 120)["message"]
    expect("more than its share" in message, message)


def gpu(setting: Setting) -> None:
    """A job keeps its stand-in GPU's memory through a restore, also when isolated, and is killed above its share."""
    node = setting.cluster()
    install_driver(setting, node)
    node.map_unix_user()
    # A Unix user cannot create the files in the root folder.
    node.run(f"cd {ROOTFS}; touch progress-0 progress-1; chmod 666 progress-*")
    run_job(setting, node, user="ada", image={"rootfs": ROOTFS})
    node.run(f"tar -cf cuda.tar -C {ROOTFS} .")
    run_job(setting, node, image={"rootfsArchive": "./cuda.tar"})
