"""SSHCommands: what ssh and the programs on top of it do in a job."""

import json
import os
import socket
import subprocess

from cluster import ADMINISTRATOR, Cluster
from expectations import eventually, expect, expect_equal
from ssh.openssh import Laptop, await_running, image, start
from web.server import free_port

RIGHTS = "id -u; id -G; grep -E '^(Cap|NoNewPrivs|Seccomp)' /proc/self/status; cat /proc/self/cgroup; ls /proc/self/fd"


def commands(cluster: Cluster) -> None:
    """A command has the job's user, variables, folder and privileges, and returns its exit code; so has a terminal."""
    laptop = Laptop(cluster)
    variables = {"PATH": "/bin:/own", "LD_PRELOAD": "/absent.so", "TEXT": "a b\nc"}
    for name, user in (("nameless", "1234:1234"), ("root", "0")):
        start(cluster, name, user=user, env=variables, workingDirectory="/work")
        expect_equal(
            "the setting", laptop.ssh(name, 'echo "$PATH $PWD $LD_PRELOAD $TEXT"'), "/bin:/own /work /absent.so a b\nc"
        )
        by_exec = cluster.godwit("job", "exec", name, "sh", "-c", RIGHTS).strip()
        expect_equal("the rights", laptop.ssh(name, RIGHTS), by_exec)
        expect_equal("standard error", laptop.ssh(name, "echo wrong >&2; exit 7", status=7), "wrong")
        with laptop.session(name) as session:
            said = session.run('echo "$(tty) $TERM $PATH $PWD"')
            expect("/dev/pts/0 vt220 /bin:/own /work" in said, said)
            session.type("seq 20000; exit 3\n")
            expect_equal("the last output", session.process.stdout.read().split()[-1], b"20000")
            expect_equal("the shell's exit code", session.process.wait(30), 3)
    unattended = ["ssh", "-F", laptop.config, "-tt", "root.godwit", "sleep 1"]
    said = subprocess.run(unattended, input=b"", env=laptop.variables, capture_output=True, timeout=30, check=False)
    expect(b"Leave out -tt" in said.stderr, f"a terminal was closed without a warning: {said}")
    events = cluster.godwit("audit", "search", "-o", "json", user=ADMINISTRATOR)
    expect("/.godwit-ssh in job 'nameless'" in events, f"the audit log lacks the connection: {events}")
    other = subprocess.check_output(["ssh", "-F", laptop.config, "-G", "example.org"], text=True)
    expect("stricthostkeychecking ask" in other and "proxycommand" not in other, "other hosts are affected")


def copies(cluster: Cluster) -> None:
    """scp, sftp and rsync carry files both ways."""
    laptop, content, here = Laptop(cluster), os.urandom(3_000_000), cluster.folder
    start(cluster, "files", image=image(cluster, "/usr/bin/rsync"), user="1234:1234", workingDirectory="/work")
    (here / "sent").write_bytes(content)
    laptop.run("scp", here / "sent", "files.godwit:one")
    laptop.run("sftp", "-b", "-", "files.godwit", data=f"ls -l\nrename one two\nget /work/two {here}/got\n".encode())
    laptop.run("rsync", here / "got", "files.godwit:three")
    laptop.run("rsync", "files.godwit:/work/three", here / "back")
    expect((here / "back").read_bytes() == content, "the file has changed on its way")


def fetch(port: int, through_socks: bool = False) -> socket.socket:
    """A connection to the job's server, which has answered once and stays open."""
    connection = socket.create_connection(("127.0.0.1", port), 30)
    if through_socks:
        connection.sendall(b"\4\1\x1f\x90\0\0\0\1\0localhost\0")
        expect_equal("the SOCKS reply", connection.recv(8)[1], 90)
    connection.sendall(b"GET / HTTP/1.1\r\nUpgrade: websocket\r\n\r\n")
    expect((head := connection.recv(4096)).startswith(b"HTTP/1.1 101"), f"the job answered {head!r}")
    return connection


def checkpoints(cluster: Cluster) -> None:
    """-L and -D reach the job. A checkpoint leaves them and a shell open, and ssh works after its restore."""
    laptop, local, socks = Laptop(cluster), free_port(), free_port()
    start(cluster, "saved")
    with (
        laptop.session("saved", "-L", f"{local}:localhost:8080", "-D", f"{socks}") as session,
        fetch(local) as direct,
        fetch(socks, through_socks=True),
    ):
        session.run("(trap '' HUP; sleep 501 &); (trap '' HUP; sleep 502 </dev/null >/dev/null 2>&1 &)")
        cluster.godwit("job", "checkpoint", "saved")
        direct.sendall(b"/\n")
        token = json.loads(direct.recv(4096))["token"]
        session.run(":")
    eventually("the end of what held the terminal", lambda: "sleep 501" not in laptop.ssh("saved", "ps"))
    expect("sleep 502" in laptop.ssh("saved", "ps"), "the detached process has ended")
    cluster.godwit("job", "checkpoint", "saved", "--stop")
    cluster.godwit("job", "restore", "saved", "--generation", 1)
    await_running(cluster, "saved")
    expect(token in laptop.ssh("saved", "/web get 127.0.0.1 8080"), "the job was not restored")


def refusals(cluster: Cluster) -> None:
    """An unknown job, a waiting one and another user's are refused in words."""
    start(cluster, "first")
    cluster.submit("later", "serve", after=["first"])
    for user, name, words in (
        ("tester", "absent", "absent"),
        ("tester", "later", "not running"),
        ("ada", "first", "first"),
    ):
        said = Laptop(cluster, user).ssh(name, "true", status=255)
        expect(said.startswith("godwit: ") and words in said, said)


CHECKS = [commands, copies, checkpoints, refusals]
