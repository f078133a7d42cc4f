"""Jobs whose files are on NFS 4. The first machine is the server, and both are clients."""

import json
import secrets
import shlex
from typing import Any

from check import Setting
from expectations import expect, expect_equal
from file_checks import AS_USER, Writer
from job import Job
from node import ROOTFS
from pace import retry

EXPORTS = {"homes": "root_squash", "volumes": "no_root_squash"}
LIBRARY = "/usr/lib/godwit/criu/root-squash.so"
HOMES = "/automounted"


def mount_exports(setting: Setting) -> None:
    """Mounts each export at /mnt/NAME with the default options."""
    server = setting.cluster()
    server.run("systemctl start nfs-server")
    for name, squash in EXPORTS.items():
        server.run(f"install -d -m 1777 /srv/nfs/{name}; exportfs -o rw,{squash} 10.77.0.0/24:/srv/nfs/{name}")
        for node in setting.nodes:
            node.run(f"mountpoint /mnt/{name} || mount --mkdir -t nfs4 {server.name}:/srv/nfs/{name} /mnt/{name}")


def migrate(setting: Setting, job: Job) -> None:
    other = next(node for node in setting.nodes if node is not job.process().node)
    retry(job.expect_running)
    with job.losing_nothing():
        job.command("migrate", f"--to {other.name}")
        retry(lambda: expect_equal("the job's node", job.process().node.name, other.name))


def recovery(setting: Setting) -> None:
    """A Unix user's files on NFS are put back after a kill, and again after a migration and another kill."""
    mount_exports(setting)
    writer = Writer(setting, homes="/mnt/homes", storage="nfs /mnt/volumes --site here")
    writer.kill()
    writer.pass_round(1)
    writer.await_round(2)
    migrate(setting, writer.job)
    writer.kill()
    writer.expect_undisturbed_result()


def other_criu(setting: Setting) -> None:
    """With a CRIU that could not open a job's files again, a checkpoint is refused, and the job runs on."""
    mount_exports(setting)
    writer = Writer(setting, homes="/mnt/homes", storage="nfs /mnt/volumes --site here")
    node = writer.job.process().node
    node.run(f"mv {LIBRARY} {LIBRARY}.away")
    try:
        answer = writer.job.command("checkpoint", "2>&1 || true")
    finally:
        node.run(f"mv {LIBRARY}.away {LIBRARY}")
    expect("does not let root open" in " ".join(answer.split()), f"the answer is {answer!r}")
    writer.job.expect_running()


def lock_file(setting: Setting) -> None:
    """A job that migrates with a lock file on NFS has the lock again afterwards, and a warning that names it."""
    mount_exports(setting)
    for node in setting.nodes:
        # Debian's BusyBox has no flock.
        node.run(f"cp --parents /usr/bin/flock $(ldd /usr/bin/flock | grep -o '/[^ ]*') {ROOTFS}")
    setting.nodes[0].map_unix_user()
    setting.nodes[0].run("godwit access paths add /mnt/volumes/locks --user ada --writable")
    setting.nodes[0].run("install -d -o 1000 /mnt/volumes/locks")
    job = setting.submit(
        "locked",
        user="ada",
        image={"rootfs": ROOTFS},
        command=["sh", "-ec", "exec 9>/data/lock; /usr/bin/flock 9; exec sh /workload locked count"],
        mounts=[{"source": "/mnt/volumes/locks", "target": "/data"}],
    )
    job.finder = "pgrep --oldest --full '^sh /workload locked '"
    count = job.expect_counting()
    migrate(setting, job)
    job.expect_counting(count)
    for node in setting.nodes:
        status = node.run("flock --nonblock --conflict-exit-code 7 9 9>>/mnt/volumes/locks/lock || echo $?")
        expect_equal(f"the status of flock on {node.name}", status, "7")
    warnings = " ".join(job.summary().get("warnings", []))
    expect("/data/lock" in warnings, f"the warning is {warnings!r}")


def private_home(setting: Setting) -> tuple[str, str]:
    """Creates a home that autofs mounts; returns its folder `project` on the clients, and on the server's disk."""
    mount_exports(setting)
    server = setting.nodes[0]
    name = f"home-{secrets.token_hex(2)}"
    served = f"/srv/nfs/homes/{name}"
    server.map_unix_user()
    server.run(f"{AS_USER} mkdir -m 700 {served} {served}/project; godwit access paths add {HOMES} --writable")
    for node in setting.nodes:
        # Without `nobind`, the server would bypass NFS.
        node.run(
            f"echo '{HOMES} /etc/auto.homes nobind --timeout 3600' >/etc/auto.master; "
            f"echo '* -fstype=nfs4 {server.name}:/srv/nfs/homes/&' >/etc/auto.homes; systemctl start autofs"
        )
    return f"{HOMES}/{name}/project", f"{served}/project"


def with_homes(setting: Setting, name: str, script: str, user: str = "ada", **keys: Any) -> Job:
    """Submits a job that mounts the automounter's folder."""
    mounts = [{"source": HOMES, "target": HOMES}]
    command = ["sh", "-ec", script]
    return setting.submit(name, user=user, image={"rootfs": ROOTFS}, command=command, mounts=mounts, **keys)


