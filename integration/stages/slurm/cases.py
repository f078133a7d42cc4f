"""The scripts, written from sbatch(1) of Slurm 22.05."""

from dataclasses import dataclass, field


@dataclass
class Case:
    name: str
    # Options for one #SBATCH line, and the commands after it.
    directives: str
    body: str | bytes
    # What Slurm must write, in a file's name or content, and how the job must end there.
    shows: bytes
    end: str = "completed"
    # The submission.
    options: str = ""
    arguments: tuple[str, ...] = ()
    variables: dict[str, str] = field(default_factory=dict)
    umask: int = 0o022
    on_standard_input: bool = False
    first_line: str = "#!/bin/bash"
    # Shell commands that prepare the folder.
    before: str = ""
    # Whether the job is cancelled once the file `ready` is there.
    cancel: bool = False
    # Seconds to wait after the end.
    linger: float = 0
    # Whether the order of lines is open.
    sort: bool = False

    @property
    def script(self) -> bytes:
        head = f"{self.first_line}\n" + (f"#SBATCH {self.directives}\n" if self.directives else "")
        return head.encode() + (self.body if isinstance(self.body, bytes) else self.body.encode() + b"\n")


def show(names: str) -> str:
    """Prints variables, and tells an empty one from one that is not set."""
    return f'for name in {names}; do echo "$name=${{!name-unset}}"; done'


def refused(name: str, directives: str, **more) -> Case:
    return Case(name, directives, "echo ran", b"", "refused", **more)


# Whether a shell reports a child that a signal ended depends on which of the two is told first.
QUIET = "exec 2>/dev/null\n"
# A loop, because Slurm may end the `sleep` before it tells the shell.
WAIT = "while :; do sleep 600 & wait; done"
IDLE = f"touch ready; {WAIT}"
CHILD = f"""bash -c 'trap "sleep 1; echo saved; exit 1" TERM; echo begun; {IDLE}'"""
# It outlives TERM by 20 s, which the grace of 30 s allows, and would go on for much longer than that.
STUBBORN = f"trap 'echo told; sleep 20; echo alive; sleep 100; echo too late' TERM; {IDLE}"

SIGNALS = [
    Case("limit-kills", "-t 1", f"{QUIET}echo begun; exec sleep 600", b"begun", "timeout"),
    Case("limit-exit-0", "-t 1", f"{QUIET}trap 'echo told; exit 0' TERM; {IDLE}", b"told", "timeout"),
    Case("limit-child", "-t 1", f"{QUIET}{CHILD} &\nexec sleep 600", b"saved", "timeout", linger=5),
    Case("limit-grace", "-t 1", QUIET + STUBBORN, b"told\nalive\n", "timeout"),
    Case("limit-whole-time", "-t 1", "trap 'echo cleaned' EXIT; sleep 40; echo result", b"result\ncleaned"),
    Case("limit-rounded-up", "-t 0:05", "sleep 10; echo result", b"result"),
    Case("limit-none", "-t 0", "echo result", b"result"),
    Case("warning", "-t 2 --signal=B:USR1@90", f"trap 'echo warned; kill $!; exit 0' USR1; {IDLE}", b"warned"),
    Case(
        "warning-only-shell",
        "-t 2 --signal=B:TERM@90",
        f"{QUIET}trap 'sleep 3; echo warned; kill -9 $!; exit 0' TERM\n{CHILD} & wait",
        b"begun\nwarned",
    ),
    Case("cancel", "", f"{QUIET}trap 'echo told; exit 0' TERM; {IDLE}", b"told", "cancelled", cancel=True),
    Case("cancel-child", "", f"{QUIET}{CHILD} &\nexec sleep 600", b"saved", "cancelled", cancel=True, linger=5),
    Case("cancel-grace", "", QUIET + STUBBORN, b"told\nalive\n", "cancelled", cancel=True),
    Case(
        "cancel-stopped",
        "",
        f"{QUIET}trap 'echo told; exit' TERM; (sleep 2; touch ready) & kill -STOP $$; {WAIT}",
        b"told",
        "cancelled",
        cancel=True,
    ),
    Case("no-signal-ignored", "", "trap -p; grep ^SigBlk /proc/self/status; yes | head -n 1", b"SigBlk"),
]

