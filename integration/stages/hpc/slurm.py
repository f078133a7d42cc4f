"""A real Slurm, run by root as at a site: its controller on the login node, its nodes in the compute network."""

import os
import socket

from expectations import eventually
from world import COMPUTE, LOGIN, World


class Slurm:
    """Jobs of the partition `urgent` preempt those of `main`, which is the default; `settings` add to slurm.conf."""

    def __init__(self, world: World, nodes: int = 3, cpus: int = 2, settings: str = "", gpus: int = 0) -> None:
        self.world, folder = world, world.folder / "slurm"
        folder.mkdir()
        names = [f"n{number}" for number in range(1, nodes + 1)]
        lines = "\n".join(
            f"NodeName={name} NodeHostname={name} NodeAddr={COMPUTE} Port={6820 + index} CPUs={cpus} RealMemory=4096"
            + f" Gres=gpu:{gpus}" * bool(gpus)
            for index, name in enumerate(names)
        )
        if gpus:
            settings += "\nGresTypes=gpu"
            for number in range(gpus):
                (folder / f"nvidia{number}").symlink_to("/dev/null")
            (folder / "gres.conf").write_text(f"Name=gpu File={folder}/nvidia[0-{gpus - 1}]\n")
        (folder / "slurm.conf").write_text(f"""
            ClusterName=test
            SlurmctldHost={socket.gethostname().split(".")[0]}({LOGIN})
            SlurmUser=root
            AuthInfo=socket={folder}/munge.socket
            StateSaveLocation={folder}/state
            SlurmdSpoolDir={folder}/spool-%n
            SlurmctldPidFile={folder}/slurmctld.pid
            SlurmdPidFile={folder}/%n.pid
            ProctrackType=proctrack/linuxproc
            TaskPlugin=task/none
            MpiDefault=none
            SelectType=select/cons_tres
            SelectTypeParameters=CR_CPU
            SchedulerParameters=batch_sched_delay=0
            SlurmdParameters=config_overrides
            EnforcePartLimits=ALL
            ReturnToService=2
            PreemptType=preempt/partition_prio
            PreemptMode=REQUEUE
            {settings}
            {lines}
            PartitionName=main Nodes=ALL Default=YES PriorityTier=1 MaxTime=60
            PartitionName=urgent Nodes=ALL PriorityTier=2 PreemptMode=OFF
            """)
        world.variables["SLURM_CONF"] = f"{folder}/slurm.conf"
        key = folder / "munge.key"
        key.touch(0o600)
        key.write_bytes(os.urandom(256))
        files = [f"--{name}-file={folder}/munge.{name}" for name in ("key", "pid", "seed")]
        world.login.start("munged", "munged", "--foreground", f"--socket={folder}/munge.socket", *files, root=True)
        eventually("munged", (folder / "munge.socket").exists, pause=0.05)
        self.controller = world.login.start("slurmctld", "slurmctld", "-D", root=True)
        for name in names:
            world.compute.start(f"slurmd-{name}", "slurmd", "-D", "-N", name, root=True)
        idle = ("sinfo", "-h", "-N", "-p", "main", "-t", "idle", "-o", "%N")
        eventually("Slurm's nodes", lambda: len(world.login.run(*idle).split()) == nodes)

    def jobs(self, states: str = "pending,running,completing") -> list[dict[str, str]]:
        """The account's jobs in these states, or `all`, oldest first."""
        lines = self.world.login.run("squeue", "--me", "-h", "-S", "i", "-t", states, "-o", "%A|%T|%N|%k|%j")
        keys = ("id", "state", "nodes", "comment", "name")
        return [dict(zip(keys, line.split("|", 4), strict=True)) for line in lines.splitlines()]

    def administer(self, *words: object) -> str:
        """Runs `scontrol` as root."""
        return self.world.login.run("scontrol", *words, root=True)
