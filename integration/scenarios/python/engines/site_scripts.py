"""SiteScripts: what the comparison with Slurm cannot show, because it has one node, no isolation and no faults."""

import os
import signal

from cluster import Cluster
from engines import lab
from engines.slurm_commands import COMMAND_LOOP, Shell
from expectations import eventually, expect, expect_equal

OUTGROW = "bash -c 'printf -v text %300000000s x'"


def exclusions(cluster: Cluster) -> None:
    """A job runs on the one node that it does not exclude, and a job can exclude its own node by its host name."""
    shell = Shell(cluster)
    for node in cluster.nodes:
        job = shell.submit(f"--wait --exclude={','.join(set(cluster.nodes) - {node})}")
        shell.expect(f"sacct -nXP -o nodelist -j {job}", node)
    first, second, third = cluster.nodes
    job = shell(f"srun -w {first} sh -c 'sbatch --parsable -x $(hostname),{second} --wrap true'")
    shell.await_state(job, "COMPLETED")
    shell.expect(f"squeue --only-job-state -h -t all -j {job} -o '%t %N'", f"CD {third}")


def thread_counts(cluster: Cluster) -> None:
    """OpenMP and `nproc` count the CPUs of a job or of a step's task, unless the user has chosen a number."""
    shell = Shell(cluster)
    (shell.folder / "threads.c").write_text('#include <omp.h>\n#include <stdio.h>\nint main() { printf("%d\\n", omp_get_max_threads()); }')
    shell("gcc -fopenmp threads.c -o threads")
    shell.submit("--wait -c 1 -o out", "./threads; nproc; srun -O -c 3 ./threads; OMP_NUM_THREADS=5 srun ./threads")
    shell.expect("xargs <out", "1 1 3 5")


def mpi_type(cluster: Cluster) -> None:
    """With SLURM_MPI_TYPE, the ranks behind a wrapper are connected."""
    shell = Shell(cluster)
    (shell.folder / "size.c").write_text(
        "#include <mpi.h>\n#include <stdio.h>\n"
        'int main() { int n; MPI_Init(0, 0); MPI_Comm_size(MPI_COMM_WORLD, &n); printf("%d\\n", n); MPI_Finalize(); }'
    )
    shell("mpicc size.c -o size; echo 'exec ./size' >wrapper")
    shell.expect("SLURM_MPI_TYPE=pmix sbatch -WQ -N 2 -o out -e errors --wrap 'srun sh wrapper'; cat out", "2\n2")


def servers(cluster: Cluster) -> None:
    """With --network=host a server is reached at the node that squeue names; without it, sbatch names the remedy."""
    shell = Shell(cluster)
    said = shell("sbatch -v --test-only --wrap 'echo ssh -N -L 8888:$(hostname):8888 login' 2>&1")
    expect("godwit forward" in said, said)
    job = shell.submit("--network=host", "hostname >name; python3 -m http.server --bind $(hostname) 8888")
    shell.await_state(job, "RUNNING")
    node = cluster.nodes[shell(f"squeue -h -j {job} -o %N")]
    fetch = f"curl --silent --show-error --max-time 5 http://{node.address.split(':')[0]}:8888/name"
    page = eventually("the server", lambda: shell(fetch))
    expect_equal("the host name", page, node.name)


def allocations(cluster: Cluster) -> None:
    """An allocation runs steps on two nodes and on a terminal, survives Ctrl-C, and stops waiting at SIGTERM."""
    shell = Shell(cluster)
    shell.expect("salloc -N 2 srun -l hostname | sort", "0: member-0\n1: member-1")
    nodes = shell("salloc -N 2 sh -c 'sinfo -h -n $SLURM_JOB_NODELIST -o %N; squeue -h -j $SLURM_JOB_ID -o %N'")
    expect_equal("the nodes behind the members' names", *nodes.splitlines())
    said = shell("salloc sh -c 'for i in 1 2; do kill -INT $PPID; sleep 1; done; srun --pty tty'")
    expect("/dev/pts/" in said, said)
    said = shell("echo 'srun --pty expr 600 + 66; exit 3' | SHELL=/bin/bash script -qec salloc /dev/null", status=3)
    expect("666" in said and "Relinquishing" in said, said)
    shell("salloc --hold -J waiting touch ran 2>log & until grep -q Pending log; do sleep 1; done; kill $!; wait")
    shell.expect("sacct -nXP -o state --name waiting; ls", "CANCELLED\nlog")


def abandoned_allocation(cluster: Cluster) -> None:
    """An allocation ends after its salloc is killed, while an older one outlives a restart of its agent."""
    shell = Shell(cluster)
    shell(f"salloc sh -c '{COMMAND_LOOP}' >log 2>&1 &")
    kept, loop = shell.inside("echo $SLURM_JOB_ID $PPID").split()
    try:
        node = cluster.nodes[shell(f"squeue -h -j {kept} -o %N")]
        node.kill()
        node.start()
        lost = shell("salloc sh -c 'echo $SLURM_JOB_ID; sleep 5; kill -KILL $PPID' || :")
        eventually("the end", lambda: shell.expect(f"sacct -nXP -o state -j {lost}", "FAILED"), seconds=180, pause=5)
        expect_equal("the step's job", shell.inside("srun printenv SLURM_JOB_ID"), kept)
    finally:
        os.kill(int(loop), signal.SIGTERM)


def kill_on_another_node(cluster: Cluster) -> None:
    """A script on two nodes is OUT_OF_MEMORY after a kill on the second, although it exits with 0 at once."""
    shell = Shell(cluster)
    (shell.folder / "outgrow").write_text(OUTGROW)
    shell.await_state(shell.submit("-N 2 --mem 60", "srun -w member-1 -n 1 sh outgrow; true"), "OUT_OF_MEMORY")


def default_root_folder(cluster: Cluster) -> None:
    """The default image can be a root file system, and takes --container-mounts; the next check uses it."""
    shell = Shell(cluster)
    lab.image(cluster)
    root = (cluster.folder / "tools").rename(lab.shared(cluster) / "tools")
    (root / "tmp").chmod(0o1777)
    cluster.admin("access", "scripts", "--image", root)
    shell.expect("mkdir a; echo text >a/b; srun --container-mounts=./a:/data:ro cat /data/b", "text")


def kill_stops_the_script(cluster: Cluster) -> None:
    """A script is stopped after an OOM kill in a pipeline, and runs its trap; one that opts out completes."""
    shell = Shell(cluster)
    (shell.folder / "outgrow").write_text(OUTGROW)
    job = shell.submit("--mem 60", 'trap "touch cleaned; exit 0" TERM; sh outgrow | cat; sleep 600 & wait')
    shell.await_state(job, "OUT_OF_MEMORY")
    expect((shell.folder / "cleaned").exists(), "the script's trap has not run")
    (shell.folder / "tolerant").write_text(f"#!/bin/sh\n#GODWIT failOnOOM=false\n{OUTGROW} | cat; sleep 4\n")
    shell("sbatch --wait --mem 60 tolerant")


CHECKS = [
    exclusions, thread_counts, mpi_type, servers, allocations, abandoned_allocation, kill_on_another_node,
    default_root_folder, kill_stops_the_script,
]
