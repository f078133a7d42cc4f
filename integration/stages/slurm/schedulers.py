"""Starts Slurm and Godwit with one node each, and submits to them as the same ordinary user."""

import json
import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path
from typing import Any

from cases import Case
from expectations import Failure, eventually
from site_software import UID, USER

MEMORY_CGROUPS = Path("/sys/fs/cgroup/memory")
HAS_CGROUP_V1 = (MEMORY_CGROUPS / "memory.oom_control").exists()
CPUS = 256
# Of the first job; long enough to be told from other numbers in the output.
FIRST_NUMBER = 100002
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# Clients of all cases at once would take the processors from the jobs.
CLIENTS = threading.Semaphore(4)


def run_as_user(command: list, variables: dict | None = None, check: bool = False, umask: int = 0o022, **more: Any) -> subprocess.CompletedProcess:
    environment = {"PATH": PATH, "USER": USER, "LOGNAME": USER, "HOME": "/nonexistent"} | (variables or {})
    identity = {"user": UID, "group": UID, "extra_groups": [], "umask": umask}
    return subprocess.run(command, env=environment, capture_output=True, check=check, **identity, **more)


def as_user(command: list, variables: dict | None = None, **more: Any) -> subprocess.CompletedProcess:
    """For a command that ends soon."""
    with CLIENTS:
        return run_as_user(command, variables, timeout=120, **more)


def summary(ends: list[str]) -> str:
    """One end for all tasks of an array: the failures, if there are any."""
    return ", ".join(sorted(set(ends) - {"completed"})) or "completed"


