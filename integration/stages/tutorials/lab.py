"""The machines that the guides assume: three nodes without Godwit, and the computers of an administrator and of Ada."""

import shutil
import subprocess
from pathlib import Path

from hosts import lab as hosts
from hosts.lab import SUBNET, Host, bash, output
from images.python_base import CACHE, python_layer
from paths import REPOSITORY, WORKLOADS

NODES = ("node1", "node2", "node3")
# The Unix user who types on each computer.
USERS = {"admin": "root", "ada": "ada"}

# Makes the stand-ins for Docker Hub's images. Argument: the folder of the wheels that pip finds in place of PyPI.
IMAGES = r"""
mkdir -p debian/{bin,tmp} python
chmod 1777 debian/tmp
cp /bin/busybox debian/bin/
for name in $(busybox --list | grep -vx busybox); do ln -s busybox "debian/bin/$name"; done
cp -a debian/. python
tar -xf python.tar.gz -C python
cp -r "$1" python/wheels
printf '[global]\nno-index = true\nfind-links = /wheels\n' >python/etc/pip.conf

umoci init --layout layout
for image in debian:12-slim python:3.12-slim; do
    umoci new --image "layout:${image#*:}"
    umoci --log error insert --image "layout:${image#*:}" "${image%:*}" /
    umoci config --image "layout:${image#*:}" --config.env PATH=/usr/local/bin:/usr/bin:/bin --config.env LD_LIBRARY_PATH=/usr/local/lib
done
"""

# The registry is on no machine, since nodes do not connect to their own addresses for a user's job.
SERVE = """
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=registry \
    -keyout registry.key -out registry.crt 2>/dev/null
python3 "$1/registry.py" . "$2" >registry.log 2>&1 &
until [[ -e address ]]; do kill -0 $!; sleep 0.05; done
"""

# Each block of commands begins in the directory in which the one before it has ended.
SHELL = """
cd
[[ ! -e .directory ]] || cd "$(<.directory)"
trap 'pwd >~/.directory' EXIT
"""


def path_on(host: Host, path: str) -> Path:
    return Path(f"/proc/{host.first}/root{path}")


class Lab:
    def __init__(self, folder: Path, programs: Path) -> None:
        self.folder = folder / "lab"
        lab = hosts.Lab(self.folder, programs)
        package = lab.package(output([str(programs / "godwit"), "--version"]))
        (self.folder / "python.tar.gz").write_bytes(python_layer())
        output(bash(IMAGES, CACHE / "example-wheels"), self.folder)
        subprocess.run(bash(SERVE, WORKLOADS, f"{SUBNET}.254"), cwd=self.folder, check=True)
        output([str(REPOSITORY / "agents/packaging/install-manual"), str(self.folder / "manual")])
        (self.folder / "shared/ada").mkdir(parents=True)
        shutil.chown(self.folder / "shared/ada", 2001, 2001)

        self.hosts = {name: lab.host(name, shared=self.folder / "shared") for name in (*NODES, *USERS)}
        names = "".join(f"{self.hosts[name].address} {name}.example.org\n" for name in NODES)
        for host in self.hosts.values():
            host.run(f"printf '{names}' >>/etc/hosts; useradd --no-log-init --create-home --non-unique --uid 2001 ada")
        for name in NODES:
            self._prepare_node(self.hosts[name], cgroup=f"/{folder.name}-{name}")
        for name in USERS:
            shutil.copy(self.folder / "tree/usr/bin/godwit", path_on(self.hosts[name], "/usr/bin"))
            shutil.copytree(self.folder / "manual", path_on(self.hosts[name], "/usr/share/doc/godwit"), dirs_exist_ok=True)

        shutil.copytree(REPOSITORY / "agents/hosts", path_on(self.hosts["admin"], "/usr/share/godwit/hosts"), dirs_exist_ok=True)
        home = path_on(self.hosts["admin"], "/root")
        shutil.copy(package, home / "godwit.deb")
        shutil.copy(lab.key, home / ".ssh/id_ed25519")
        (home / ".ssh/known_hosts").write_text("".join(f"{name}.example.org {self.hosts[name].key}\n" for name in NODES))

    def _prepare_node(self, node: Host, cgroup: str) -> None:
        # The machines share one cgroup tree.
        path_on(node, "/run/systemd/environment").write_text(f"GODWIT_CGROUP_PARENT={cgroup}\n")
        path_on(node, "/root/.bashrc").write_text(f"export GODWIT_CGROUP_PARENT={cgroup}\n")
        registry = (self.folder / "address").read_text().strip()
        path_on(node, "/etc/containers").mkdir(exist_ok=True)
        path_on(node, "/etc/containers/registries.conf").write_text(
            f'[[registry]]\nprefix = "docker.io"\nlocation = "{registry}"\ninsecure = true\n'
        )

    def run(self, computer: str, commands: str, seconds: int) -> tuple[int, str]:
        """Returns the exit status, and standard output and error together."""
        user = USERS[computer]
        home = "/root" if user == "root" else f"/home/{user}"
        done = subprocess.run(
            [
                *self.hosts[computer].enter,
                *("setpriv", "--reuid", user, "--regid", user, "--clear-groups"),
                *("env", "-i", f"HOME={home}", f"USER={user}", f"PATH={home}/.local/bin:/usr/bin"),
                *("timeout", "--verbose", "--kill-after=5", str(seconds)),
                *bash(SHELL + commands),
            ],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        return done.returncode, done.stdout

    def print_logs(self) -> None:
        for name in NODES:
            if (log := path_on(self.hosts[name], "/var/log/godwitd.log")).exists():
                print(f"--- the agent of {name}", *log.read_text().splitlines()[-30:], sep="\n", flush=True)
