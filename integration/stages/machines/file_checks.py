"""The files of a recovered job that runs as a Unix user, in a mounted folder and on a volume."""

import secrets
from pathlib import Path

from check import Setting
from expectations import expect, expect_equal
from node import ROOTFS, Node
from pace import retry


def listing(node: Node, folder: str) -> set[str]:
    """Lines that begin with a path, for its owner and mode and for each line of its content."""
    script = f"cd {folder}; find . -mindepth 1 -printf '%P:%U:%G:%M:%s\\n'; grep -rn ''"
    return set(node.run(script).splitlines())


class Writer:
    """A job of `writer` that has a checkpoint after its first round, and has finished its second."""

    def __init__(self, setting: Setting) -> None:
        node = setting.cluster()
        name = f"files-{secrets.token_hex(2)}"
        home = f"/srv/{name}"
        self.node = node
        self.home = home
        node.write(f"{ROOTFS}/writer", Path(__file__).with_name("writer").read_text())
        node.run(
            f"chmod 644 {ROOTFS}/writer; mkdir -p /srv/own-volumes; "
            f"install -d -o 1000 -g 1000 {home}/{{data,undisturbed,second}}; "
            "UNDISTURBED=1 setpriv --reuid 1000 --regid 1000 --clear-groups "
            f"busybox sh {ROOTFS}/writer {home}/{{undisturbed,second}}; "
            "rm -f ada.pem; godwit ca issue --user ada --role submit --out ada.pem; "
            f"godwit access unix-users set ada 1000:1000; godwit access paths add {ROOTFS}; "
            f"godwit access paths add {home} --user ada --writable; "
            f"godwit volume storage set own /srv/own-volumes --node {node.name} --user-limit 1GiB; "
            f"godwit volume create {name} --storage own --quota 64MiB --identity ada.pem"
        )
        setting.afterwards(node, f"godwit volume remove {name} --user ada --yes")
        self.volume = node.ask(f"volume show {name} --user ada")["volume"]["folder"]
        # So that a power cut spares the installation and the image.
        node.run("sync")
        self.job = setting.submit(
            "files",
            options="--identity ada.pem",
            command=["sh", "/writer", "/data", "/volume"],
            mounts=[{"source": f"{home}/data", "target": "/data"}],
            volumes=[{"name": name, "to": "/volume"}],
        )
        self.job.finder = "pgrep --oldest --uid 1000 --full '^sh /writer '"
        root = self.await_round(1)
        retry(self.job.expect_running)
        node.run(f"touch {root}/tmp/checkpointed")
        self.job.command("checkpoint")
        self.pass_round(1)
        self.await_round(2)

    def await_round(self, number: int) -> str:
        """Returns the container's root."""

        def reached() -> str:
            root = f"/proc/{self.job.process().number}/root"
            expect_equal("the round", self.node.run(f"cat {root}/tmp/round"), str(number))
            return root

        return retry(reached, 180)

    def pass_round(self, number: int) -> None:
        self.node.run(f"truncate --no-create --size 0 {self.await_round(number)}/tmp/round")

    def finish(self) -> tuple[set[str], str]:
        """Returns the files that differ from those of an undisturbed run, and the job's warnings."""
        is_restored = self.node.run(f"test ! -e {self.await_round(1)}/tmp/checkpointed || echo yes")
        for number in (1, 2, 3):
            self.pass_round(number)
        warnings = " ".join(self.job.expect_ended("completed").get("warnings", []))
        expect(is_restored or warnings, "the job has begun anew without a warning")
        wanted = listing(self.node, f"{self.home}/undisturbed")
        folders = {"/data": f"{self.home}/data", "/volume": self.volume}
        lines = [f"{target}/{line}" for target, path in folders.items() for line in listing(self.node, path) ^ wanted]
        return {line.partition(":")[0] for line in lines}, warnings


def files_after_kill(setting: Setting) -> None:
    """A Unix user's appended, rewritten, renamed and deleted files are put back with their owner and mode."""
    writer = Writer(setting)
    writer.node.run(f"echo 1 >{writer.job.process().cgroup()}/cgroup.kill")
    differing, warnings = writer.finish()
    expect_equal("what differs from an undisturbed run", differing, set())
    expect_equal("the warning", warnings, "")


def files_after_power_cut(setting: Setting) -> None:
    """After a power cut, a Unix user's files are those of an undisturbed run, or a warning names them."""
    writer = Writer(setting)
    # Some of the second round reaches the disk, and the rest may not.
    writer.node.run(f"sync {writer.home}/data/closed.log {writer.volume}/sum")
    writer.node.cut_power()
    differing, warnings = writer.finish()
    expect(all(file in warnings for file in differing), f"{sorted(differing)} differ, and the warning is {warnings!r}")
