"""Chooses the checks, runs those side by side that share no machine, and reports."""

import argparse
import contextlib
import fcntl
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import textwrap
import threading
import time
import traceback
from pathlib import Path

import cloud_checks
import cluster_checks
import file_checks
import from_file_checks
import gpu_checks
import job_checks
import network_checks
import nfs_checks
import package_checks
from check import Check, Setting
from expectations import Failure
from machine import Lab
from node import Node

SUITES = {1: "trixie", 2: "trixie", 3: "bookworm"} | dict.fromkeys(range(4, 9), "trixie")
CACHE = Path(os.environ.get("GODWIT_MACHINES", "/var/cache/godwit-machines")).resolve()
# Lines that every agent writes, and that would crowd out the others.
FILTER = "grep -vE ' debug |info .*(capability.missing|job.decision)'"
ON_BOTH_RELEASES = (
    package_checks.install,
    package_checks.web,
    job_checks.limits,
    job_checks.memory_growth,
    job_checks.reuse,
    job_checks.sidecars,
    job_checks.deadline,
    job_checks.restore,
    job_checks.unix_user,
    file_checks.files_after_kill,
    job_checks.isolated,
    job_checks.layers,
    job_checks.build,
    job_checks.post_copy,
    job_checks.data,
    gpu_checks.gpu,
    job_checks.without_root,
    job_checks.exec_environment,
    job_checks.restart,
    job_checks.reboot,
)
CLUSTER = (cluster_checks.join, cluster_checks.whole_life, cluster_checks.lease, cluster_checks.lease_without_agent)
NETWORK = (
    network_checks.reach,
    network_checks.gang,
    network_checks.ingress,
    network_checks.networkd,
    network_checks.ufw,
    network_checks.docker,
)
NFS = (
    nfs_checks.recovery,
    nfs_checks.other_criu,
    nfs_checks.lock_file,
    nfs_checks.homes,
    nfs_checks.trigger,
    nfs_checks.failed_automount,
    nfs_checks.mistyped_automount,
    nfs_checks.silent_server,
)
# On each machine they run in this order.
CHECKS = [
    *(Check("debian12", (3,), body) for body in (*ON_BOTH_RELEASES, file_checks.files_after_power_cut)),
    *(Check("debian12", (3,), body) for body in (package_checks.purge, package_checks.upgrade)),
    *(Check("debian13", (1,), body) for body in (*ON_BOTH_RELEASES, job_checks.apparmor)),
    Check("debian13", (2,), package_checks.upgrade),
    *(Check("cluster", (1, 2), body) for body in CLUSTER),
    *(Check("network", (1, 2), body) for body in NETWORK),
    Check("debian13", (1,), package_checks.purge),
    Check("cluster", (1, 2), cluster_checks.certificates_by_hand),
    # Last, because the mounts stay.
    *(Check("nfs", (1, 2), body) for body in NFS),
    Check("from-file", (4, 5, 6), from_file_checks.killed_halfway, is_alone=True),
    Check("from-file", (4, 5), from_file_checks.upgrade, is_alone=True),
    Check("from-file", (4, 5, 6, 7, 8), from_file_checks.five_against_one, is_alone=True),
    *(Check("cloud", (4, 5), body, is_alone=True) for body in (cloud_checks.user_data, cloud_checks.life_cycle)),
]


def parser() -> argparse.ArgumentParser:
    result = argparse.ArgumentParser(
        prog="run",
        description="Boots Debian 12 and 13 under QEMU, installs the package as the README says, and runs checks. "
        "Needs root and `agents/packaging/prerequisites machines`.",
        epilog="GODWIT_MACHINES is the folder for images and disks (default: /var/cache/godwit-machines). "
        "GODWIT_MACHINES_PACE=0.3 slows the machines' clocks to that share, for a busy computer. "
        "Exit status: 0 all passed; 1 a check failed; 2 wrong arguments.",
    )
    add = result.add_argument
    add("checks", nargs="*", metavar="CHECK", help="debian13/restore, debian13 or restore (default: all)")
    add("--package", type=Path, metavar="FILE.deb", help="the package to test")
    add("--before", type=Path, metavar="OLD.deb", help="the release to upgrade from; without it no upgrade is checked")
    add("--keep", action="store_true", help="leave the machines running, and use those that were left")
    add("--list", action="store_true", help="print the checks, and run nothing")
    add("--shell", type=int, choices=SUITES, help="open a shell on that machine of those that were kept")
    add("--down", action="store_true", help="remove the machines that were kept")
    return result


def choose(words: list[str]) -> list[Check]:
    def fits(check: Check, word: str) -> bool:
        return word in (check.name, *check.name.split("/"))

    for word in words:
        if not any(fits(check, word) for check in CHECKS):
            parser().error(f"there is no check {word}; see --list")
    return [check for check in CHECKS if not words or any(fits(check, word) for word in words)]


