"""A node with root behind the real firewalld, in its default configuration."""

import json
import shutil
import subprocess

from expectations import eventually, expect
from machine import CACHE
from world import HOME, World

# The package is only unpacked, because installing it would start the machine's own firewalld.
PRIVATE_FILES = """
mount -t tmpfs -o mode=755 none /run && mkdir /run/dbus
for name in etc usr; do
    mkdir -p "$2/$name" "$2/$name.work"
    mount -t overlay -o "lowerdir=$1/$name:/$name,upperdir=$2/$name,workdir=$2/$name.work" none "/$name"
done
ln -sfr /usr/share/polkit-1/actions/org.fedoraproject.FirewallD1.{server.policy.choice,policy}
dbus-daemon --system --fork --nosyslog
"""


def remedies(world: World) -> dict[str, str]:
    rows = json.loads(world.home.run("godwitd", "doctor", "-o", "json", root=True))
    return {row["name"]: row["remedy"] for row in rows if row["name"].startswith("firewalld") and not row["isPresent"]}


def follow(world: World, name: str) -> None:
    world.home.run("sh", "-ec", remedies(world)[name].partition("\n")[2], root=True, seconds=300)


def prepare(world: World) -> None:
    """A second node can join once the ports are opened as `doctor` says."""
    world.home.run("bash", "-ec", PRIVATE_FILES, "bash", CACHE / "firewalld", world.folder / "layers", root=True)
    world.home.start("firewalld", "firewalld", "--nofork", "--nopid", "--log-target=console", root=True)
    eventually("firewalld", lambda: world.home.run("firewall-cmd", "--state", root=True), 90, pause=1)
    world.login.run("nft", "delete", "table", "inet", "site", root=True)
    world.start_home()
    world.godwit("status", "--timeout", "2s", status=5)
    follow(world, "firewalld.ports")
    folder = world.folder / "other"
    token = world.ask("node", "invite", "--site", "home", user="admin")["token"]
    join = ("godwitd", "join", "-", "--name", "other", "--folder", folder, "--set", f"cgroup.parent=/{world.folder.name}-other")
    world.login.run(*join, text=token, root=True)
    world.login.start("other", "godwitd", "run", "--config", folder / "agent.yaml", root=True)
    eventually("the second node", lambda: world.node("other").get("state") == "alive", 90)


def containers(world: World) -> None:
    """After the commands of `doctor`, a user's containers reach each other by name, and the node's ports stay closed."""
    root, image = world.folder / "image", world.folder / "image.tar"
    root.mkdir()
    shutil.copy("/bin/busybox", root)
    (root / "index.html").write_text("served\n")
    subprocess.run(["tar", "--create", "--file", image, "--directory", root, "."], check=True)
    world.godwit("network", "enable", user="admin")

    def is_reported() -> bool:
        return "firewalld rejects" in world.godwit("status", user="admin", status=None)

    def fetches(job: str, host: str) -> bool:
        wget = ("/busybox", "timeout", 5, "/busybox", "wget", "-qO-", f"http://{host}:8080/")
        return "served" in world.godwit("job", "exec", job, "--", *wget, status=None)

    eventually("the problem in `status`", is_reported, 60, pause=1)
    server = {"image": {"rootfsArchive": str(image)}, "command": ["/busybox", "httpd", "-f", "-p", "8080"]}
    for node in ("home", "other"):
        world.submit(server | {"name": f"at-{node}", "constraints": {"node": node}, "network": {"address": "automatic"}})
        eventually("the server", lambda node=node: fetches(f"at-{node}", "127.0.0.1"), 90, pause=1)
    expect(not fetches("at-other", "at-home.godwit"), "firewalld rejects nothing")
    follow(world, "firewalld.forward")
    eventually("a connection into the node", lambda: fetches("at-other", "at-home.godwit"), 60, pause=1)
    eventually("a connection out of the node", lambda: fetches("at-home", "at-other.godwit"), 60, pause=1)
    eventually("the end of the problem", lambda: not is_reported(), 60, pause=1)
    expect(not remedies(world), "doctor still reports firewalld")

    world.home.start("httpd", "busybox", "httpd", "-f", "-p", 8080, "-h", root, root=True)
    eventually("the node's server", lambda: world.home.run("busybox", "wget", "-qO-", f"http://{HOME}:8080/"))
    world.login.run("busybox", "wget", "-qO-", f"http://{HOME}:8080/", status=1)
    expect(not fetches("at-home", HOME), "a container reaches a closed port of its node")


CHECKS = [containers]
