"""Godwit starts and stops the nodes of a real Slurm, which is set up as in operating/scaling-slurm.md.

The machines are those of the provider `local`. Each starts a slurmd beside its agent, as its image would.
"""

import argparse
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from expectations import Failure, eventually, expect, expect_equal
from namespaces import run_isolated

REPOSITORY = Path(__file__).resolve().parents[3]
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
ADDRESS = "198.19.254.1"
NOBODY = 65534
SUSPEND_SECONDS = 5


class Site:
    """Slurm's controller and one agent; Slurm knows three nodes, and the class has two machines."""

    def __init__(self, folder: Path, programs: Path) -> None:
        self.folder, self.programs = folder, programs
        self.variables = {"PATH": f"{programs}:{PATH}", "SLURM_CONF": f"{folder}/slurm.conf"}
        self.has_cron = True
        (folder / "work").mkdir()
        os.chown(folder / "work", NOBODY, NOBODY)
        self.start_godwit()
        self.start_slurm()
        threading.Thread(target=self.cron, daemon=True).start()

    def start(self, name: str, *command: object) -> subprocess.Popen:
        with open(self.folder / f"{name}.log", "ab") as log:
            words = [str(word) for word in command]
            return subprocess.Popen(words, env=self.variables, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def script(self, name: str, text: str) -> Path:
        path = self.folder / name
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)
        return path

    def run(self, *command: object, identity: str = "admin", **more: object) -> str:
        variables = {"GODWIT_AGENT": f"{ADDRESS}:7420", "GODWIT_IDENTITY": f"{self.folder}/{identity}.pem"}
        words = [str(word) for word in command]
        done = subprocess.run(
            words, env=self.variables | variables, capture_output=True, text=True, timeout=90, check=False, **more
        )
        expect(done.returncode == 0, f"`{' '.join(words)}` exited with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout

    def godwit(self, words: str, **more: object) -> str:
        return self.run("godwit", *words.split(), **more)

    def start_godwit(self) -> None:
        folder = self.folder
        self.godwit(f"ca init --cluster test --folder {folder}/ca")
        for name, holder in [
            ("node", "--node first --site here"),
            ("admin", "--user admin --role admin"),
            ("slurm", "--user slurm --role admin"),
        ]:
            self.godwit(f"ca issue --folder {folder}/ca {holder} --out {folder}/{name}.pem")
        self.godwit(f"ca intermediate --folder {folder}/ca --out {folder}/issuer")
        # Its third argument is MACHINES/NAME/agent.yaml. The pause is a boot: Slurm ignores a node that is up at once.
        boot = self.script(
            "boot",
            f"""name=$(basename "$(dirname "$3")")
            [ ! -e {folder}/broken ] || {{ echo no such image; exit 1; }}
            SLURM_CONF={folder}/slurm.conf unshare --uts sh -c 'sleep 4; hostname "$0"; exec slurmd -D -b' "$name" \\
                >>{folder}/slurmd.log 2>&1 &
            exec {self.programs}/godwitd "$@\"""",
        )
        (folder / "providers").mkdir()
        provider = {"kind": "local", "folder": f"{folder}/machines", "program": str(boot)}
        (folder / "providers/local.yaml").write_text(json.dumps(provider))
        configuration = {
            "identity": {"bundle": f"{folder}/node.pem", "issuer": f"{folder}/issuer"},
            "cluster": {"advertise": ADDRESS},
            "machines": {"providers": f"{folder}/providers"},
            "folders": {"state": f"{folder}/state", "runtime": f"{folder}/runtime"},
            "cgroup": {"parent": f"/{folder.name}"},
            "checkpoints": {"tmpfs": f"{folder}/runtime/images"},
        }
        (folder / "agent.yaml").write_text(json.dumps(configuration))
        self.start("godwitd", self.programs / "godwitd", "run", "--config", folder / "agent.yaml")
        settings = "--external --provider local --cpus 1 --memory 1GiB --maximum 2 --boot 5s --pause 10min --price 3600"
        eventually("the machine class", lambda: self.godwit(f"scale set batch {settings}"), seconds=60, pause=1)

    def start_slurm(self) -> None:
        folder = self.folder
        self.power = self.script(
            "godwit-power",
            f"""export GODWIT_AGENT={ADDRESS}:7420 GODWIT_IDENTITY={folder}/slurm.pem PATH={self.variables["PATH"]}
            [ ! -e {folder}/unreachable ] || exit 1
            exec {REPOSITORY}/agents/batch/slurm-power "$@" >>{folder}/power.log 2>&1""",
        )
        (folder / "slurm.conf").write_text(f"""
            ClusterName=test
            SlurmctldHost={socket.gethostname().split(".")[0]}({ADDRESS})
            SlurmUser=root
            AuthInfo=socket={folder}/munge.socket
            StateSaveLocation={folder}/slurm-state
            SlurmdSpoolDir={folder}/spool-%n
            SlurmctldPidFile={folder}/slurmctld.pid
            SlurmdPidFile={folder}/slurmd-%n.pid
            MinJobAge=3600
            SlurmdTimeout=30
            ProctrackType=proctrack/linuxproc
            TaskPlugin=task/none
            MpiDefault=none
            SchedulerParameters=batch_sched_delay=0,sched_interval=2
            SlurmdParameters=config_overrides

            ResumeProgram={self.power}
            SuspendProgram={self.power}
            ResumeFailProgram={self.power}
            ResumeTimeout=120
            SuspendTime={SUSPEND_SECONDS}
            SuspendTimeout=15
            SlurmctldParameters=cloud_reg_addrs,power_save_interval=1
            PrivateData=cloud
            TreeWidth=65533
            NodeName=batch-[1-3] State=CLOUD CPUs=1
            PartitionName=cloud Nodes=ALL Default=YES
            """)
        # No cgroups are used, but with version 2 slurmd would ask systemd for one.
        (folder / "cgroup.conf").write_text("CgroupPlugin=cgroup/v1\n")
        key = folder / "munge.key"
        key.touch(0o600)
        key.write_bytes(os.urandom(256))
        files = [f"--{name}-file={folder}/munge.{name}" for name in ("key", "pid", "seed")]
        self.start("munged", "munged", "--foreground", f"--socket={folder}/munge.socket", *files)
        eventually("the start of munged", (folder / "munge.socket").exists, seconds=60)
        self.start("slurmctld", "slurmctld", "-D")
        eventually("the start of Slurm", lambda: self.run("sinfo", "-h"), seconds=60)

    def cron(self) -> None:
        while True:
            if self.has_cron:
                subprocess.run([self.power], env={"SLURM_CONF": self.variables["SLURM_CONF"]}, check=False)
            time.sleep(5)

    def as_user(self, *command: object) -> str:
        return self.run(*command, user=NOBODY, group=NOBODY, extra_groups=[], cwd=self.folder / "work")

    def submit(self, name: str, script: str, *options: str) -> str:
        """The job appends the names of its nodes to NAME.out."""
        output = [f"--output={name}.out", "--open-mode=append"]
        return self.as_user("sbatch", "--parsable", *output, *options, "--wrap", f"srun hostname; {script}").strip()

    def output(self, name: str) -> list[str]:
        path = self.folder / f"work/{name}.out"
        return path.read_text().split() if path.exists() else []

    def job_state(self, job: str) -> str:
        return self.as_user("squeue", "-h", "-t", "all", "-j", job, "-o", "%T").strip()

    def await_end(self, job: str) -> None:
        eventually(f"the end of job {job}", lambda: self.job_state(job) == "COMPLETED", seconds=240, pause=1)

    def reason(self, node: str) -> str:
        """Why a node takes no jobs, as a user sees it."""
        return self.as_user("sinfo", "-h", "-R", "-n", node, "-o", "%E").strip()

    def await_reason(self, node: str, text: str) -> None:
        def check() -> bool:
            expect(text in (reason := self.reason(node)), repr(reason))
            return True

        eventually(f"the reason {text!r} for {node}", check, seconds=120, pause=1)

    def machines(self) -> list[str]:
        """Those that exist at the provider."""
        return sorted(path.parent.name for path in self.folder.glob("machines/*/machine.json"))

    def await_rest(self) -> None:
        eventually("the end of all machines", lambda: not self.machines(), seconds=120, pause=1)

        def is_ready() -> bool:
            return self.run("sinfo", "-h", "-N", "-n", "batch-[1-2]", "-o", "%T").split() == ["idle~"] * 2

        eventually("two nodes that Slurm can power up", is_ready, seconds=120, pause=1)


def burst(site: Site) -> None:
    """Slurm's own calls start machines for a job and stop them afterwards; Godwit's jobs stay off them."""
    site.await_reason("batch-3", "has a maximum of 2")
    expect_equal("the machines without a job", site.machines(), [])
    site.has_cron = False
    job = site.submit("pair", "until [ -e pair.go ]; do sleep 0.2; done", "--nodes=2")
    eventually("the job on two nodes", lambda: len(site.output("pair")) == 2, seconds=120)
    expect_equal("the job's nodes", sorted(site.output("pair")), ["batch-1", "batch-2"])
    stray = json.dumps({"name": "stray", "image": "none", "command": ["true"], "constraints": {"node": "batch-1"}})

    def is_kept_off() -> bool:
        said = site.run("sh", "-c", "godwit job plan - 2>&1 || true", input=stray)
        expect("another scheduler" in " ".join(said.split()), said)
        return True

    eventually("the refusal of a job of Godwit", is_kept_off)
    (site.folder / "work/pair.go").touch()
    site.await_end(job)
    site.await_rest()
    site.has_cron = True


def spent_budget(site: Site) -> None:
    """A running job outlasts the budget, a waiting one gets no machine until it is raised, and `sinfo` says why."""
    first = site.submit("first", "until [ -e first.go ]; do sleep 0.2; done; echo done")
    node = eventually("the first job", lambda: site.output("first"), seconds=120)[0]
    site.godwit("scale set batch --day-budget 1")
    for name in ("batch-1", "batch-2"):
        site.await_reason(name, "budget")
    second = site.submit("second", "true")
    time.sleep(2 * SUSPEND_SECONDS)
    expect_equal("the machines", site.machines(), [node])
    (site.folder / "work/first.go").touch()
    site.await_end(first)
    expect_equal("the output of the first job", site.output("first"), [node, "done"])
    eventually("the end of its machine", lambda: not site.machines(), seconds=120, pause=1)
    expect_equal("the state of the second job", site.job_state(second), "PENDING")
    site.godwit("scale set batch --day-budget none")
    site.await_end(second)
    site.await_rest()


def failed_start(site: Site) -> None:
    """A machine that fails is reported with its cause long before ResumeTimeout, and its job runs after the repair."""
    (site.folder / "broken").touch()
    began = time.monotonic()
    job = site.submit("retried", "true")
    site.await_reason("batch-1", "no such image")
    expect(time.monotonic() - began < 100, "Slurm learnt of the failure only from its own timeout")
    eventually("the requeued job", lambda: site.job_state(job) == "PENDING", seconds=60, pause=1)
    (site.folder / "broken").unlink()
    site.godwit("scale resume batch")
    # Slurm would hold a requeued job for two minutes.
    site.run("scontrol", "update", f"JobId={job}", "StartTime=now")
    site.await_end(job)
    expect_equal("the runs of the job", len(site.output("retried")), 1)
    site.await_rest()


def lost_call(site: Site) -> None:
    """A machine whose SuspendProgram failed is stopped by cron, and a node that an administrator drained stays so."""
    site.run("scontrol", "update", "NodeName=batch-2", "State=DRAIN", "Reason=repairs")
    job = site.submit("lost", "until [ -e lost.go ]; do sleep 0.2; done")
    eventually("the job", lambda: site.output("lost"), seconds=120)
    (site.folder / "unreachable").touch()
    (site.folder / "work/lost.go").touch()
    site.await_end(job)
    eventually("Slurm's power-down", lambda: "~" in site.run("sinfo", "-h", "-n", "batch-1", "-o", "%T"), 120, 1)
    expect_equal("the machines", site.machines(), ["batch-1"])
    (site.folder / "unreachable").unlink()
    eventually("the end of the machine", lambda: not site.machines(), seconds=120, pause=1)
    expect_equal("the reason of the drained node", site.reason("batch-2"), "repairs")
    site.run("scontrol", "update", "NodeName=batch-2", "State=RESUME")
    site.await_rest()


def dead_node(site: Site) -> None:
    """A node whose slurmd has died is powered down, and comes back with a new machine for its requeued job."""
    # If the end of the machine reaches `sleep` first, the shell would print "Killed".
    job = site.submit("victim", "until [ -e victim.go ]; do sleep 0.2; done 2>/dev/null", "--nodelist=batch-1")
    eventually("the job", lambda: site.output("victim"), seconds=120)
    os.kill(int((site.folder / "slurmd-batch-1.pid").read_text()), signal.SIGKILL)
    eventually("the end of its machine", lambda: not site.machines(), seconds=180, pause=1)
    (site.folder / "work/victim.go").touch()
    eventually("the requeued job", lambda: site.job_state(job) == "PENDING", seconds=60, pause=1)
    site.run("scontrol", "update", f"JobId={job}", "StartTime=now")
    site.await_end(job)
    expect_equal("the runs of the job", site.output("victim"), ["batch-1", "batch-1"])
    site.await_rest()


CHECKS = {check.__name__: check for check in (burst, spent_budget, failed_start, lost_call, dead_node)}


def check_all(names: list[str], programs: Path, folder: Path) -> int:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "address", "add", f"{ADDRESS}/32", "dev", "lo"], check=True)
    site = Site(folder, programs)
    try:
        for name in names:
            began = time.monotonic()
            CHECKS[name](site)
            print(f"passed  {name} in {time.monotonic() - began:.0f} s", flush=True)
    except Failure as failure:
        print(f"FAILED  {name}: {failure}")
        print(site.run("sinfo", "-N", "-o", "%N %T %E"), site.godwit("scale explain"), sep="")
        return 1
    finally:
        # The provider's machines have cgroups and folders that outlast the namespaces.
        site.has_cron = False
        (folder / "unreachable").touch()
        site.godwit("scale set batch --maximum 0")
        site.godwit("scale release batch-1 batch-2")
        eventually("the end of all machines", lambda: not site.machines(), seconds=60)
    return 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="integration/stages/slurm/power-saving", description=__doc__)
    parser.add_argument("--programs", type=Path, required=True, metavar="DIR", help="where godwit and godwitd are")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("names", nargs="*", metavar="CHECK", help=f"only these of {', '.join(CHECKS)}")
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - set(CHECKS):
        parser.error(f"there is no check {', '.join(sorted(unknown))}")
    if os.geteuid() != 0 or not shutil.which("slurmctld", path="/usr/sbin"):
        parser.error("needs root, and Slurm: run `agents/packaging/prerequisites slurm`")
    if arguments.inside:
        return check_all(arguments.names or list(CHECKS), arguments.programs.resolve(), arguments.inside)
    folder = Path(tempfile.mkdtemp(prefix="godwit-power-", dir="/var/tmp"))
    folder.chmod(0o755)
    status = run_isolated(__file__, ["--inside", folder, *sys.argv[1:]], cgroups=f"{folder.name}*")
    if status == 0:
        shutil.rmtree(folder)
    else:
        print(f"the logs are in {folder}")
    return status


if __name__ == "__main__":
    sys.exit(main())
