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
IDENTITY = "/root/.config/godwit/identity.pem"
APT = "DEBIAN_FRONTEND=noninteractive apt --yes --quiet"


class Node(Machine):
    def ask(self, arguments: str) -> dict[str, Any]:
        return json.loads(self.run(f"godwit {arguments} -o json"))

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
        self.run(f"{APT} purge godwit; rm -rf /root/.config/godwit", seconds=300)

    def found_cluster(self) -> None:
        if self.run("test -e /etc/godwit/node.pem || echo missing"):
            # The upgrade check runs this with the previous release, which knows --role only for nodes.
            self.run(
                "godwit ca init --cluster home; "
                'godwit ca issue --node "$(hostname -s)" --site here --out /etc/godwit/node.pem; '
                'godwit ca issue --user "$(id -un)" --right admin --out ~/.config/godwit/identity.pem'
            )
        self.start_agent()

    def join(self, first: "Node", package: Path) -> None:
        identity = first.run(f"cat {IDENTITY}")
        is_member = self.run(f"cat {IDENTITY} || true") == identity
        if not is_member and self.has_package():
            self.purge()
        self.install(package)
        if not is_member:
            bundle = f"{self.name}.pem"
            first.run(f"rm -f {bundle}; godwit ca issue --node {self.name} --site here --out {bundle}")
            self.write("/etc/godwit/node.pem", first.run(f"cat {bundle}"))
            self.run(f"sed -i 's/^  join: .*/  join: [{first.name}]/' /etc/godwit/agent.yaml")
            self.write(IDENTITY, identity)
        self.start_agent()
        retry(lambda: expect_equal("the number of live nodes", first.ask("status")["health"].get("nodesAlive"), 2))

    def start_agent(self) -> None:
        if self.run("systemctl is-active godwitd || true") != "active":
            self.run("systemctl enable --now godwitd", seconds=180)
            retry(lambda: expect(self.ask("status").get("leader"), f"{self.name} knows no leader"))
        self._make_rootfs()

    def _make_rootfs(self) -> None:
        workload = shlex.quote(Path(__file__).with_name("workload").read_text())
        self.run(
            f"test -e {ROOTFS}/bin/sh || {{ install -D /bin/busybox {ROOTFS}/bin/busybox; "
            f"install -d -m 1777 {ROOTFS}/tmp; chroot {ROOTFS} /bin/busybox --install -s /bin; }}; "
            f"echo {workload} >{ROOTFS}/workload"
        )

    def expect_no_problem(self) -> None:
        retry(lambda: expect_equal("the list of problems", self.ask("status").get("problems", []), []), 30)

    def agent_process(self) -> int:
        return int(self.run("systemctl show --value --property MainPID godwitd"))
