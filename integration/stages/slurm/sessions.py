"""Shell sessions with Slurm's commands. Their standard output must be the same, to the blank."""

from dataclasses import dataclass


@dataclass
class Session:
    name: str
    # What the output must contain under Slurm.
    shows: str
    commands: str
    # Whether it must run before all others.
    is_first: bool = False


# All jobs of a session have its name, since the sessions run at once. Slurm's database lags behind its controller.
PRELUDE = r"""
export SBATCH_JOB_NAME=$NAME
submit() { sbatch --parsable -t 10 --mem 300 "$@"; }
await() { for _ in $(seq 300); do eval "$1" && return; sleep 1; done; echo "in vain: $1"; exit 1; }
reach() { await "[[ \$(squeue -h -t all -j $1 -o %T | sort -u) == $2 ]]"; }
recorded() { await "[[ \$(sacct -nXP -j $1 -o state | cut -d ' ' -f 1 | sort -u) == $2 ]]"; }
waits() { await "[[ \$(squeue -h -t PD -j $1 -o %r) == $2 ]]"; }
status() { "$@" && echo "$1 succeeds" || echo "$1 fails"; }
keys() { tr ' ' '\n' | grep -E "^($1)="; }
"""

SESSIONS = [
    Session(
        "submissions",
        "Submitted batch job NUMBER",
        r"""
        unset SBATCH_JOB_NAME
        printf '#!/bin/sh\necho $SLURM_JOB_NAME $SLURM_JOB_PARTITION "$@"\n' >job.sh
        sbatch -W -p short -o a job.sh -x 'b c'
        sbatch -WQ -J in -p main -o b <job.sh
        j=$(submit -W --wrap 'echo $SLURM_JOB_NAME $SLURM_JOB_ID; exit 3'); echo $?
        cat a b; grep -c "wrap $j" slurm-$j.out
        status sbatch --test-only job.sh
        status sbatch -p none job.sh; status sbatch --nonsense job.sh; status sbatch missing.sh; status sbatch
        status sbatch --wrap true job.sh; status sbatch -b never job.sh; status sbatch -d after:x job.sh
        """,
    ),
    Session(
        "queue",
        "(JobHeldUser)",
        r"""
        a=$(submit -H -p short --wrap true); b=$(submit -b 2099-01-02T03:04 -c 2 -A lab --comment 'a b' --wrap true)
        waits $b BeginTime
        squeue -n $NAME; squeue --me -lh -n $NAME; squeue --start -j $a,$b
        squeue -j $b -o '%i|%A|%F|%K|%a|%B|%C|%c|%D|%E|%e|%k|%L|%l|%M|%m|%N|%o|%q|%r|%S|%v|%Z|%b|%y'
        squeue -n $NAME -S -i -O jobid,name:.8,state:5x,partition:,reason
        squeue --noheader -o '%i %t' -t all -u $USER -p short -n $NAME
        squeue --format='%i|%T' --states=all --noheader --name $NAME
        squeue -j 5 2>&1; echo $?; squeue -j 5,6; status squeue -t sleeping; status squeue -j x
        scancel -n $NAME -p short; reach $a CANCELLED; squeue -h -n $NAME -o %P
        scancel $b; reach $b CANCELLED; squeue -j $b; status scancel $b; status scancel 5; status scancel
        """,
    ),
    Session(
        "accounting",
        "NUMBER.batch",
        r"""
        a=$(submit --wrap true); b=$(submit -c 2 -A lab --wrap 'exit 3'); c=$(submit --wrap 'kill -ABRT $$')
        recorded $a COMPLETED; recorded $b FAILED; recorded $c FAILED
        # Slurm leaves out the jobs of the present second.
        sleep 2; sacct -S now-1hour --name $NAME; sacct -Xbp -j $b; sacct -j 5; sacct -n -j $b.batch
        sacct -X --parsable2 --clusters all --noheader --format=JobIdRaw,State --starttime now-1hour \
            --endtime now --name $NAME
        sacct -o JobID,State,NodeList --parsable2 -j $a -j $b
        sacct -X --noheader --format=jobid,state%20 --job $a,$b
        sacct -j $b.0 --format=Reason --noheader
        sacct -j $b -o jobname%-12,user,part,ncpus,reqcpus,nnodes,ntasks,nodelist,reqmem,timelimit,timelimitraw,maxvmsize
        sacct -XP -j $b --units=G -o reqmem,cluster,qos,workdir
        sacct -Xn -s F -S now-1hour -E now --name $NAME -o exitcode
        squeue -h -t all -j $a,$b,$c -o '%t %R'; status sacct -o nonsense
        """,
    ),
    Session(
        "arrays",
        "NUMBER_[2-6%1]",
        r"""
        j=$(submit -a 1-6%1 --wrap 'until [ -e go ]; do sleep 1; done')
        reach ${j}_1 RUNNING; waits $j JobArrayTaskLimit
        squeue -j $j -o '%i %F %K %t %R'; squeue -hr -j $j -o %i
        scancel ${j}_3 "${j}_[5-6]"; squeue -hr -j $j -o %i
        touch go; for task in 1 2 4; do recorded ${j}_$task COMPLETED; done
        sacct -nXPb -j ${j}_1,${j}_2,${j}_4 | sort; ls
        """,
    ),
    Session(
        "dependencies",
        "afterok:NUMBER(failed)",
        r"""
        a=$(submit -H --wrap 'until [ -e started ]; do sleep 1; done; echo first >>order; exit 1')
        ok=$(submit -d afterok:$a --wrap true); gone=$(submit -d afterok:$a --kill-on-invalid-dep=yes --wrap true)
        s=$(submit -d after:$a --wrap 'touch started'); b=$(submit -d afternotok:$a --wrap 'echo second >>order')
        c=$(submit -d afterany:$a:$b,afterok:$s --wrap 'echo third >>order')
        waits $c Dependency; squeue -h -j $c -o %E
        scontrol release $a; reach $c COMPLETED; reach $gone CANCELLED; waits $ok DependencyNeverSatisfied
        squeue -h -j $ok -o %E
        d=$(submit -d singleton --wrap 'echo last >>order'); waits $d Dependency
        scancel $ok; reach $d COMPLETED; cat order
        """,
    ),
    Session(
        "times",
        "DEADLINE",
        r"""
        late=$(submit -H -t 1 --deadline now+100 --wrap true); asked=$(date +%s)
        j=$(submit -b now+10 --deadline now+1hour --wrap 'date +%s >began'); reach $j COMPLETED
        echo $(($(cat began) >= asked + 10))
        # Slurm does not look at the deadline of a held job.
        sleep 35; scontrol release $late; reach $late DEADLINE; squeue -h -t all -j $late -o '%T %r'
        """,
    ),
    Session(
        "control",
        "JobState=RUNNING",
        r"""
        j=$(submit -H -c 2 -e errors-%j --wrap 'echo start >>starts; sleep 600')
        scontrol update JobId=$j TimeLimit=5 Partition=short; scontrol release $j; await '[[ -e starts ]]'
        scontrol show job $j | keys 'JobId|JobName|JobState|Reason|ExitCode|TimeLimit|Partition|NodeList|BatchHost'
        scontrol -o show job=$j | keys 'Requeue|NumNodes|NumCPUs|MinMemoryNode|Command|WorkDir|StdErr|StdOut'
        squeue -h -j $j -o '%T %B'; scancel $j; reach $j CANCELLED
        scontrol show job 5 2>&1; status scontrol hold $j; status scontrol nonsense
        scontrol show hostnames 'a[08-10,3],b'; scontrol show hostlist a1,a2,a3,b,a05,a7
        scontrol show partition short | keys 'PartitionName|Default|MaxTime|Nodes|State|TotalCPUs|TotalNodes'
        scontrol show node node | keys 'NodeName|CPUTot|Gres|Partitions'
        scontrol show config | grep -E '^(ClusterName|KillWait) '
        """,
    ),
    Session(
        "nodes",
        "main*",
        r"""
        j=$(submit --wrap 'sleep 600'); reach $j RUNNING
        sinfo; sinfo -s; sinfo -N; sinfo -l | tail -n +2; sinfo -R; sinfo -o %P; sinfo -h -o %N; sinfo -t idle
        sinfo -p short -o '%R|%a|%c|%D|%F|%G|%l|%T|%z'; sinfo -O partition,cpus:.5
        scancel $j
        """,
        is_first=True,
    ),
    Session(
        "signals",
        "step USR2",
        r"""
        echo 'for s in USR1 USR2; do trap "echo $1 $s >>got" $s; done; touch $1; while :; do sleep 1; done' >traps
        j=$(submit --wrap 'srun sh traps step & exec sh traps script'); await '[[ -e step && -e script ]]'
        scancel -b -s USR1 $j; await '[[ -e got ]]'; scancel --signal=USR2 $j; await 'grep -q USR2 got'
        sleep 2; cat got; scancel $j
        """,
    ),
    Session(
        "inside",
        "ada RUNNING",
        r"""
        j=$(submit -o outer --wrap 'squeue -h -j $SLURM_JOB_ID -o "%u %T"
            sbatch -d afterany:$SLURM_JOB_ID -o inner --wrap "id -un; sbatch -Q --wrap \"touch last\""
            scancel $SLURM_JOB_ID; sleep 600')
        await '[[ -e last ]]'; reach $j CANCELLED; head -n 2 outer; cat inner
        """,
    ),
    Session(
        "foreground",
        "1: 1",
        r"""
        echo text | srun tr a-z A-Z; srun sh -c 'pwd; exit 4'; echo $?
        srun -l -n 2 printenv SLURM_PROCID | sort; srun -p short -o out-%t printenv SLURM_JOB_NAME; cat out-0
        status srun
        """,
    ),
]
