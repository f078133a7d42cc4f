"""Virtual machines under QEMU, on a bridge in a network namespace that has no way out."""

import contextlib
import os
import re
import shlex
import signal
import subprocess
import threading
import time
import zlib
from pathlib import Path

from expectations import Failure, expect
from pace import PACE, retry
from shell import Shell

SUBNET = "10.77.0"
BOOT_SECONDS = 420
KERNEL_OPTIONS = (
    "root=/dev/vda rw console=ttyS0 loglevel=4 panic=-1 net.ifnames=0 systemd.ssh_auto=no "
    f"systemd.default_timeout_start_sec={BOOT_SECONDS} mitigations=off cryptomgr.notests init_on_alloc=0 "
    # With random addresses QEMU would translate the code of every program anew at each start.
    "norandmaps"
)


def on_host(*command: str | Path, stdin: bytes = b"", seconds: float = 120, what: str = "") -> str:
    """Returns the command's output, and fails unless it ends in time with status 0."""
    words = [str(word) for word in command]
    what = what or shlex.join(words)
    try:
        result = subprocess.run(words, input=stdin, capture_output=True, timeout=seconds, check=False)
    except subprocess.TimeoutExpired:
        raise Failure(f"{what}: no end within {seconds:g} s") from None
    output = result.stdout.decode(errors="replace").strip()
    said = f"{output}\n{result.stderr.decode(errors='replace')}".strip()
    expect(result.returncode == 0, f"{what}: status {result.returncode}\n{said}".strip())
    return output


class Lab:
    """The folder and the network that the machines of one run share."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.namespace = f"machines-{zlib.crc32(bytes(folder)):08x}"
        self.inside = ("ip", "netns", "exec", self.namespace)
        # Held while a machine starts, so that none starts after the run has begun to clean up.
        self.starting = threading.Lock()
        self.closed = False

    def has_network(self) -> bool:
        return Path("/run/netns", self.namespace).exists()

    def make_network(self, machines: int) -> None:
        if self.has_network():
            return
        on_host("ip", "netns", "add", self.namespace)
        # Without the loopback, ssh would not learn that a machine is not there yet, and would wait ever longer.
        lines = ["link set lo up", "link add lan up type bridge", f"address add {SUBNET}.254/24 dev lan"]
        for number in range(1, machines + 1):
            lines += [f"tuntap add tap{number} mode tap", f"link set tap{number} master lan up"]
        on_host(*self.inside, "ip", "-batch", "-", stdin="\n".join(lines).encode() + b"\n")
        (self.folder / "epoch").touch()

    def remove_network(self) -> None:
        if self.has_network():
            on_host("ip", "netns", "delete", self.namespace)

    def clock(self) -> list[str]:
        """The environment that slows QEMU's clocks. Machines that start later begin as far behind as the others are."""
        if PACE == 1:
            return []
        behind = (time.time() - (self.folder / "epoch").stat().st_mtime) * (1 - PACE)
        return ["LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1", f"FAKETIME=-{behind:.0f} x{PACE}", "NO_FAKE_STAT=1"]


