"""Runs the same scripts and commands under a real Slurm and under Godwit. Files, ends and output must agree."""

import argparse
import difflib
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import sessions
import site_sessions
import site_software
from cases import CASES, Case
from expectations import Failure, eventually
from namespaces import run_isolated
from schedulers import HAS_CGROUP_V1, Godwit, Scheduler, Slurm, as_user, run_as_user
from sessions import PRELUDE, Session

SESSIONS = sessions.SESSIONS + site_sessions.SESSIONS + ([site_sessions.OUT_OF_MEMORY] if HAS_CGROUP_V1 else [])
JOB_NUMBER = rb"(?<![1-9])100\d{3}(?!\d)"


def files_of(folder: Path) -> dict[str, tuple[str, bytes]]:
    """Mode and content of each file, without what must differ: job numbers, the folder, and Slurm's own messages."""

    def plain(data: bytes) -> bytes:
        data = re.sub(rb"(?m)^slurmstepd[^\n]*\n", b"", data.replace(bytes(folder), b"FOLDER"))
        return re.sub(JOB_NUMBER, b"NUMBER", data)

    found = {}
    for path in sorted(folder.rglob("*")):
        if path.is_file() and path.name != "job.sh":
            name = os.fsdecode(plain(bytes(path.relative_to(folder))))
            found[name] = (f"{path.stat().st_mode & 0o777:o}", plain(path.read_bytes()))
    return found


def observe(case: Case, scheduler: Scheduler) -> dict:
    """Runs a case in `work`, beside which it may make other folders."""
    folder = scheduler.folder / "cases" / case.name
    work = folder / "work"
    as_user(["mkdir", "-p", work], check=True)
    as_user(["sh", "-c", "cat >job.sh"], cwd=work, input=case.script, check=True)
    as_user(["sh", "-ec", case.before], cwd=work, check=True)
    job = scheduler.submit(case, work)
    if job is None:
        return {"end": "refused"}
    if case.cancel:
        eventually("the start of the script", (work / "ready").exists, seconds=400)
        scheduler.cancel(job)
    end = eventually("the end of the job", lambda: scheduler.end(job), seconds=400, pause=1)
    # Without cgroups, Slurm lets processes outlive the script that started them.
    time.sleep(case.linger)
    files = files_of(folder)
    if case.sort:
        files = {name: (mode, b"".join(sorted(data.splitlines(True)))) for name, (mode, data) in files.items()}
    return {"end": end} | files


def differences(case: Case, slurm: dict, godwit: dict) -> list[str]:
    found = [
        f"{key}: Slurm {slurm.get(key)!r}, Godwit {godwit.get(key)!r}"
        for key in sorted(slurm.keys() | godwit.keys())
        if slurm.get(key) != godwit.get(key)
    ]
    # Two schedulers that both fail to run a case would agree too.
    written = b"".join(os.fsencode(name) + b"\n" + value[1] for name, value in slurm.items() if name != "end")
    if slurm["end"] != case.end or case.shows not in written:
        found.append(f"Slurm should end as {case.end!r} and write {case.shows!r}, but gave {slurm!r}")
    return found


def transcript(session: Session, scheduler: Scheduler) -> str:
    folder = scheduler.folder / "cases" / f"session-{session.name}"
    as_user(["mkdir", folder], check=True)
    variables = scheduler.variables | {"NAME": session.name, "SBATCH_ACCOUNT": "lab"}
    done = run_as_user(["bash", "-c", PRELUDE + session.commands], variables, timeout=600, cwd=folder, input=b"")
    (scheduler.folder / f"session-{session.name}.log").write_bytes(done.stdout + done.stderr)
    return re.sub(JOB_NUMBER, b"NUMBER", done.stdout.replace(bytes(folder), b"FOLDER")).decode()


def changed_lines(session: Session, slurm: str, godwit: str) -> list[str]:
    lines = [[repr(line) for line in text.splitlines()] for text in (slurm, godwit)]
    found = list(difflib.unified_diff(*lines, "Slurm", "Godwit", lineterm="", n=1))
    if session.shows not in slurm or "in vain" in slurm:
        found.append(f"Slurm should print {session.shows!r} and reach the end, but gave {slurm!r}")
    return found


def is_first(case: Case | Session) -> bool:
    return isinstance(case, Session) and case.is_first


def compare(cases: list[Case | Session], programs: Path, folder: Path) -> int:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    # With 127.0.0.1 alone, getaddrinfo tells Slurm that the machine has no IPv4.
    subprocess.run(["ip", "address", "add", "127.0.0.2/8", "dev", "lo"], check=True)
    site_software.install(folder / "site")
    schedulers = [Slurm(folder / "slurm", cgroup=f"{folder.name}-peer"), Godwit(folder / "godwit", programs, cgroup=folder.name)]
    failures = 0
    # All at once, the slow ones first: Slurm's time limits are whole minutes.
    with ThreadPoolExecutor(2 * len(cases)) as pool:
        runs = []
        for case in sorted(cases, key=lambda case: not is_first(case)):
            run = observe if isinstance(case, Case) else transcript
            runs.append((case, [pool.submit(run, case, scheduler) for scheduler in schedulers]))
            if is_first(case):
                wait(runs[-1][1])
        for case, futures in reversed(runs):
            try:
                judge = differences if isinstance(case, Case) else changed_lines
                found = judge(case, *(future.result() for future in futures))
            except (Failure, subprocess.SubprocessError) as error:
                found = [str(error)]
            print(f"{'FAILED' if found else 'agrees'}  {case.name}", *found, sep="\n        ", flush=True)
            failures += bool(found)
    print(f"{len(cases) - failures} of {len(cases)} scripts and sessions agree")
    if not HAS_CGROUP_V1:
        print("out-of-memory was skipped: this Slurm limits memory only with cgroup v1")
    return 1 if failures else 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="integration/stages/slurm/run", description=__doc__)
    parser.add_argument("--programs", type=Path, required=True, metavar="DIR", help="where godwit and godwitd are")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("names", nargs="*", metavar="CASE", help="only these of cases.py and sessions.py")
    arguments = parser.parse_args()
    if unknown := set(arguments.names) - {case.name for case in CASES + SESSIONS}:
        parser.error(f"there is no case or session {', '.join(sorted(unknown))}")
    if os.geteuid() != 0 or not shutil.which("slurmdbd", path="/usr/sbin"):
        parser.error("needs root, and Slurm: run `agents/packaging/prerequisites slurm`")
    if arguments.inside:
        cases = [case for case in CASES + SESSIONS if case.name in arguments.names or not arguments.names]
        return compare(cases, arguments.programs.resolve(), arguments.inside)
    site_software.download()
    folder = Path(tempfile.mkdtemp(prefix="godwit-slurm-", dir="/var/tmp"))
    folder.chmod(0o755)
    status = run_isolated(__file__, ["--inside", folder, *sys.argv[1:]], cgroups=f"{folder.name}*")
    if status == 0:
        shutil.rmtree(folder)
    else:
        print(f"the logs and the folders of the cases are in {folder}")
    return status


if __name__ == "__main__":
    sys.exit(main())