ENDS = [
    Case("exit-3", "", "echo why >&2; exit 3", b"why", "exit 3"),
    Case("exit-255", "", "echo why; exit 255", b"why", "exit 255"),
    Case("not-found", "", "echo begun; no-such-program 2>/dev/null", b"begun", "exit 127"),
    Case("own-signal", "", "echo begun; kill -USR2 $$", b"begun", "signal 12"),
    Case("last-command-counts", "", "false; echo on", b"on"),
    Case("interpreter-option", "", "echo begun; false; echo on", b"begun", "exit 1", first_line="#!/bin/bash -e"),
]

FILES = [
    Case("default-output", "", "echo out; echo error >&2; echo out", b"slurm-NUMBER.out\nout\nerror\nout"),
    Case("two-files", "-o out -e errors", "echo out; echo error >&2", b"errors\nerror"),
    Case("only-errors-named", "--error=errors", "echo out; echo error >&2", b"slurm-NUMBER.out\nout"),
    Case("same-file-twice", "-o both -e ./both", "echo out; echo error >&2; echo out", b"out\nerror\nout"),
    Case("patterns", "-J name -o %x-%u-%j-%A-%n-%t-%s-%%", "echo a", b"name-ada-NUMBER-NUMBER-0-0-batch-%"),
    Case("padding", "-a 7 -o %3a-%2t", "echo a", b"007-00"),
    Case("backslash", r"-o 'a\%j' -J b\#c\\d", "echo $SLURM_JOB_NAME", b"aNUMBER\nb#c\\d"),
    Case("patterns-off", r"-o a\\%j", "echo a", b"a%j"),
    Case("space-in-name", '-o "two words"', "echo a", b"two words"),
    Case("truncated", "-o out", "echo new", b"out\nnew", before="echo older and longer >out"),
    Case("appended", "-o out --open-mode=append", "echo new", b"old\nnew", before="echo old >out"),
    Case("own-appends", "-o out", "echo one; echo two >>out; echo three", b"one\ntwo\nthree"),
    Case("discarded", "-o /dev/null", "echo a; echo b >file", b"file\nb"),
    Case("input", "-i in", "tr a-z A-Z", b"TEXT", before="echo text >in"),
    Case("no-input", "", "wc -c", b"\n0"),
    Case("folder", "-D sub -o out", "pwd; echo $SLURM_SUBMIT_DIR", b"sub/out\nFOLDER/work/sub", before="mkdir sub"),
    Case("output-elsewhere", "-o ../logs/out", "echo a", b"logs/out", before="mkdir ../logs"),
    Case("link", "", "echo 42 >results/a", b"scratch/a\n42", before="mkdir ../scratch; ln -s ../scratch results"),
    Case("umask", "", "umask; touch file", b"0077", umask=0o077),
    Case("wide-umask", "", "umask; touch file", b"0002", umask=0o002),
]

ARRAY_VARIABLES = show("SLURM_ARRAY_{JOB_ID,TASK_ID,TASK_COUNT,TASK_MIN,TASK_MAX,TASK_STEP} SLURM_JOB_ID")

ARRAYS = [
    Case("array", "-a 0-2", ARRAY_VARIABLES, b"slurm-NUMBER_2.out"),
    Case("array-step", "--array=1-7:3", ARRAY_VARIABLES, b"STEP=3"),
    Case("array-list", "-a 2,5,11", ARRAY_VARIABLES, b"COUNT=3"),
    Case("array-one-at-a-time", "-a 1-3%1", "mkdir lock && sleep 1 && rmdir lock && echo alone", b"alone"),
    Case("array-task-fails", "-a 1-3", "echo a; exit $((SLURM_ARRAY_TASK_ID == 2 ? 5 : 0))", b"_3.out", "exit 5"),
    Case(
        "array-shared-output",
        "-a 1-2 -o both",
        "touch $SLURM_ARRAY_TASK_ID; until [ -e 1 -a -e 2 ]; do sleep 1; done\n"
        "for line in a b c; do echo $SLURM_ARRAY_TASK_ID$line; sleep 0.2; done",
        b"both\n1a\n1b\n1c\n2a\n2b\n2c",
        before="echo old >both",
        sort=True,
    ),
]