class Machine:
    def __init__(self, lab: Lab, number: int, suite: str) -> None:
        self.lab = lab
        self.number = number
        self.suite = suite
        self.name = f"node{number}"
        self.address = f"{SUBNET}.{number}"
        self.shell: Shell | None = None
        # Where cloud-init fetches its user data; without it, cloud-init does not run.
        self.seed: str | None = None

    def file(self, kind: str) -> Path:
        return self.lab.folder / f"{self.name}.{kind}"

    def process(self) -> int | None:
        """QEMU's process. Its arguments are compared, since another process may have its number by now."""
        with contextlib.suppress(OSError, ValueError):
            number = int(self.file("pid").read_text())
            if bytes(self.file("pid")) in Path(f"/proc/{number}/cmdline").read_bytes().split(b"\0"):
                return number
        return None

    def use_image(self, image: Path) -> None:
        if not self.file("image").exists():
            self.file("image").symlink_to(image)

    def switch_on(self) -> None:
        self.disconnect()
        with self.lab.starting:
            expect(not self.lab.closed, "the run is ending")
            self._start()

    def switch_off(self) -> None:
        self.disconnect()
        self._pull_plug()

    def boot(self) -> None:
        if self.process():
            return
        self.switch_on()
        end = time.monotonic() + BOOT_SECONDS / PACE
        while True:
            try:
                self.run("systemctl is-system-running --wait | grep -xE 'running|degraded'", seconds=BOOT_SECONDS / 2)
                return
            except Failure as failure:
                if not self.process() or time.monotonic() > end:
                    raise Failure(f"{self.name} has not booted: {failure}\n{self.console()}") from failure
            time.sleep(2)

    def _start(self) -> None:
        image, disk = self.file("image"), self.file("disk")
        if not disk.exists():
            on_host("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", image / "disk", disk)
        # /dev/kvm alone is not enough: without these flags it is a paravirtual one, on which Debian's kernel crashes.
        has_kvm = os.access("/dev/kvm", os.W_OK) and re.search(r"\b(vmx|svm)\b", Path("/proc/cpuinfo").read_text())
        cloud = f"ds=nocloud;s={self.seed}" if self.seed else "cloud-init=disabled"
        card = f"model=virtio-net-pci,mac=52:54:00:00:00:0{self.number}"
        on_host(
            *(*self.lab.inside, "env", *self.lab.clock(), "qemu-system-x86_64", "-nodefaults", "-display", "none"),
            # QEMU ends at a reboot, which tells exactly when the old system is gone.
            *("-no-reboot", "-daemonize", "-pidfile", self.file("pid"), "-D", self.file("qemu")),
            *("-chardev", f"file,id=console,append=on,path={self.file('console')}", "-serial", "chardev:console"),
            *(("-accel", "kvm", "-cpu", "host") if has_kvm and PACE == 1 else ("-accel", "tcg", "-cpu", "Nehalem")),
            *("-smp", "1", "-m", "1536", "-device", "virtio-rng-pci", "-drive", f"file={disk},if=virtio,cache=unsafe"),
            *("-nic", f"tap,ifname=tap{self.number},script=no,downscript=no,{card}"),
            *("-kernel", image / "kernel", "-initrd", image / "initrd", "-append"),
            f"{KERNEL_OPTIONS} systemd.hostname={self.name} {cloud}",
        )

    def reboot(self, shutdown_seconds: float) -> None:
        # The connection may end before the answer comes; whether the command worked shows below.
        with contextlib.suppress(Failure):
            self.run("systemctl reboot", seconds=30)
        self.disconnect()
        try:
            retry(lambda: expect(not self.process(), f"{self.name} has not shut down"), shutdown_seconds)
        except Failure as failure:
            raise Failure(f"{failure}\n{self.console()}") from failure
        finally:
            self._pull_plug()
            self.boot()

    def cut_power(self) -> None:
        """Loses what is only in the page cache, and boots again."""
        self.switch_off()
        self.boot()

    def discard(self) -> None:
        self.switch_off()
        self.file("disk").unlink(missing_ok=True)

    def _pull_plug(self) -> None:
        if process := self.process():
            with contextlib.suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)
            retry(lambda: expect(not self.process(), f"QEMU of {self.name} has not ended"), 30)

    def disconnect(self) -> None:
        shell, self.shell = self.shell, None
        if shell:
            shell.close()

    def console(self) -> str:
        texts = [file.read_text(errors="replace") for file in map(self.file, ("console", "qemu")) if file.exists()]
        return "\n".join("".join(texts).splitlines()[-60:])

    def expect_on(self) -> None:
        if not self.process():
            raise Failure(f"{self.name} is off; its console ends with:\n{self.console()}")

    def ssh(self, key: Path | None = None) -> list[str]:
        options = (
            *("BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "LogLevel=error"),
            "ConnectTimeout=30",
            # The cheapest under emulation.
            *("KexAlgorithms=curve25519-sha256", "Ciphers=chacha20-poly1305@openssh.com"),
        )
        login = ("-F", "none", "-i", str(key or self.file("image") / "key"), *(f"-o{option}" for option in options))
        return [*self.lab.inside, "ssh", *login, f"root@{self.address}"]

    def run(self, script: str, seconds: float = 120) -> str:
        """Runs a bash script as root, which stops at the first command that fails, and returns its output."""
        began = time.monotonic()
        self.expect_on()
        self.shell = self.shell or Shell(self.ssh())
        try:
            status, output, errors = self.shell.run(script, seconds / PACE, self.expect_on)
        except Failure as failure:
            self.disconnect()
            raise Failure(f"{self.name}: {script}: {failure}") from None
        finally:
            with contextlib.suppress(FileNotFoundError), self.file("commands").open("a") as log:
                log.write(f"{time.strftime('%T')} {time.monotonic() - began:5.1f} s  {script[:200]!r}\n")
        expect(status == 0, "\n".join(filter(None, [f"{self.name}: {script}: status {status}", output, errors])))
        return output

    def write(self, path: str, text: str) -> None:
        """Writes a file that only root can read."""
        self.run(f"umask 077; mkdir -p $(dirname {path}); echo {shlex.quote(text)} >{path}")

    def upload(self, file: Path, path: str) -> None:
        on_host(*self.ssh(), f"cat >{path}", stdin=file.read_bytes(), seconds=300 / PACE, what=f"the copy of {file}")
