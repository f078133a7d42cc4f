"""Members start together, and start programs on each other."""

import json

from cluster import Cluster
from expectations import expect
from gangs.gang import Gang, document, enable_network, mpi_program, shared
from gangs.scripts import allow_scripts, expect_lines, run_script

# The first check is about a cluster without it.
NETWORK = False


def without_network(cluster: Cluster) -> None:
    """Without the cluster network, the refusal names both remedies."""
    done = cluster.attempt("job", "submit", "-", text=json.dumps(document(cluster, "early", "true")))
    said = " ".join(done.stderr.split())
    expect(done.returncode and "godwit network enable" in said and "hostNetwork: true" in said, said)


def mpirun(cluster: Cluster) -> None:
    """mpirun needs no options, and ssh carries input, output, environment and exit code."""
    script = f"""
        mpirun {mpi_program(cluster, "ranks")}
        cd /shared; WORD='a  b' ssh -x -o BatchMode=yes root@member-2 'echo "$GODWIT_MEMBER $(hostname) $PWD $WORD"; exit 7'
        echo code $?
        head -c 3000000 /dev/urandom >/tmp/sent; ssh member-1 cat </tmp/sent | cmp - /tmp/sent && echo same
    """
    gang = Gang(cluster, "ranks", "sh", "-c", script, launch="mpi")
    expect_lines(gang.result(), "3 ranks on member-0 member-1 member-2", "2 member-2 /shared a  b", "code 7", "same")
    expect("code" not in gang.logs(1), "member 1 has run the command")


def earlier_attempt(cluster: Cluster) -> None:
    """A retry has the same addresses, and refuses the secret of the attempt before."""
    script = """
        [ -e /shared/members ] || { cp /.godwit/gang/members /etc/hosts /shared; exit 1; }
        cmp /etc/hosts /shared/hosts && ssh member-1 echo admitted
        chmod u+w /.godwit/gang/members; cp /shared/members /.godwit/gang/members
        ! ssh member-1 touch /shared/intruded
    """
    said = Gang(cluster, "retried", "sh", "-c", script, nodes=2, launch="mpi", retries={"limit": 1}).result()
    expect("admitted" in said and "does not hold the same secret" in said, said)
    expect(not (shared(cluster) / "intruded").exists(), "the old secret has started a program")


def slurm_script(cluster: Cluster) -> None:
    """srun spreads tasks, connects an MPI program, and lets none run alone."""
    text = """#!/bin/bash
#SBATCH -N 2 -n 3
echo $SLURM_TASKS_PER_NODE $(scontrol show hostnames "$SLURM_JOB_NODELIST")
srun -l sh -c 'echo $(hostname) $SLURM_NODEID $SLURM_LOCALID $SLURM_NTASKS; exit $SLURM_PROCID'; echo code $?
srun -l ./ranks
srun sh -c 'exec ./ranks' || echo refused
"""
    said = run_script(cluster, "steps", text)
    expect_lines(said, "2,1 member-0 member-1", "0: member-0 0 0 3", "1: member-0 0 1 3", "2: member-1 1 0 3", "code 2")
    expect_lines(said, "0: 3 ranks on member-0 member-0 member-1", "refused")
    expect("1 ranks" not in said and "its-own-mpirun" in said, said)


CHECKS = [without_network, enable_network, mpirun, earlier_attempt, allow_scripts, slurm_script]