# 1000 is the default that this Slurm needs to enforce memory limits.
SIZES = "[[ $SLURM_MEM_PER_NODE != 1000 ]] || unset SLURM_MEM_PER_NODE\n" + show(
    "SLURM_{CPUS_ON_NODE,JOB_CPUS_PER_NODE,CPUS_PER_TASK,NTASKS,NPROCS,NTASKS_PER_NODE,TASKS_PER_NODE} "
    "SLURM_{JOB_NUM_NODES,NNODES,MEM_PER_NODE,MEM_PER_CPU}"
)

VARIABLES = [
    Case("identity", "", "id -u; id -g; " + show("USER HOME SLURM_JOB_{NAME,USER,UID,GID}"), b"NAME=job.sh"),
    Case("ldap-user", "", "whoami; id -gn; echo ~ada; ssh -TG host | grep '^user '", b"ada\nscientists\n/nonexistent"),
    Case("partition", "", show("SLURM_JOB_PARTITION"), b"=main"),
    Case("numbers", "", show("SLURM_{JOB_ID,JOBID,PROCID,LOCALID,NODEID,GTIDS,ARRAY_TASK_ID}"), b"JOBID=NUMBER"),
    Case("default-size", "", SIZES, b"NTASKS=unset"),
    Case("cpus", "-c 3 --mem=200M", SIZES, b"MEM_PER_NODE=200"),
    Case("tasks", "-n 2 -c 2 --mem-per-cpu=50", SIZES, b"CPUS_ON_NODE=4"),
    Case("tasks-per-node", "-N 1 --ntasks-per-node=3", SIZES, b"NTASKS_PER_NODE=3"),
    Case("arithmetic", "", "echo $((STEPS + 1)) ${#TITLE}", b"6 3", variables={"STEPS": "5", "TITLE": "abc"}),
    Case("unnamed-variable", "", "env | grep ^UNNAM", b"ED=a", variables={"UNNAMED": "a"}),
    Case("odd-values", "", show("A B C"), b"C=\n", variables={"A": "a\n'b\" $c\\", "B": " é\u00a0\t", "C": ""}),
    Case("search-path", "", "echo ${PATH##*:}", b"/last", variables={"PATH": "/usr/bin:/bin:/last"}),
    Case("export-none", "--export=NIL", show("A SLURM_EXPORT_ENV"), b"A=unset", variables={"A": "a"}),
    Case("export-list", "--export=A,C=c", show("A B C"), b"A=a\nB=unset\nC=c", variables={"A": "a", "B": "b"}),
    Case("export-more", "--export=ALL,B=new,C=c", show("A B C"), b"C=c", variables={"A": "a", "B": "b"}),
]

NAME = "echo $SLURM_JOB_NAME"

