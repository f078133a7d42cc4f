"""TESEngines: unmodified clients of the Task Execution Service API."""

import contextlib
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from cluster import Cluster
from engines import lab
from engines.engine import ENGINES, Engine, await_voters, disturbed, if_installed
from engines.tes_requests import TASKS, connected
from expectations import eventually, expect
from paths import WORKLOADS
from web.server import await_port, make_certificate, running


@contextlib.contextmanager
def prepared(cluster: Cluster, heading: str = "py-tes", file: str = "configuration.py") -> Iterator[Engine]:
    with lab.web(cluster) as client:
        yield Engine(cluster, heading, file, lab.tes_variables(client) | {"IMAGE": lab.image(cluster)})


@contextlib.contextmanager
def registry(cluster: Cluster) -> Iterator[str]:
    """Serves the image, and gives its name: Cromwell takes no path for an image."""
    folder = lab.own_folder(cluster.folder / "registry")
    (folder / "layout").symlink_to(lab.image(cluster))
    (folder / "registry.key").symlink_to(make_certificate(folder / "registry.crt"))
    with running([sys.executable, WORKLOADS / "registry.py", folder, lab.HOST]):
        eventually("the registry", (folder / "address").exists)
        address = (folder / "address").read_text().strip()
        (folder / "registries.conf").write_text(f'[[registry]]\nlocation = "{address}"\ninsecure = true\n')
        (folder / "skopeo").write_text(f'#!/bin/sh\nexec skopeo --registries-conf {folder}/registries.conf "$@"\n')
        (folder / "skopeo").chmod(0o755)
        for node in cluster.nodes.values():
            node.kill()
            node.start(f"programs.skopeo={folder}/skopeo")
        await_voters(cluster)
        yield f"{address}/tools:1"


def py_tes(cluster: Cluster) -> None:
    """Two tasks pass a directory on, one fails and one is cancelled; also with release 0.4.2 on the older routes."""
    with prepared(cluster) as engine:
        engine.run('python with_tes.py "file://$PWD/new"')
        engine.run(f'PYTHONPATH={ENGINES}/py-tes-0.4 python with_tes.py "$PWD/old"')
        engine.expect_ends(completed=4, failed=2, cancelled=2)


def py_tes_with_s3(cluster: Cluster) -> None:
    """The same with MinIO."""
    folder, key, secret = cluster.folder / "minio", "godwit", "godwit-test-password"
    (folder / "data/bucket").mkdir(parents=True)
    variables = {"HOME": str(folder), "MINIO_ROOT_USER": key, "MINIO_ROOT_PASSWORD": secret}
    variables |= dict.fromkeys(["MINIO_UPDATE", "MINIO_CALLHOME_ENABLE", "MINIO_BROWSER"], "off")
    login = f"AWS_ACCESS_KEY_ID={key}\nAWS_SECRET_ACCESS_KEY={secret}\nAWS_ENDPOINT_URL=http://{lab.HOST}:9000\n"
    cluster.godwit("secret", "set", "s3", text=login, user="ada")
    command = [ENGINES / "minio/bin/minio", "server", "--quiet", folder / "data"]
    with running(command, env=variables, stdout=subprocess.DEVNULL), prepared(cluster) as engine:
        await_port(9000)
        engine.run("python with_tes.py s3://bucket/run")
        engine.expect_ends(completed=2, failed=1, cancelled=1)


def cromwell(cluster: Cluster) -> None:
    """A scatter with globs and a deadline is gathered, and a call fails; ending Cromwell cancels a call."""
    command = "exec java -XX:TieredStopAtLevel=1 -Dconfig.file=godwit.conf -Ddocker.hash-lookup.enabled=false"
    command += f" -jar {ENGINES}/cromwell/share/cromwell/cromwell.jar run --inputs inputs.json"
    with registry(cluster) as image, prepared(cluster, "Cromwell", "godwit.conf") as engine:
        (engine.folder / "inputs.json").write_text(json.dumps({"main.image": image}))
        said = engine.run(f"{command} --metadata-output metadata.json gather.wdl", status=1)
        calls = json.loads((engine.folder / "metadata.json").read_text())["calls"]
        expect("main.broken" in calls, said[-5000:])
        expect(calls["main.join"][0]["outputs"] == {"lines": ["A1", "A2", "B1", "B2"]}, str(calls["main.join"]))
        broken = calls["main.broken"][0]
        expect((broken["executionStatus"], broken.get("returnCode")) == ("Failed", 3), str(broken))
        expect(Path(broken["stderr"]).read_text() == "on purpose\n", Path(broken["stderr"]).read_text())
        expect(sum("deadlineUnixSeconds" in job for job in engine.jobs()) == 2, "the scatter has no deadlines")
        with engine.running(f"{command} slow.wdl", status=None) as process:
            engine.await_step(lambda: "job id:" in engine.log())
            process.terminate()
        # Cromwell's wrapper script exits with 0, and reports the exit code in a file.
        engine.expect_ends(completed=4, cancelled=1)


def py_tes_with_faults(cluster: Cluster) -> None:
    """The tasks go on while the leader is killed and a node is drained; a migrated task keeps its files."""
    with prepared(cluster) as engine:
        with engine.running('python with_tes.py "$PWD/out" "until test -e /go; do sleep 1; done"'):
            job = engine.await_step()
            with disturbed(cluster, job):
                # The container may end before the command has.
                cluster.attempt("job", "exec", job["id"], "--", "touch", "/go", user="ada")
        engine.expect_ends(completed=2, failed=1, cancelled=1)


def lost_agents(cluster: Cluster) -> None:
    """A task that is sent during an election runs once, and its end is reported while its node is away."""
    with connected(cluster) as tasks:
        await_voters(cluster)
        tasks.client.ask("GET", TASKS)
        cluster.leader().kill()
        task = tasks.submit("echo said", name="election")
        node = tasks.end(task, saying="said")["metadata"]["node"]
        listed = tasks.client.ask("GET", f"{TASKS}?name_prefix=election")["tasks"]
        expect(listed == [{"id": task, "state": "COMPLETE"}], str(listed))
        cluster.reset()
        await_voters(cluster)
        cluster.nodes[node].kill()
        expect(tasks.end(task)["logs"][0]["exit_code"] == 0, "the exit code is lost")


CHECKS = [
    lost_agents,
    *if_installed("python", py_tes),
    *if_installed("minio", py_tes_with_s3),
    *if_installed("cromwell", cromwell),
    *if_installed("python", py_tes_with_faults),
]
