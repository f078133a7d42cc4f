"""Debian machines made of namespaces, with a real sshd, sudo, apt and dpkg, on a bridge without a route elsewhere.

Each has this computer's root file system under a writable layer of its own, and no package in dpkg's database.
"""

import itertools
import os
import subprocess
from pathlib import Path

from expectations import eventually, expect
from paths import REPOSITORY

HERE = Path(__file__).resolve().parent
SERVER = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "godwit/sshd")
SUBNET = "192.0.2"

# Runs in a machine's new namespaces, in its folder. Arguments: its name, the unpacked sshd, this file's folder,
# and optionally a folder to mount as /shared.
BOOT = r"""
hostname "$1"
ip link set lo up
mkdir upper work root lib
mount -t overlay overlay -o "lowerdir=/,upperdir=$PWD/upper,workdir=$PWD/work" root
# Containers cannot have their writable layer on another overlay.
mount --bind lib root/var/lib
mount --rbind /dev root/dev
mount --rbind /sys root/sys
mount -t proc proc root/proc
for folder in run dev/shm root home; do mount -t tmpfs -o mode=755 tmpfs "root/$folder"; done
[[ -z $4 ]] || mount --bind --mkdir "$4" root/shared
# A purge must not remove the cgroups of an agent that is installed on this computer.
for folder in root/sys/fs/cgroup/{,*/}godwit; do [[ ! -d $folder ]] || mount -t tmpfs tmpfs "$folder"; done

rm -rf root/etc/{godwit,apt,ssh} root/etc/default/godwit* root/usr/bin/godwit* root/usr/sbin/policy-rc.d
rm -f root/usr/lib/systemd/system/godwit* root/etc/systemd/system/*/godwit* root/usr/bin/cloud-init
mkdir -p root/run/{sshd,systemd/system} root/etc/{ssh,apt/{apt.conf,preferences,sources.list}.d} root/root/.ssh
mkdir -p lib/dpkg/{info,updates} lib/apt/lists/partial
touch lib/dpkg/status
cp -a "$2"/usr/{bin,sbin,lib,libexec} root/usr/
cp -a "$2"/etc/pam.d root/etc/
install "$3/systemctl.py" root/usr/bin/systemctl
printf '#!/bin/sh\nexec tail -n 4 "/var/log/$2.log"\n' | install /dev/stdin root/usr/bin/journalctl
cp key root/etc/ssh/
cp ../key.pub root/etc/ssh/authorized
printf '127.0.0.1 localhost %s\n' "$1" >root/etc/hosts
: >root/etc/resolv.conf

cd root
pivot_root . mnt
umount --lazy /mnt
cd /
for user in sshd debian guest; do
    id "$user" &>/dev/null || useradd --no-log-init --create-home --password '*' "$user"
done
usermod --password '*' root
install -m 440 /dev/stdin /etc/sudoers <<<'debian ALL=(ALL) NOPASSWD: ALL'
# Many machines print something at a login.
echo 'echo "Welcome to $HOSTNAME."' >/root/.bashrc
/usr/sbin/sshd -f /dev/null -h /etc/ssh/key -E /var/log/sshd.log -o AuthorizedKeysFile=/etc/ssh/authorized
echo booted
# As the first process, the shell reaps orphans.
sleep infinity
exit
"""

# Packs the programs with the package's own units and scripts. Arguments: the checkout, and the programs.
TREE = r"""
mkdir -p tree/{DEBIAN,etc/default,usr/{bin,lib/systemd/system,share/godwit}}
for program in godwit{,d,-web,-shim,-init}; do strip --strip-debug -o "tree/usr/bin/$program" "$2/$program"; done
cp "$1"/agents/packaging/deb/{postinst,prerm,postrm} tree/DEBIAN/
cp "$1"/agents/systemd/*.service tree/usr/lib/systemd/system/
for unit in godwitd godwit-web; do
    cp "$1/agents/systemd/$unit.env" "tree/etc/default/$unit"
    echo "/etc/default/$unit" >>tree/DEBIAN/conffiles
done
cp "$1/agents/worker/agent.yaml" tree/usr/share/godwit/worker.yaml
cp -R "$1"/agents/{web,workspaces} tree/usr/share/godwit/
"""


def bash(script: str, *arguments: object) -> list[str]:
    return ["bash", "-euo", "pipefail", "-c", script, "bash", *map(str, arguments)]