def homes(setting: Setting) -> None:
    """A job below a private, automounted home is restored after the mount has expired, migrates, and stores output."""
    project, served = private_home(setting)
    server = setting.nodes[0]
    order = server.run("systemctl show --value --property After godwitd").split()
    expect({"remote-fs.target", "autofs.service"} <= set(order), f"the agent starts after {order}")
    server.run("godwit access scripts --on-nodes")
    script = f"exec 3>>log; echo begun >&3; /bin/sh {ROOTFS}/workload home count; echo ended >&3"
    # The output is in another home, because its check would mount this one.
    results, served_results = private_home(setting)
    job = setting.submit(
        "home",
        user="ada",
        image={"rootfs": "/"},
        command=["sh", "-ec", script],
        workingDirectory=project,
        output={"to": f"{results}/out"},
    )
    job.finder = f"pgrep --oldest --full '^/bin/sh {ROOTFS}/workload home '"
    count = job.expect_counting(seconds=120)
    node = job.process().node
    retry(job.expect_running)
    job.command("checkpoint", "--stop")
    expire = f"systemctl kill --kill-whom main --signal USR1 autofs; sleep 2; ! grep ' {HOMES}/' /proc/mounts"
    retry(lambda: node.run(expire))
    job.command("restore")
    count = job.expect_counting(count)
    migrate(setting, job)
    job.expect_counting(count)
    job.process().touch("tmp/finish")
    job.expect_ended("completed")
    expect_equal("the log", server.run(f"cat {served}/log").split(), ["begun", "ended"])
    # `grep -r` opens files without blocking, which fails while the client holds a delegation.
    server.run(f"cat {served_results}/out/stdout | grep 'finished {count.token}'")


def trigger(setting: Setting) -> None:
    """A file that another machine writes below a private home starts a call, whose result is stored there."""
    project, served = private_home(setting)
    server, client = setting.nodes
    godwit = server.godwit("ada")
    document = {
        "function": "copier",
        "image": {"rootfs": ROOTFS},
        "command": ["sh", "-ec", 'cat "$INPUT_FILE_PATH" >"$TMP_OUTPUT_DIR/copy"'],
        "resources": {"cpus": 0.1, "memory": "64MiB"},
        "constraints": {"node": client.name},
        "trigger": {"folder": f"{project}/in"},
        "output": {"to": f"{project}/out"},
    }
    setting.afterwards(server, f"{godwit} function remove copier")
    server.run(f"{AS_USER} mkdir {served}/in; echo {shlex.quote(json.dumps(document))} | {godwit} function apply -")

    def listed() -> None:
        answer = server.run(f"{godwit} function show copier -o json")
        expect("lastListingUnixSeconds" in answer, answer)

    retry(listed)
    server.run(f"{AS_USER} sh -c 'umask 077; echo scanned >{served}/in/scan'")
    # The client caches a folder for up to a minute.
    retry(lambda: server.run(f"grep -rx scanned {served}/out"), 180)


def failed_automount(setting: Setting) -> None:
    """A job waits while autofs cannot mount its home, and a job that misses another entry gets a warning."""
    project, served = private_home(setting)
    server, client = setting.nodes
    home = served.removesuffix("/project")
    server.run(f"mv {home} {home}.away")
    waiting = with_homes(setting, "unmounted", "touch ran", workingDirectory=project, constraints={"node": client.name})
    retry(lambda: server.run("godwit status -o json | grep 'automounter cannot mount'"), 120)
    server.run(f"mv {home}.away {home}")
    unmentioned = with_homes(setting, "unmentioned", f"cd {HOMES}; ls other")
    unmentioned.expect_ended("failed", 120)
    warnings = " ".join(unmentioned.summary().get("warnings", []))
    expect(HOMES in warnings, f"the warning is {warnings!r}")
    # autofs remembers a failure for a minute.
    waiting.expect_ended("completed", 300)
    server.run(f"test -e {served}/ran")


def mistyped_automount(setting: Setting) -> None:
    """A job with a wrong name below an automounted folder is told that it may be mistyped; a corrected one runs."""
    project, served = private_home(setting)
    mistyped = with_homes(setting, "mistyped", "touch ran", workingDirectory=project.replace("/home-", "/hoem-"))

    def is_explained() -> None:
        said = " ".join(mistyped.command("explain").split())
        expect("If a path is mistyped, cancel the job" in said, said)

    retry(is_explained, 120)
    mistyped.command("cancel")
    mistyped.expect_ended("cancelled", 60)
    with_homes(setting, "corrected", "touch ran", workingDirectory=project).expect_ended("completed", 120)
    setting.nodes[0].run(f"test -e {served}/ran")


def silent_server(setting: Setting) -> None:
    """While the server does not answer, a job in its home waits, and another user's job with the same mount runs."""
    project, served = private_home(setting)
    server, client = setting.nodes
    there = {"node": client.name}
    server.godwit("bob")
    server.run(f"godwit access unix-users set bob 1001:1001; godwit access paths add {ROOTFS} --user bob")
    repair = "nft delete table inet silent"
    setting.afterwards(client, repair)
    client.run(
        f"{AS_USER} ls {project}; nft 'add table inet silent; "
        "add chain inet silent replies { type filter hook input priority 0; }; "
        "add rule inet silent replies tcp sport 2049 drop'"
    )
    waiting = with_homes(setting, "waiting", "touch ran", workingDirectory=project, constraints=there)
    retry(lambda: server.run("godwit status -o json | grep mountUnavailable"), 120)
    with_homes(setting, "other", "true", user="bob", constraints=there).expect_ended("completed", 120)
    expect_equal("the state of the job that needs the server", waiting.summary()["state"], "queued")
    client.run(repair)
    # TCP waits up to two minutes before it tries again.
    retry(lambda: server.run(f"test -e {served}/ran"), 300)
    waiting.expect_ended("completed")
