"""PoCL-Remote with its CPU device in place of a GPU: an image, a profile, and the pair as one starts it by hand."""

import os
import re
import subprocess
import time
from collections.abc import Sequence
from pathlib import Path

from expectations import eventually, expect, expect_equal
from paths import REPOSITORY

PREFIX = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "godwit/pocl")
VENDORS = f"{PREFIX}/etc/OpenCL/vendors"
PORT = 10998


def make_root(root: Path) -> Path:
    """For client and server. It has no file of PoCL, but the linker that the CPU device runs for each kernel."""
    (root / "tmp").mkdir(parents=True)
    source = Path(__file__).with_name("opencl_job.c")
    flags = [f"-I{PREFIX}/include", f"-L{PREFIX}/lib", f"-Wl,-rpath,{PREFIX}/lib", "-lOpenCL"]
    subprocess.run(["cc", "-O1", "-o", root / "opencl_job", source, *flags], check=True)
    listed = subprocess.check_output(["ldd", "/usr/bin/ld", PREFIX / "bin/pocld", PREFIX / "lib/libpocl.so"], text=True)
    libraries = {path for path in re.findall(r"(/\S+) \(0x", listed) if not path.startswith(str(PREFIX))}
    subprocess.run(["cp", "--parents", "--dereference", "/usr/bin/ld", *libraries, root], check=True)
    subprocess.run(["chmod", "-R", "a+rX", root], check=True)
    (root / "tmp").chmod(0o1777)
    return root


def profile(archive: str) -> str:
    """The profile, with the test's image and device."""
    text = (REPOSITORY / "integration/scenarios/python/gpu/pocl.yaml").read_text()
    for old, new in (
        ("/opt/pocl", str(PREFIX)),
        ("docker://debian:12-slim", f"{{rootfsArchive: {archive}}}"),
        ("libnvidia-opencl.so.1", f"{VENDORS}\n  POCL_DEVICES: cpu\n  POCL_CACHE_DIR: /tmp/pocl"),
        ("{cpus: 1, memory: 2GiB}", "{cpus: 0.4, memory: 512MiB}"),
    ):
        expect(old in text, f"the profile has no {old}")
        text = text.replace(old, new)
    return text


def expected_output(seed: int, rounds: int) -> str:
    """What `opencl_job` prints, computed without OpenCL."""
    factor, offset = 1, 0
    for _ in range(200 * rounds):
        factor, offset = factor * 1664525 % 2**32, (offset * 1664525 + 1013904223) % 2**32
    total = sum((factor * (seed + index) + offset) % 2**32 >> 16 for index in range(65536))
    return f"working sum {total}"


def time_by_hand(root: Path, rounds: int, address: str, on_server: Sequence[str], on_client: Sequence[str]) -> float:
    """Seconds from the server's start to the client's end. `on_server` and `on_client` run a command on a machine."""
    # Empty caches, as in new containers.
    cache = root.with_name(f"pocl-cache-{time.time_ns()}")
    common = {"PATH": os.environ["PATH"], "OCL_ICD_VENDORS": VENDORS}
    served = common | {"POCL_DEVICES": "cpu", "POCL_CACHE_DIR": f"{cache}/server"}
    # As in the profile, or the server would wait 10 s for a name server.
    served["RES_OPTIONS"] = "attempts:0"
    remote = common | {"POCL_DEVICES": "remote", "POCL_CACHE_DIR": f"{cache}/client"}
    remote["POCL_REMOTE0_PARAMETERS"] = f"{address}:{PORT}/0"
    began = time.monotonic()
    command = [*on_server, f"{PREFIX}/bin/pocld", "--address", address, "--port", str(PORT)]
    with subprocess.Popen(command, env=served, stderr=subprocess.DEVNULL) as server:
        try:
            sockets = Path(f"/proc/{server.pid}/net/tcp")
            eventually("the server's port", lambda: f":{PORT + 1:04X} 00000000:0000" in sockets.read_text(), pause=0.01)
            client = [*on_client, f"{root}/opencl_job", "1", str(rounds)]
            said = subprocess.check_output(client, env=remote, text=True, timeout=120)
            seconds = time.monotonic() - began
        finally:
            server.kill()
    expect_equal("the output", " ".join(said.split()), expected_output(1, rounds))
    return seconds