def evidence(setting: Setting) -> str:
    parts = []
    commands = [(job.control, f"godwit job explain {job.name} --timeout 10s | tail -n 12") for job in setting.jobs]
    commands += [
        (node, f"journalctl --unit godwitd --no-hostname --lines 200 | {FILTER} | tail -n 15") for node in setting.nodes
    ]
    for node, script in commands:
        with contextlib.suppress(Failure):
            parts.append(f"--- {node.name}: {script.partition(' |')[0]}\n{node.run(script, seconds=30)}")
    return "\n".join(parts)


class Run:
    def __init__(self, checks: list[Check], nodes: dict[int, Node], options: argparse.Namespace) -> None:
        self.checks = checks
        self.nodes = nodes
        self.options = options
        self.passed: list[Check] = []
        self.threads = {check: threading.Thread(target=self._take_turn, args=[check], daemon=True) for check in checks}

    def all(self) -> None:
        for thread in self.threads.values():
            thread.start()
        for thread in self.threads.values():
            thread.join()

    def _take_turn(self, check: Check) -> None:
        place = self.checks.index(check)
        for earlier in self.checks[:place]:
            if check.is_alone or earlier.is_alone or set(earlier.machines) & set(check.machines):
                self.threads[earlier].join()
        self._perform(check)
        if not self.options.keep:
            for number in set(check.machines).difference(*(later.machines for later in self.checks[place + 1 :])):
                self.nodes[number].discard()

    def _perform(self, check: Check) -> None:
        setting = Setting([self.nodes[n] for n in check.machines], self.options.package, self.options.before)
        began, complaint = time.monotonic(), ""
        try:
            for node in [] if check.is_alone else setting.nodes:
                node.boot()
            check.body(setting)
        except Failure as failure:
            complaint = f"{failure}\n{evidence(setting)}"
        # An answer of an unexpected form fails its check, and must not end the others.
        except (LookupError, ValueError, TypeError, OSError):
            complaint = f"{traceback.format_exc()}{evidence(setting)}"
        setting.clean_up()
        if not complaint:
            self.passed.append(check)
        line = f"{'FAILED' if complaint else 'passed'}  {check.name} ({time.monotonic() - began:.0f} s)\n"
        print(line + textwrap.indent(complaint, " " * 8) + ("\n" if complaint else ""), end="", flush=True)


def remove(lab: Lab, nodes: dict[int, Node]) -> None:
    with lab.starting:
        lab.closed = True
    for node in nodes.values():
        node.discard()
    lab.remove_network()
    shutil.rmtree(lab.folder, ignore_errors=True)


def image(suite: str) -> Path:
    """The script has its own time limits, and tells its progress and its failures itself."""
    result = subprocess.run([Path(__file__).with_name("image"), suite], stdout=subprocess.PIPE, text=True, check=False)
    if result.returncode != 0:
        sys.exit(f"run: there is no image of {suite}")
    return Path(result.stdout.strip()).resolve()


def machines(folder: Path) -> tuple[Lab, dict[int, Node]]:
    lab = Lab(folder)
    return lab, {number: Node(lab, number, suite) for number, suite in SUITES.items()}


def test(checks: list[Check], options: argparse.Namespace) -> int:
    images = {suite: image(suite) for suite in sorted({SUITES[n] for check in checks for n in check.machines})}
    lab, nodes = machines(CACHE / "kept" if options.keep else Path(tempfile.mkdtemp(prefix="run-", dir=CACHE)))
    lab.folder.mkdir(mode=0o700, exist_ok=True)
    try:
        fcntl.flock(os.open(lab.folder, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        sys.exit("run: another run is using the machines that were kept")
    for ending in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))
    run = Run(checks, nodes, options)
    try:
        lab.make_network(len(nodes))
        for node in nodes.values():
            if node.suite in images:
                node.use_image(images[node.suite])
        run.all()
    finally:
        for node in nodes.values():
            node.disconnect()
        if not options.keep:
            remove(lab, nodes)
    print(f"{len(run.passed)} passed, {len(checks) - len(run.passed)} failed")
    return 0 if len(run.passed) == len(checks) else 1


def main() -> int:
    options = parser().parse_intermixed_args()
    checks = choose(options.checks)
    if options.list:
        print("\n".join(f"{check.name:28} {check.promise}" for check in checks))
        return 0
    if not (options.package or options.shell or options.down):
        parser().error("--package is missing")
    for package in (options.package, options.before):
        if package and not package.is_file():
            parser().error(f"there is no file {package}")
    if os.geteuid() != 0 or not all(map(shutil.which, ("qemu-system-x86_64", "qemu-img", "mmdebstrap", "ssh", "ip"))):
        sys.exit("run: needs root, and the packages of `agents/packaging/prerequisites machines`")
    lab, nodes = machines(CACHE / "kept")
    if options.down:
        remove(lab, nodes)
        return 0
    if options.shell:
        if not nodes[options.shell].process():
            sys.exit(f"run: machine {options.shell} is not running; run checks on it with --keep")
        return subprocess.call(nodes[options.shell].ssh())
    if not options.before:
        checks = [check for check in checks if not check.name.endswith("/upgrade")]
        if not checks or any(word.endswith("upgrade") for word in options.checks):
            parser().error("an upgrade needs --before")
    return test(checks, options)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failure as failure:
        sys.exit(f"run: {failure}")
