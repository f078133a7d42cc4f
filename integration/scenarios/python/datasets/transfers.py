"""DatasetBenchmark: GODWIT_FILES files of GODWIT_MIB MiB in all; by default 100,000 and 5 GiB."""

import json
import os
import shutil
import statistics
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from cluster import Cluster, Node
from datasets.catalog import User
from expectations import eventually, expect, note

FILES = int(os.environ.get("GODWIT_FILES", "100000"))
MIB = int(os.environ.get("GODWIT_MIB", "5120"))
PORT = 9443


def timed(action: Callable[[], object]) -> float:
    began = time.monotonic()
    action()
    return time.monotonic() - began


def shell(node: Node, line: str) -> subprocess.Popen[bytes]:
    return subprocess.Popen(["nsenter", f"--net=/proc/{node.process}/ns/net", "bash", "-eo", "pipefail", "-c", line])


def tar_over_tls(cluster: Cluster, source: Path, sender: Node, receiver: Node) -> tuple[float, float]:
    """The seconds until tar has ended, and until its files are on the disk."""
    target, key = cluster.folder / "unpacked", cluster.folder / "ada.pem"
    target.mkdir()
    os.sync()
    socat = "socat -u -b 262144"
    listening = f"{socat} OPENSSL-LISTEN:{PORT},reuseaddr,cert={key},verify=0 - | tar -x -C {target}"
    sending = f"tar -c -C {source} . | {socat} - OPENSSL:{receiver.address}:{PORT},verify=0"
    with shell(receiver, listening) as server:
        eventually("socat", lambda: shell(receiver, f"test -n \"$(ss -Hltn 'sport = {PORT}')\"").wait() == 0)
        copying = timed(lambda: expect(shell(sender, sending).wait() == 0 and server.wait() == 0, "tar failed"))
    flushing = timed(os.sync)
    expect(sum(len(names) for _, _, names in os.walk(target)) == FILES, "tar lost files")
    return copying, copying + flushing


def transfers(cluster: Cluster) -> None:
    """Times an upload, a first fetch, tar between the same nodes, and short jobs with and without the dataset."""
    expect(shutil.which("socat"), "socat is missing; run `agents/packaging/prerequisites datasets`")
    ada, source, (holder, worker) = User(cluster, "ada"), cluster.folder / "source", cluster.nodes.values()
    for number in range(FILES):
        folder = source / f"study-{number // 200}"
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"slice-{number}.dcm").write_bytes(os.urandom((MIB << 20) // FILES))

    def godwit(line: str, text: str = "") -> float:
        words, variables = [cluster.programs / "godwit", *line.split()], cluster.environment("ada")
        return timed(lambda: subprocess.run(words, input=text.encode(), env=variables, capture_output=True, check=True))

    def job(*, reads: bool) -> float:
        document = ada.document("scans", "true", name="short", constraints={"node": worker.name})
        if not reads:
            del document["datasets"]
        godwit("job submit - --wait", json.dumps(document))
        # The command may learn of the end up to a second later.
        ended = ada.ask("job show short")["job"]
        return ended["endedUnixSeconds"] - ended["submittedUnixSeconds"]

    job(reads=False)
    os.sync()
    note(f"{FILES} files, {MIB} MiB: uploaded in {godwit(f'dataset create scans {source} --replicas 1'):.1f} s")
    first = job(reads=True)
    note(f"reports of progress: {ada.run('job explain short').count('fetches dataset')}")
    copying, flushed = tar_over_tls(cluster, next(holder.folder.glob("state/datasets/scans/*/tree")), holder, worker)
    note(f"first job on another node: {first:.1f} s")
    note(f"tar over TLS: {copying:.1f} s (ratio {first / copying:.2f}), flushed {flushed:.1f} s ({first / flushed:.2f})")
    pairs = [(job(reads=True), job(reads=False)) for _ in range(21)]
    reading, plain = (statistics.median(times) * 1000 for times in zip(*pairs, strict=True))
    note(f"later jobs, median of 21: {reading:.0f} ms with the dataset, {plain:.0f} ms without")
    (source / "new").write_text("new")
    note(f"one more file: updated in {godwit(f'dataset update scans {source}'):.1f} s, first job {job(reads=True):.1f} s")


CHECKS = (transfers,)