def output(command: list[str], folder: Path | None = None) -> str:
    done = subprocess.run(
        command, cwd=folder, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False
    )
    expect(done.returncode == 0, f"{command[-3:]} exited with {done.returncode}: {done.stdout}{done.stderr}")
    return done.stdout.strip()


def make_key(file: Path) -> str:
    """Returns the public key as `TYPE BASE64`."""
    output(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "", "-f", str(file)])
    return file.with_name(f"{file.name}.pub").read_text().strip()


class Host:
    def __init__(self, name: str, number: int, lab: Path, shared: Path | None) -> None:
        self.name, self.address, self.folder = name, f"{SUBNET}.{number}", lab / name
        self.folder.mkdir()
        self.key = make_key(self.folder / "key")
        script = bash(BOOT, name, SERVER, HERE, shared or "")
        boot = ["unshare", "--net", "--uts", "--mount", "--pid", "--kill-child", *script]
        self._parent = subprocess.Popen(boot, cwd=self.folder, stdout=subprocess.PIPE, text=True)
        expect(self._parent.stdout.readline() == "booted\n", f"the machine {name} did not boot")
        self.first = int(Path(f"/proc/{self._parent.pid}/task/{self._parent.pid}/children").read_text())
        self.enter = ["nsenter", "--target", str(self.first), "--net", "--uts", "--mount", "--pid"]
        output(f"ip link add port{number} master lan up type veth peer name eth0 netns {self.first}".split())
        self.run(f"ip address add {self.address}/24 dev eth0; ip link set eth0 up")

    def run(self, script: str) -> str:
        """Runs a script as root, without ssh."""
        return output([*self.enter, "env", "-i", "HOME=/root", "PATH=/usr/sbin:/usr/bin", *bash(script)])

    def agent(self) -> int:
        """The agent's process, or 0."""
        return int(self.run("systemctl show --value --property MainPID godwitd || echo 0"))

    def version(self) -> str:
        return self.run("dpkg-query --show --showformat '${db:Status-Status} ${Version}' godwit 2>/dev/null || true")

    def traces(self) -> list[str]:
        """The files, services and processes that the machine has of Godwit."""
        folders = "/etc /etc/default /etc/systemd/system/* /var/lib /run /usr/bin /usr/share /root/.config"
        files = self.run(f"find {folders} -maxdepth 1 -name 'godwit*' 2>/dev/null || true").split()
        return sorted(files + self.run("ps -eo comm | grep ^godwit || true").split())

    def interruptions(self, since: float) -> list[tuple[float, float]]:
        """From when to when the agent was down."""
        lines = [line.split() for line in self.run("cat /var/log/units").splitlines()]
        times = [float(time) for time, unit, _ in lines if unit == "godwitd" and float(time) > since]
        return list(zip(times[::2], times[1::2], strict=True))

    def close(self) -> None:
        self._parent.kill()
        self._parent.wait()
        eventually(f"the end of {self.name}", lambda: not Path(f"/proc/{self.first}").exists(), pause=0.02)


class Lab:
    """Must be made in a network namespace of its own."""

    def __init__(self, folder: Path, programs: Path) -> None:
        expect((SERVER / "complete").exists(), f"sshd is missing; run {HERE}/install")
        self.folder, self.programs = folder, programs
        self._numbers = itertools.count(1)
        folder.mkdir()
        self.key = folder / "key"
        make_key(self.key)
        # Without an address of its own, a bridge may take that of a new port, and the others then cannot reach it.
        output(bash("ip link set lo up; ip link add lan address 02:00:00:00:00:fe up type bridge"))
        output(bash(f"ip address add {SUBNET}.254/24 dev lan"))

    def host(self, name: str, shared: Path | None = None) -> Host:
        return Host(name, next(self._numbers), self.folder, shared)

    def package(self, version: str) -> Path:
        file, tree = self.folder / f"godwit_{version}.deb", self.folder / "tree"
        if not tree.exists():
            output(bash(TREE, REPOSITORY, self.programs), self.folder)
        architecture = output(["dpkg", "--print-architecture"])
        (tree / "DEBIAN/control").write_text(
            f"Package: godwit\nVersion: {version}\nArchitecture: {architecture}\nMaintainer: root\nDescription: test\n"
        )
        if not file.exists():
            output(["dpkg-deb", "--root-owner-group", "-Zzstd", "-z1", "--build", str(tree), str(file)])
        return file
