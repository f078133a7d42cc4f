"""Jobs whose files are on NFS 4. The first machine is the server, and both are clients."""

from check import Setting
from expectations import expect, expect_equal
from file_checks import Writer
from job import Job
from node import ROOTFS
from pace import retry

EXPORTS = {"homes": "root_squash", "volumes": "no_root_squash"}
LIBRARY = "/usr/lib/godwit/criu/root-squash.so"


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
