"""SlurmCommandFaults: Slurm's commands on three nodes, while jobs move and agents fail."""

import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster
from engines import lab
from engines.engine import await_voters
from engines.slurm_commands import COMMAND_LOOP, Shell, installed
from expectations import eventually, expect

# The first checks are about jobs without any network; `moves_with_address` then enables it.
NETWORK = False


def expect_own_view(shell: Shell, job: str) -> None:
    said = shell.inside("squeue -h -j $SLURM_JOB_ID -o '%i %T'")
    expect(said == f"{job} RUNNING", said)


def in_an_image(cluster: Cluster) -> None:
    """An image without `godwit` says so, and one with it has all commands; later checks use that."""
    root = installed(cluster) / "root"
    for name in ("bin", "tmp"):
        (root / name).mkdir(parents=True)
    tools = [shutil.copy(f"/usr/bin/{name}", root / "bin") for name in [*lab.TOOLS.split(), "printenv", "tail"]]
    listing = subprocess.check_output(["ldd", cluster.programs / "godwit", *tools], text=True)
    subprocess.run(["cp", "--parents", "--dereference", *set(re.findall(r"(/\S+) \(0x", listing)), root], check=True)
    # An agent without CAP_SYS_RESOURCE can checkpoint only root's programs.
    cluster.admin("access", "unix-users", "set", "ada", "0:0", "--allow-root")
    shell = Shell(cluster)
    said = shell(f"srun --container-image={root} squeue", status=127)
    expect("the job has no godwit program" in said, said)
    shutil.copy(cluster.programs / "godwit", root / "bin")
    cluster.admin("access", "scripts", "--image", f"{root}/")
    shell.expect("srun squeue -h -o %j", "squeue")


def moves(cluster: Cluster) -> None:
    """A job stays RUNNING during a checkpoint and a migration, and calls the cluster afterwards."""
    shell = Shell(cluster)
    job = shell.submit("", COMMAND_LOOP)
    expect_own_view(shell, job)
    before = shell(f"squeue -h -j {job} -o %N")
    with ThreadPoolExecutor() as pool:
        moving = pool.submit(shell, f"godwit job checkpoint {job}; godwit job migrate {job}")
        while not moving.done():
            shell.expect(f"squeue -h -j {job} -o %T", "RUNNING")
        moving.result()
    node = cluster.nodes[shell(f"squeue -h -j {job} -o %N")]
    expect(node.name != before, "the job has not moved")
    expect_own_view(shell, job)
    node.kill()
    node.start()
    expect_own_view(shell, job)


def moves_with_address(cluster: Cluster) -> None:
    """The same in the cluster network."""
    cluster.admin("network", "enable")
    moves(cluster)


def several_nodes(cluster: Cluster) -> None:
    """A job on two nodes is one job with one number, and takes a signal."""
    shell = Shell(cluster)
    job = shell.submit("-N 2", f'trap "touch signalled" USR1; {COMMAND_LOOP}')
    expect_own_view(shell, job)
    shell.expect("squeue -h -t R -o '%i %D'", f"{job} 2")
    shell(f"scancel --batch --signal=USR1 {job}")
    eventually("the signal", (shell.folder / "signalled").exists)
    shell(f"scancel {job}")
    shell.await_state(job, "CANCELLED")
    shell.expect("srun -N 2 printenv SLURM_NODEID | sort", "0\n1")


