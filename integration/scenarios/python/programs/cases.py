"""The programs. Each is a bash script that works in the current folder, and needs at most 3 s of CPU time."""

from dataclasses import dataclass

# A script with a gauge sleeps for $PAUSE so many times.
STEPS = 40


@dataclass(frozen=True)
class Case:
    name: str
    script: str
    # A script that makes the files which are there before the job.
    inputs: str = ""
    # A file whose size shows the progress. Without one, CPU time does, and a CPU limit sets the pace.
    gauge: str = ""
    # Files with times or inode numbers, which only have to exist.
    varying: tuple[str, ...] = ()
    members: int = 1
    stores_stdout: bool = False
    has_neighbour: bool = False
    is_sbatch: bool = False


def each_step(commands: str) -> str:
    return f"for i in $(seq {STEPS}); do {commands}; sleep $PAUSE; done"


def samples(count: int, lines: int) -> str:
    return f"for i in $(seq {count}); do seq $i $i $((i * {lines})) >sample$i.txt; done"


LAMMPS = "lmp -in $SOURCES/melt.lammps -log none -screen none"

CORE = (
    Case("xz", "seq 450000 | xz -T1 --block-size=64KiB >>numbers.xz"),
    Case("r", "Rscript $SOURCES/rows.R"),
    Case("node", "node $SOURCES/stream.js"),
    Case("memmap", "python3 $SOURCES/histogram.py"),
    Case("xz-each", "set +e; for file in sample*.txt; do xz $file; done; true", samples(20, 20_000)),
    Case("h5py", "python3 $SOURCES/quantiles.py"),
    Case("sqlite-wal", "python3 $SOURCES/inserts.py sums.db wal >sums.sql"),
    Case(
        "gromacs",
        "gmx -quiet mdrun -nt 1 -reprod -deffnm water; grep -A1 'Step  *Time' water.log >steps.txt",
        "gmx grompp -f $SOURCES/water.mdp -p $SOURCES/water.top -c /usr/share/gromacs/top/spc216.gro -o water.tpr",
        varying=("water.log", "water.cpt"),
    ),
    Case("sqlite-tmp", "python3 $SOURCES/inserts.py /tmp/sums.db delete >sums.sql"),
    Case("lammps", f"{LAMMPS} -var steps 20 -var pause 0"),
    Case("joblib", "python3 $SOURCES/workers.py"),
    Case(
        "make",
        "make -j2 CFLAGS=-O2",
        'for i in $(seq 12); do seq -f "int f${i}_%g(int n) { int s = 1; while (n--) s += s %% n; return s; }" 12 '
        ">part$i.c; done; echo 'parts.a: $(patsubst %.c,%.o,$(wildcard *.c)); ar qD $@ $^' >Makefile",
    ),
    Case(
        "bwa",
        "bwa mem -v1 -K 100000 genome.fa reads.fq | samtools sort -m 1M -o sorted.bam",
        "python3 $SOURCES/reads.py; bwa index genome.fa",
    ),
    Case("java", "java -Xmx32m -XX:+UseSerialGC Chain", "javac -d . $SOURCES/Chain.java"),
    Case("ffmpeg", "ffmpeg -nostdin -v error -f lavfi -i testsrc2=duration=5 -threads 1 -crf 10 -bitexact film.mp4"),
    Case(
        "lammps-mpi",
        f"mpirun --mca mpi_yield_when_idle 1 -x LD_PRELOAD=$PWD/idle.so {LAMMPS} -var steps 1 -var pause $PAUSE",
        "cc -shared -fPIC -o idle.so $SOURCES/sleep-when-idle.c",
        gauge="melt.0.dump",
        members=2,
    ),
)

FURTHER = (
    Case(
        "archives",
        "for file in sample*.txt; do zip -qX9 all.zip $file; tar -rf all.tar --owner=0 --group=0 $file; done",
        samples(30, 30_000),
    ),
    Case(
        "git",
        "export GIT_{AUTHOR,COMMITTER}_{NAME=Ada,EMAIL=ada@example.org,DATE=2020-01-01T00:00Z}; "
        "git init -q -b main --template= work; cd work; "
        + each_step("echo $i >>notes; git add notes; git commit -qm $i; ((i % 15)) || git repack -qd --threads=1"),
        gauge="work/notes",
        varying=("work/.git/index",),
    ),
    Case("sort", "seq 400000 | sort -gr -S 1M -T . --parallel=1 --batch-size=4 -o sorted.txt"),
    Case("r-cluster", "Rscript $SOURCES/cluster.R"),
    Case("stdout", each_step("echo $i | tee -a lines"), gauge="lines", stores_stdout=True),
    Case(
        "parts",
        each_step("echo $i >part$i; echo $i >>done; ((i % 4)) || { cat part* >merged$i; rm part*; }"),
        gauge="done",
    ),
    Case(
        "locked",
        "exec 3>>lines; flock 3; " + each_step("echo $i >&3; read -r sum <sum; echo $((sum + i)) 1<>sum"),
        "echo 0 >sum",
        gauge="lines",
    ),
    Case("two-jobs", each_step("echo $i >>own; echo $i >>shared.log"), gauge="own", has_neighbour=True),
    Case("sbatch", each_step("echo $i"), gauge="slurm.out", is_sbatch=True),
)

CASES = {case.name: case for case in (*CORE, *FURTHER)}