SUBMISSIONS = [
    Case("arguments", "", 'printf "[%s]" "$@"', b"[a b][][$c][-d]", arguments=("a b", "", "$c", "-d")),
    Case("standard-input", "-J name -o %x.out", "echo a", b"name.out", on_standard_input=True),
    Case("python", "-o out", "print(6 * 7)", b"42", first_line="#!/usr/bin/env python3"),
    Case("login-shell", "", "srun echo step", b"step", first_line="#!/bin/bash -l"),
    Case("srun", "-c 2", "srun -c 2 sh -c 'echo $SLURM_NTASKS; exit 4' 2>/dev/null; echo $?", b"1\n4"),
    Case("latin-1", "", b"# gr\xf6\xdfe\necho '\xe9\\n1'\n", b"\xe9\\n1"),
    Case("odd-characters", "", "echo 'a\u00a0b\u200bc\rd'", "a\u00a0b\u200bc\rd".encode()),
    Case("no-last-newline", "", b"echo a", b"\na"),
    Case("later-line-wins", "-J first", f"\n# text\n#SBATCH -J second\n{NAME}", b"second"),
    Case("directive-after-command", "-J first", f":\n#SBATCH -J second\n{NAME}", b"first"),
    Case("no-directives", "-J first", f"# SBATCH -J a\n##SBATCH -J b\n #SBATCH -J c\n{NAME}", b"first"),
    Case("abbreviation", "--job-n=short#comment", NAME, b"\nshort\n"),
    Case("quotes", """-J 'say "$USER"'""", NAME, b'say "$USER"'),
    Case("command-line", "-J a -o a -c 1", f"{NAME} $SLURM_CPUS_PER_TASK", b"b\nb c 2", options="-J 'b c' -ob -c2"),
    Case("command-line-array", "-a 1-3", "echo a", b"_5.out", options="--array=5"),
    Case("command-line-memory", "--mem=100", SIZES, b"PER_NODE=60", options="--mem=60"),
    Case("option-variable", "-J a", NAME, b"\nb", variables={"SBATCH_JOB_NAME": "b"}),
    Case("command-line-over-variable", "-J a", NAME, b"\nc", variables={"SBATCH_JOB_NAME": "b"}, options="-J c"),
    refused("no-interpreter", "-J a", first_line="# nothing"),
    refused("unknown-option", "--no-such-option"),
    refused("bad-time", "-t 5m"),
    refused("bad-array", "-a 3-1"),
    refused("open-quote", "-J 'a"),
    refused("too-many-cpus", "-c 1000"),
    refused("too-many-cpus-array", "-c 1000 -a 1-2"),
    refused("too-much-memory", "--mem=100T"),
]

TASK = "sh -c 'echo $SLURM_PROCID $SLURM_LOCALID $SLURM_NODEID $SLURM_NTASKS $SLURM_GTIDS $SLURM_STEPID'"
WARNED = f"""srun bash -c 'trap "echo task warned; exit" USR2; {WAIT}'"""

STEPS = [
    Case("step-variables", "-n 3", f"srun {TASK}; srun -n2 {TASK}", b"1 1 0 2 0,1 1", sort=True),
    Case("step-labels", "-n 11", "srun -l echo a", b" 9: a", sort=True),
    Case("step-input", "-n 2", "seq 3 | srun wc -l; seq 4 | srun -i none wc -l", b"3\n3\n0\n0"),
    Case("step-files", "-n 2 -J x", "srun -o %x-%s-%2t -e errors sh -c 'echo a; echo b >&2'", b"x-0-01"),
    Case("step-exit", "-n 3", QUIET + "srun sh -c 'exit $SLURM_PROCID'; echo $?; srun -n4 true; echo $?", b"2\n1"),
    Case("step-export", "-n 2", "export A=a; mkdir d; srun -D d --export=ALL,B=b sh -c 'echo $A$B ${PWD##*/}'", b"ab d"),
    Case("step-time", "", QUIET + "srun --time=1 sleep 600; echo $?; srun -t 1-0:30 echo a", b"143\na"),
    Case("step-wait", "-n 2", QUIET + "srun --wait=1 sh -c 'sleep $((SLURM_PROCID * 600))'; echo $?", b"137"),
    Case(
        "step-programs",
        "-n 4",
        QUIET + "srun -l --multi-prog tasks more; srun -n2 --multi-prog tasks; echo $?",
        b"3: a 3 2 more",
        before="""printf '%s\\n' '# comment' '0,2-3 echo a %t %o' '' "* echo 'b  %t' c" >tasks""",
        sort=True,
    ),
    Case("step-warning", "-t 2 --signal=USR2@110", f"trap 'echo script warned' USR2; {WARNED}", b"task warned"),
]

CASES = STEPS + SIGNALS + ENDS + FILES + ARRAYS + VARIABLES + SUBMISSIONS