def job_control(cluster: Cluster) -> None:
    """A job is suspended, requeues itself under its number, and has a new key after a restart."""
    shell = Shell(cluster)
    job = shell.submit("--export=NONE", f"echo $SLURM_JOB_ID $SLURM_RESTART_COUNT >>starts; {COMMAND_LOOP}")
    expect_own_view(shell, job)
    shell.expect(f"scontrol suspend {job}; squeue -h -j {job} -o %t; scontrol resume {job}", "S")
    shell("echo 'scontrol requeue $SLURM_JOB_ID; sleep 600' >draft; mv draft order")
    eventually("the second start", lambda: shell.expect("cat starts", f"{job}\n{job} 1"))
    expect("Submitted" in shell(f"godwit cluster events --job {job}"), "the events are not found by number")
    read_key = '{ read -r _; read -r key; echo "$key"; } <"$GODWIT_IDENTITY"'
    old_key = shell.inside(read_key)
    shell(f"godwit job cancel {job}; godwit job restart {job}")
    cluster.jobs.append(str(int(job) + 1))
    expect_own_view(shell, cluster.jobs[-1])
    expect(shell.inside(read_key) != old_key, "the restarted job has the old key")
    shell.expect("script -qec 'srun --pty sh -c \"[ -t 1 ] && touch terminal\"' log >said; ls terminal", "terminal")
    shell("GODWIT_JOB_TOKEN=no srun squeue", status=1)
    array = shell.submit("-a 0-1", "exit $SLURM_ARRAY_TASK_ID")
    shell.await_state(shell.submit(f"-d afterok:{array}_0,afternotok:{array}"), "COMPLETED")


def lost_leader(cluster: Cluster) -> None:
    """No submission fails or is doubled while the leader is killed; a new leader keeps begin times and deadlines."""
    shell = Shell(cluster)
    await_voters(cluster)
    late, expiring = shell.submit("--begin=now+8"), shell.submit("--hold -a 1-9 --deadline=now+8")
    with ThreadPoolExecutor(4) as pool:
        submissions = [pool.submit(shell.submit, "-J many --hold") for _ in range(24)]
        submissions[3].result()
        cluster.leader().kill()
        printed = sorted(int(submission.result()) for submission in submissions)
    shell.expect("squeue -h -n many -o %i", "\n".join(map(str, printed)))
    shell.expect("scancel -n many; squeue -h -n many", "")
    shell.await_state(expiring, "\n".join(["DEADLINE"] * 9))
    cluster.jobs.clear()
    cluster.reset()
    shell.await_state(late, "COMPLETED")


def accounts_and_nodes(cluster: Cluster) -> None:
    """Labels are features, a cordoned node is drained, and memory and a deadline end a job."""
    shell = Shell(cluster)
    cluster.admin("account", "set", "lab", "--add-member", "ada")
    shell.expect("sacctmgr -n -s list user nobody format=account%256 | grep -w lab", "lab")
    await_voters(cluster)
    cluster.admin("node", "label", "north2", "ssd=true")
    cluster.admin("node", "cordon", "north3")
    eventually("the states", lambda: shell.expect("sinfo -h -o '%t %N'", "idle north[1-2]\ndrain north3"))
    cluster.admin("node", "undrain", "north3")
    job = shell.submit("-A lab -C ssd --mem=20", "exec tail /dev/zero")
    shell.await_state(job, "OUT_OF_MEMORY")
    shell.expect(f"sacct -nXP -o account,nodelist -j {job}", "lab|north2")
    shell.await_state(shell.submit("--deadline=now+8", "sleep 600"), "TIMEOUT")


def moves_without_privacy(cluster: Cluster) -> None:
    """The same for a job in its node's network."""
    cluster.admin("access", "relax", "privacy")
    moves(cluster)


def disabled_user(cluster: Cluster) -> None:
    """The job of a user who is disabled loses its token for good."""
    shell = Shell(cluster)
    expect_own_view(shell, shell.submit("", COMMAND_LOOP))
    cluster.admin("user", "disable", "ada")
    # The job is paused until then.
    cluster.admin("user", "enable", "ada")
    eventually("the refusal", lambda: shell.inside("squeue").startswith("squeue: error:"))


CHECKS = [
    in_an_image,
    moves,
    moves_with_address,
    several_nodes,
    job_control,
    lost_leader,
    accounts_and_nodes,
    moves_without_privacy,
    disabled_user,
]
