"""Godwit on a machine: installed and set up with the commands of the README.

Each step looks at the machine first, so that any check can run alone, also on machines that an earlier run has kept.
"""

import hashlib
import json
import shlex
from pathlib import Path
from typing import Any

from expectations import expect, expect_equal
from machine import Machine
from pace import retry

ROOTFS = "/srv/busybox"
IMAGE = {"rootfsArchive": "/root/busybox.tar"}
USER = "tester"
CONTEXTS = "/root/.config/godwit /root/users"
APT = "DEBIAN_FRONTEND=noninteractive apt --yes --quiet"


class Node(Machine):
    def ask(self, arguments: str) -> dict[str, Any]:
        return json.loads(self.run(f"godwit {arguments} -o json"))

    def godwit(self, user: str = USER) -> str:
        """The command of a user with the role `submit`, who is invited first. Plain `godwit` is the administrator's."""
        command = f"XDG_CONFIG_HOME=/root/users/{user} godwit"
        self.run(
            f"test -e users/{user}/joined || {{ godwit user invite {user} | grep -o 'godwit1-[^ ]*' >token; "
            f"{command} join --token-file token; touch users/{user}/joined; }}"
        )
        return command

    def map_unix_user(self) -> None:
        """Lets the jobs of ada use the root file system on the machine, and run as the Unix user 1000."""
        self.godwit("ada")
        self.run(f"godwit access unix-users set ada 1000:1000; godwit access paths add {ROOTFS} --user ada")

    def has_package(self) -> bool:
        return self.run("test -e /var/lib/dpkg/info/godwit.list && echo yes || true") == "yes"

    def install(self, package: Path) -> None:
        digest = hashlib.sha256(package.read_bytes()).hexdigest()
        if self.run("test -e /usr/bin/godwitd && cat installed || true") == digest:
            return
        self.upload(package, "godwit.deb")
        options = "--reinstall --allow-downgrades " if self.has_package() else ""
        self.run(f"{APT} install {options}./godwit.deb; echo {digest} >installed", seconds=300)

    def purge(self) -> None:
        self.run(f"{APT} purge godwit; rm -rf {CONTEXTS}", seconds=300)

    def found_cluster(self) -> None:
        if self.run("test -e /etc/godwit/node.pem || echo missing"):
            self.run("godwitd init --cluster home --site here", seconds=240)
        self.start_agent()
        retry(lambda: expect(self.ask("status").get("leader"), f"{self.name} knows no leader"))

    def join(self, first: "Node", package: Path) -> None:
        authority = first.run("cksum </etc/godwit/ca/ca.crt")
        is_member = self.run("test -e /etc/godwit/node.pem && cat joined || true") == authority
        if not is_member and self.has_package():
            self.purge()
        self.install(package)
        if not is_member:
            self.write("token", first.run("godwit node invite --site here"))
            # `join` must keep what the administrator has set before.
            self.run("sed -i 's/^  level: .*/  level: debug/' /etc/godwit/agent.yaml")
            self.run(f"godwitd join --token-file token; echo {authority} >joined", seconds=240)
            self.run("grep -q '^  level: debug' /etc/godwit/agent.yaml")
        self.start_agent()
        retry(lambda: expect_equal("the number of live nodes", first.ask("status")["health"].get("nodesAlive"), 2))

    def start_agent(self) -> None:
        if self.run("systemctl is-active godwitd || true") != "active":
            self.run("systemctl enable --now godwitd", seconds=180)
        self._make_rootfs()

    def _make_rootfs(self) -> None:
        workload = shlex.quote(Path(__file__).with_name("workload").read_text())
        self.run(
            f"test -e {ROOTFS}/bin/sh || {{ install -D /bin/busybox {ROOTFS}/bin/busybox; "
            f"install -d {ROOTFS}/etc; echo root:x:0:0::/:/bin/sh >{ROOTFS}/etc/passwd; "
            f"install -d -m 1777 {ROOTFS}/tmp; chroot {ROOTFS} /bin/busybox --install -s /bin; }}; "
            f"echo {workload} >{ROOTFS}/workload; tar -cf busybox.tar --mtime @1 -C {ROOTFS} ."
        )

    def expect_no_problem(self) -> None:
        retry(lambda: expect_equal("the list of problems", self.ask("status").get("problems", []), []), 30)

    def agent_process(self) -> int:
        return int(self.run("systemctl show --value --property MainPID godwitd"))
