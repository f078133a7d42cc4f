"""Sessions that use what a site has: modules, licences, memory limits and interactive allocations."""

from sessions import Session

MODULES = r"""
    module load mesher; greet() { echo "hello $1"; }; export -f greet
    printf '#!/bin/bash\nmodule swap solver solver/2; solver\n' >child; chmod +x child
    printf '%s\n' '#!/bin/bash' 'mesher; greet job; module load solver/1; solver; ./child; srun ./child; ml -solver' \
        'echo $LOADEDMODULES; module load missing 2>/dev/null || echo refused' \
        'module purge; command -v mesher || echo purged; srun echo step' >job.sh
    sbatch -WQ -o out job.sh; cat out
    srun bash -c 'module load solver/2; solver'
    salloc bash -c 'module load solver/1; srun solver; srun ./child'
    """

OUT_OF_MEMORY = Session(
    "out-of-memory",
    "OUT_OF_MEMORY|0:125",
    r"""
    j=$(sbatch --parsable -H --mem 60 -o out --wrap 'dd if=/dev/zero bs=300M count=1 | wc -c; echo finished')
    ok=$(submit -d afterok:$j --wrap true); other=$(submit -d afternotok:$j --wrap true); scontrol release $j
    recorded $j OUT_OF_MEMORY; sacct -nPb -j $j; grep finished out; grep -c oom-kill out
    reach $other COMPLETED; waits $ok DependencyNeverSatisfied; scancel $ok
    """,
)

SESSIONS = [
    Session("lmod", "solver 2\nmesher/1\nrefused\npurged", ". /etc/profile.d/lmod.sh" + MODULES),
    Session(
        "environment-modules",
        "solver 2\nmesher/1\nrefused\npurged",
        ". /usr/share/modules/init/bash; module use /usr/site/modules" + MODULES,
    ),
    Session(
        "modules-without-export",
        "solver 1\nsolver 1",
        r"""
        printf '#!/bin/bash\nmodule load solver/1; solver\n' | sbatch -WQ --export=NONE -o a
        printf '#!/bin/bash -l\nmodule load solver/1; solver\n' | sbatch -WQ -o b; cat a b
        """,
    ),
    Session(
        "allocations",
        "interactive RUNNING 2",
        r"""
        mkdir sub
        salloc -n 2 -t 10 -p short bash -c 'echo $SLURM_JOB_ID >id; squeue -h -j $SLURM_JOB_ID -o "%j %T %C"
            echo $SLURM_NTASKS $SLURM_NNODES $SLURM_JOB_PARTITION ${SLURM_PROCID-unset}; yes | head -n 1
            cd sub; A="a  b" srun -l sh -c "echo \"\$A\" \$PWD \$SLURM_JOB_ID" | sort
            echo text | srun -n1 tr a-z A-Z; srun -n3 true; echo $?; srun -n1 sh -c "exit 4"'
        echo $?; reach $(cat id) FAILED
        echo 'echo $SLURM_JOB_ID >id' | SHELL=/bin/bash salloc 2>&1 | grep -E 'Granted|Relinq'; reach $(cat id) COMPLETED
        status salloc -a 1-2 true; status salloc -p none true
        """,
    ),
    Session(
        "running-job",
        "NUMBER.batch    batch",
        r"""
        j=$(submit -n 2 --wrap 'scontrol show node $SLURMD_NODENAME >node; touch ready; sleep 600')
        await '[[ -e ready ]]'; keys NodeName <node
        squeue -s -j $j | cut -c 1-43,54-; squeue --steps -j $j -h -o '%i %j %A %N'
        srun --jobid $j --overlap -n 2 printenv SLURM_JOB_ID | grep -c $j; status srun --jobid=5 true
        scontrol write batch_script $j; cat slurm-$j.sh; scontrol write batch_script $j -; scancel $j
        srun --network=host sh -c 'echo $SLURMD_NODENAME $SLURM_JOB_NODELIST'
        """,
    ),
    Session(
        "licences",
        "Used=2",
        r"""
        a=$(submit -L solver:2 --wrap 'sleep 600'); reach $a RUNNING; b=$(submit --licenses=solver --wrap true)
        waits $b Licenses; squeue -h -S i -n $NAME -o '%T %W'; scontrol show lic; scontrol -o show lic solver
        scancel $a; reach $b COMPLETED; status sbatch -L solver:3 --wrap true; status sbatch -L other --wrap true
        """,
    ),
    Session(
        "exclusions",
        "sbatch fails",
        r"""
        status sbatch -Q --exclude=missing --wrap true
        # Slurm refuses this job. Godwit lets it wait, because autoscaling may add a node.
        j=$(submit -x node --wrap 'touch excluded') && waits $j ReqNodeNotAvail && scancel $j
        status sbatch -WQ --exclude= -o allowed --wrap true; ls
        """,
    ),
    Session(
        "reports",
        "ReservationName=course",
        r"""
        j=$(submit --wrap true); recorded $j COMPLETED
        sacct -j $j --format=ALL | head -n 2; sacct -l -j $j | head -n 2; sacct -P -j $j -o JobID,AdminComment
        sinfo -o '%P %p'; scontrol show res | keys 'ReservationName|StartTime|EndTime|Duration|Nodes|NodeCnt|State'
        status scontrol show reservation missing 2>&1
        """,
    ),
]
