"""Machines made of namespaces, on one bridge without a route to anywhere else."""

import json
import os
import subprocess
from pathlib import Path

HERE = Path(__file__).resolve().parent

# Makes the image and the registry's certificate.
REGISTRY = """
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=registry \
    -keyout registry.key -out registry.crt 2>/dev/null
mkdir root
programs=(/bin/{sh,echo,sleep})
ldd "${programs[@]}" | grep -v ':$' | grep -o '/[^ ]*' | sort -u | xargs cp --parents -t root "${programs[@]}"
umoci init --layout layout
umoci new --image layout:12-slim
umoci --log error insert --image layout:12-slim root /
umoci config --image layout:12-slim --config.env PATH=/bin
"""

# Runs in a machine's new namespaces, in its directory. Arguments: its name, and the directory of this file.
BOOT = """
hostname "$1"
ip link set lo up
for shared in etc var/lib; do
    mkdir -p "upper/$shared" "work/$shared" "own/$shared"
    mount -t overlay overlay -o "lowerdir=/$shared,upperdir=$PWD/upper/$shared,workdir=$PWD/work/$shared" "/$shared"
    # Hides an installed Godwit. Containers' overlays cannot have their writable layer on another overlay either.
    mkdir -p "/$shared/godwit"
    mount --bind "own/$shared" "/$shared/godwit"
done
mount -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /dev/shm
install -m 644 "$2/../../../agents/worker/agent.yaml" /etc/godwit/

mkdir -p /run/systemd/system /etc/containers
cp service.json /run/systemd/
install "$2/systemctl.py" systemctl
mount --bind systemctl /usr/bin/systemctl

printf '[[registry]]\\nprefix = "docker.io"\\nlocation = "%s"\\ninsecure = true\\n' "$(<../address)" \
    >/etc/containers/registries.conf
echo booted
exec sleep infinity
"""

# The registry is on no machine, since nodes do not connect to their own addresses for a user's job.
SERVE = """
# Without an address of its own, a bridge may take that of a new port, and the others then cannot reach it.
ip link add lan address 02:00:00:00:00:fe up type bridge
ip address add 192.0.2.254/24 dev lan
python3 "$1/../../fixtures/workloads/registry.py" . 192.0.2.254 >registry.log 2>&1 &
until [[ -e address ]]; do kill -0 $!; sleep 0.05; done
"""


def bash(script: str, *arguments: object) -> list[str]:
    return ["bash", "-euo", "pipefail", "-c", script, "bash", *map(str, arguments)]


class Machine:
    def __init__(self, name: str, number: int, lab: "Lab") -> None:
        folder = lab.folder / name
        self.home = folder / "home"
        self.home.mkdir(parents=True)
        self.log = folder / "agent.log"
        self.environment = {
            "PATH": f"{lab.programs}:{os.environ['PATH']}",
            "HOME": str(self.home),
            # The machines share one cgroup tree.
            "GODWIT_CGROUP_PARENT": f"/{lab.folder.name}-{name}",
        }
        (folder / "service.json").write_text(json.dumps({"environment": self.environment, "log": str(self.log)}))
        boot = ["unshare", "--net", "--uts", "--mount", *bash(BOOT, name, HERE)]
        self.first = subprocess.Popen(boot, cwd=folder, stdout=subprocess.PIPE, text=True)
        if self.first.stdout.readline() != "booted\n":
            raise RuntimeError(f"the machine {name} did not boot")
        cable = f"ip link add port{number} master lan up type veth peer name eth0 netns {self.first.pid}"
        subprocess.run(cable.split(), check=True)
        address = f"ip address add 192.0.2.{number}/24 dev eth0; ip link set eth0 up"
        subprocess.run(self.inside(bash(address)), check=True)

    def inside(self, command: list[str]) -> list[str]:
        return ["nsenter", "--target", str(self.first.pid), "--net", "--uts", "--mount", *command]

    def run(self, commands: str, seconds: int) -> tuple[int, str]:
        """Returns the exit status, and standard output and error together."""
        done = subprocess.run(
            self.inside(["timeout", "--verbose", "--kill-after=5", str(seconds), *bash(f"cd\n{commands}")]),
            env=self.environment,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        return done.returncode, done.stdout


class Lab:
    def __init__(self, folder: Path, programs: Path) -> None:
        self.folder = folder
        self.programs = programs
        self.machines: dict[str, Machine] = {}
        subprocess.run(bash(REGISTRY), cwd=folder, check=True)
        subprocess.run(bash(SERVE, HERE), cwd=folder, check=True)

    def machine(self, name: str) -> Machine:
        """Boots a machine when it is first used."""
        if name not in self.machines:
            self.machines[name] = Machine(name, len(self.machines) + 1, self)
        return self.machines[name]

    def print_logs(self) -> None:
        for name, machine in self.machines.items():
            if machine.log.exists():
                print(f"--- the agent of {name}", *machine.log.read_text().splitlines()[-30:], sep="\n", flush=True)