class Scheduler:
    """An end is `completed`, `exit 3`, `signal 6`, `timeout` or `cancelled`."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.variables: dict[str, str] = {}
        self.listing, self.listed, self.lock = "", 0.0, threading.Lock()
        (folder / "cases").mkdir(parents=True)
        os.chown(folder / "cases", UID, UID)

    def start(self, name: str, *command) -> None:
        with open(self.folder / f"{name}.log", "wb") as log:
            environment = {"PATH": PATH} | self.variables
            subprocess.Popen(command, env=environment, stdout=log, stderr=log, stdin=subprocess.DEVNULL)

    def ask(self, *command) -> str:
        return as_user(list(command), self.variables).stdout.decode(errors="replace")

    def list_jobs(self, *command) -> str:
        """One recent answer for all cases, which would otherwise keep the processors busy with asking."""
        with self.lock:
            if time.monotonic() > self.listed + 2:
                self.listing, self.listed = self.ask(*command), time.monotonic()
            return self.listing

    def send(self, case: Case, work: Path, command: list) -> subprocess.CompletedProcess:
        source = {"input": case.script} if case.on_standard_input else {"stdin": subprocess.DEVNULL}
        result = as_user(command, self.variables | case.variables, umask=case.umask, cwd=work, **source)
        (self.folder / f"submit-{case.name}.log").write_bytes(result.stdout + result.stderr)
        return result


class Slurm(Scheduler):
    def __init__(self, folder: Path, cgroup: str) -> None:
        super().__init__(folder)
        if HAS_CGROUP_V1:
            self.limit_memory(cgroup)
        host = socket.gethostname().split(".")[0]
        (folder / "slurm.conf").write_text(f"""
            ClusterName=test
            SlurmctldHost={host}(127.0.0.1)
            SlurmUser=root
            AuthInfo=socket={folder}/munge.socket
            StateSaveLocation={folder}/state
            SlurmdSpoolDir={folder}/spool
            SlurmctldPidFile={folder}/slurmctld.pid
            SlurmdPidFile={folder}/slurmd.pid
            FirstJobId={FIRST_NUMBER}
            MinJobAge=3600
            AccountingStorageType=accounting_storage/slurmdbd
            AccountingStorageHost=127.0.0.1
            AccountingStoragePass={folder}/munge.socket
            ProctrackType=proctrack/linuxproc
            TaskPlugin=task/{"cgroup" if HAS_CGROUP_V1 else "none"}
            Licenses=solver:2
            MpiDefault=none
            SelectType=select/cons_tres
            SelectTypeParameters=CR_CPU_Memory
            DefMemPerNode=1000
            SchedulerParameters=batch_sched_delay=0
            # The node claims more processors than the machine has, and a job too large for it is refused.
            SlurmdParameters=config_overrides
            EnforcePartLimits=ALL
            NodeName=node NodeHostname={host} NodeAddr=127.0.0.1 CPUs={CPUS} RealMemory=1000000
            PartitionName=main Nodes=ALL Default=YES
            PartitionName=short Nodes=ALL MaxTime=30
            """)
        self.variables = {"SLURM_CONF": f"{folder}/slurm.conf"}
        key = folder / "munge.key"
        key.touch(0o600)
        key.write_bytes(os.urandom(256))
        files = [f"--{name}-file={folder}/munge.{name}" for name in ("key", "pid", "seed")]
        self.start("munged", "munged", "--foreground", f"--socket={folder}/munge.socket", *files)
        eventually("the start of munged", (folder / "munge.socket").exists, seconds=60)
        self.start_accounting(host)
        self.start("slurmctld", "slurmctld", "-D")
        self.start("slurmd", "slurmd", "-D", "-N", "node")
        eventually("the start of Slurm's node", lambda: self.ask("sinfo", "-h", "-t", "idle", "-o", "%N").strip(), seconds=60)
        reservation = "ReservationName=course StartTime=2099-01-01T00:00 Duration=60 Nodes=node Users=root"
        command = ["scontrol", "create", "reservation", *reservation.split()]
        subprocess.run(command, env=self.variables | {"PATH": PATH, "TZ": "UTC"}, capture_output=True, check=True)

    def limit_memory(self, cgroup: str) -> None:
        """Slurm takes a cgroup of this run for the root of the hierarchy."""
        (MEMORY_CGROUPS / cgroup).mkdir()
        (self.folder / "cgroup/memory").mkdir(parents=True)
        subprocess.run(["mount", "--bind", MEMORY_CGROUPS / cgroup, self.folder / "cgroup/memory"], check=True)
        (self.folder / "cgroup.conf").write_text(f"""
            CgroupPlugin=cgroup/v1
            CgroupMountpoint={self.folder}/cgroup
            ConstrainRAMSpace=yes
            ConstrainSwapSpace=yes
            """)

    def start_accounting(self, host: str) -> None:
        """sacct answers only from a database."""
        folder = self.folder
        options = ["--no-defaults", f"--datadir={folder}/database", "--user=root", "--innodb-log-file-size=32M"]
        subprocess.run(["mariadb-install-db", *options], capture_output=True, timeout=300, check=True)
        self.start("mariadbd", "mariadbd", *options, f"--socket={folder}/database.socket", "--skip-grant-tables")
        eventually("the start of MariaDB", (folder / "database.socket").exists, seconds=120)
        (folder / "slurmdbd.conf").touch(0o600)
        (folder / "slurmdbd.conf").write_text(f"""
            AuthInfo=socket={folder}/munge.socket
            DbdHost={host}
            DbdAddr=127.0.0.1
            SlurmUser=root
            PidFile={folder}/slurmdbd.pid
            StorageType=accounting_storage/mysql
            StorageHost=127.0.0.1
            StorageUser=root
            """)
        self.start("slurmdbd", "slurmdbd", "-D")
        eventually("the start of slurmdbd", lambda: self.ask("sacctmgr", "list", "cluster"), pause=1, seconds=120)

    def submit(self, case: Case, work: Path) -> str | None:
        script = [] if case.on_standard_input else ["job.sh", *case.arguments]
        result = self.send(case, work, ["sbatch", "--parsable", *shlex.split(case.options), *script])
        return result.stdout.decode().strip() if result.returncode == 0 else None

    def cancel(self, job: str) -> None:
        self.ask("scancel", job)

    def end(self, job: str) -> str | None:
        lines = self.list_jobs("scontrol", "--oneliner", "show", "job").splitlines()
        text = "\n".join(line for line in lines if f"JobId={job} " in line)
        ends = []
        for state, code, number in re.findall(r"JobState=(\w+) .*? ExitCode=(\d+):(\d+)", text):
            if state == "FAILED":
                ends.append(f"signal {number}" if number != "0" else f"exit {code}")
            elif state in ("COMPLETED", "TIMEOUT", "CANCELLED"):
                ends.append(state.lower())
            else:
                return None
        return summary(ends) if ends else None


class Godwit(Scheduler):
    """Scripts run among the node's own programs, which are those that Slurm's jobs find."""

    def __init__(self, folder: Path, programs: Path, cgroup: str) -> None:
        super().__init__(folder)
        # The user may be unable to enter the folder of the programs.
        (folder / "bin").mkdir()
        self.godwit = shutil.copy(programs / "godwit", folder / "bin")
        self.variables = {"GODWIT_AGENT": "127.0.0.1:7420", "GODWIT_IDENTITY": f"{folder}/user.pem"}
        self.administer(f"ca init --cluster test --folder {folder}/ca")
        for name, holder in [
            ("node", "--node node --site here"),
            ("admin", "--user admin --role admin"),
            ("user", f"--user {USER} --role submit"),
        ]:
            self.administer(f"ca issue --folder {folder}/ca {holder} --out {folder}/{name}.pem")
        os.chown(folder / "user.pem", UID, UID)
        configuration = {
            "identity": {"bundle": f"{folder}/node.pem"},
            "listen": {"address": "127.0.0.1", "port": 7420},
            "folders": {"state": f"{folder}/state", "runtime": f"{folder}/runtime"},
            "cgroup": {"parent": f"/{cgroup}"},
            "checkpoints": {"tmpfs": f"{folder}/runtime/images"},
            "limits": {"hostNetwork": True},
            "qos": {"capacity": CPUS},
        }
        (folder / "agent.yaml").write_text(json.dumps(configuration))
        self.start("godwitd", programs / "godwitd", "run", "--config", folder / "agent.yaml")
        eventually("the start of the agent", lambda: self.ask(self.godwit, "job", "list", "-o", "json"), pause=0.5, seconds=60)
        self.administer(f"access unix-users set {USER} {UID}:{UID}")
        self.administer(f"access paths add {folder}/cases --writable")
        self.administer("access enforce paths")
        self.administer("access scripts --on-nodes")
        self.administer("queue set main --default")
        self.administer("queue set short --time-limit 30min")
        self.administer(f"account set lab --add-member {USER}")
        self.administer("licence set solver 2")
        self.administer("queue reserve course --node node --account lab --from 2099-01-01T00:00Z --for 1h")
        self.variables["PATH"] = f"{folder}/bin:{PATH}"
        self.administer(f"slurm install {folder}/bin")
        self.administer(f"access paths add {folder}/bin")
        # Each task of an array takes a number.
        (folder / "skip.yaml").write_text(f"{{name: skip, image: none, array: {FIRST_NUMBER - 2}, hold: true}}")
        self.administer(f"job submit {folder}/skip.yaml")
        self.administer("job cancel skip")

    def administer(self, words: str) -> None:
        environment = self.variables | {"GODWIT_IDENTITY": f"{self.folder}/admin.pem", "PATH": f"{self.folder}/bin"}
        command = [self.godwit, *words.split()]
        subprocess.run(command, env=environment, stdout=subprocess.DEVNULL, timeout=120, check=True)

    def submit(self, case: Case, work: Path) -> str | None:
        command = [self.godwit, "job", "submit", "-" if case.on_standard_input else "job.sh", "-o", "json"]
        command += ["--sbatch", case.options] if case.options else []
        result = self.send(case, work, [*command, "--", *case.arguments])
        if result.returncode not in (0, 1, 4):
            raise Failure(f"godwit ended with status {result.returncode}: {result.stderr!r}")
        return json.loads(result.stdout)["id"] if result.returncode == 0 else None

    def cancel(self, job: str) -> None:
        self.ask(self.godwit, "job", "cancel", job)

    def end(self, job: str) -> str | None:
        jobs = json.loads(self.list_jobs(self.godwit, "job", "list", "--all", "-o", "json") or "{}").get("jobs", [])
        state = next((entry["state"] for entry in jobs if entry["id"] == job), None)
        if state != "failed":
            return state if state in ("completed", "cancelled") else None
        reply = json.loads(self.ask(self.godwit, "job", "show", job, "-o", "json"))
        messages = [tasks["end"] for tasks in reply.get("failedTasks", [])] or [reply["job"]["message"]]
        return summary([self.failure(message) for message in messages])

    @staticmethod
    def failure(message: str) -> str:
        if "ran out of time" in message:
            return "timeout"
        if found := re.search(r"exit code (\d+)", message):
            return f"exit {found[1]}"
        found = re.search(r"ended by (SIG\w+)", message)
        return f"signal {signal.Signals[found[1]].value}" if found else message
