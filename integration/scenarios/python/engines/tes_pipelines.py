"""TESPipelines: several executors, the output patterns of Nextflow, and several storages."""

import contextlib
import functools
import json
import os
import signal
import subprocess
from pathlib import Path
from typing import Any

from cluster import Cluster
from engines import lab
from engines.tes_requests import TASKS, Tasks, connected
from expectations import Failure, eventually, expect, note
from triggers.peers import PROGRAMS, MinIO


@functools.cache
def other_image(cluster: Cluster, user: int) -> str:
    """The same tools with the file /other, and with this user."""
    layout, marker = lab.shared(cluster) / f"other{user}", cluster.folder / "other"
    marker.write_text("other\n")
    script = 'cp -r "$1" "$0"; umoci insert --image "$0:1" "$2" /other; umoci config --image "$0:1" --config.user $3'
    subprocess.run(["sh", "-ec", script + '; chmod -R a+rX "$0"', layout, lab.image(cluster), marker, f"{user}:{user}"], check=True)
    return str(layout)


def shell(image: str, script: str, **fields: Any) -> dict[str, Any]:
    return {"image": image, "command": ["sh", "-ec", script]} | fields


def submit(tasks: Tasks, *executors: dict[str, Any], **fields: Any) -> str:
    return tasks.client.ask("POST", TASKS, {"executors": executors} | fields)["id"]


def codes(log: dict[str, Any]) -> list[int]:
    return [entry["exit_code"] for entry in log["logs"]]


def init_process(job: dict[str, Any]) -> int:
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (folder / "comm").read_text() == ".godwit-init\n" and f"/{job['id']}-" in (folder / "cgroup").read_text():
                return int(folder.name)
    raise Failure("the job has no container")


def shared_files(cluster: Cluster) -> None:
    """Executors with different images and users share volumes, inputs and outputs, and nothing else."""
    folder = lab.own_folder(lab.shared(cluster) / "steps")
    first = "umask 77; mkdir -p /v/d; echo 1 >/v/d/a; echo 1 >>/in; rm /gone; touch /own /1.txt; ln -s /in /link; echo $A"
    second = "test ! -e /own; test ! -e /gone; id -u >>/v/d/a; cat - /other /in; echo ${A-unset} >&2"
    outputs = [{"path": f"/{name}", "url": f"{folder}/{name}"} for name in ("v/d/a", "link")]
    with connected(cluster) as tasks:
        task = submit(
            tasks,
            shell(tasks.image, first, env={"A": "hunter2"}, stdout="/said"),
            shell(other_image(cluster, 7), second, stdin="/said"),
            shell(tasks.image, "test ! -e /other; cat d/a; touch /3.txt", workdir="/v"),
            volumes=["/v"],
            inputs=[{"path": "/in", "content": "in"}, {"path": "/gone", "content": "gone"}],
            outputs=[*outputs, {"path": "/*.txt", "path_prefix": "/", "url": str(folder)}],
        )
        streams = [(entry["stdout"], entry["stderr"]) for entry in tasks.end(task)["logs"]]
    expect(streams == [("", ""), ("hunter2\nother\nin1\n", "unset\n"), ("1\n7\n", "")], str(streams))
    stored = {file.name: file.read_text() for file in folder.rglob("*") if file.is_file()}
    expect(stored == {"a": "1\n7\n", "link": "in1\n", "1.txt": "", "3.txt": ""}, str(stored))


def repetitions(cluster: Cluster) -> None:
    """A repeated submission is recognised after the first executor, and a restart begins with that executor."""
    with connected(cluster) as tasks:
        executors = [shell(tasks.image, "echo 1 >/v/a; echo early"), shell(tasks.image, "cat" + " /v/a" * 500)]
        body = {"executors": executors, "volumes": ["/v"]}
        task = tasks.client.ask("POST", TASKS, body, Idempotency_Key="steps")["id"]
        log = tasks.end(task)
        expect("stdout" not in log["logs"][0], "output that was not read is shown as empty")
        expect(tasks.client.ask("POST", TASKS, body, Idempotency_Key="steps")["id"] == task, "there is a second task")
    cluster.godwit("job", "restart", task, user="ada")
    cluster.godwit("job", "wait", log["metadata"]["job"], user="ada")


def later_steps(cluster: Cluster) -> None:
    """`--env-from` and the limit on an argument's length also apply to a step that is not the first."""
    file, image = cluster.folder / "steps.json", other_image(cluster, 0)

    def write(word: str) -> str:
        steps = [shell(image, ":"), shell(image, "echo $WORD", env={"WORD": word})]
        file.write_text(json.dumps({"name": "later", "steps": steps}))
        return str(file)

    refusal = cluster.attempt("job", "submit", write("x" * (128 << 10)), user="ada").stderr
    expect("Linux passes at most" in " ".join(refusal.split()), refusal[:500])
    cluster.godwit("job", "submit", write("old"), "--wait", user="ada")
    cluster.godwit("job", "restart", "later", "--env-from", write("new"), user="ada")
    cluster.godwit("job", "wait", "later", user="ada")
    output = cluster.godwit("job", "logs", "later", user="ada")
    expect(output.split() == ["new"], output)


def errors(cluster: Cluster) -> None:
    """An error ends the task unless it is ignored, the outputs are stored, and every image is checked at submission."""
    result = lab.shared(cluster) / "partial"
    with connected(cluster) as tasks:
        good, bad = shell(tasks.image, "echo ran >>/out"), shell(tasks.image, "exit 3")
        missing, ignored = {"image": tasks.image, "command": ["absent"]}, {"ignore_error": True}
        for executors, state, expected in [
            ([good, bad, good], "EXECUTOR_ERROR", [0, 3]),
            ([good, missing | ignored, good, bad | ignored], "COMPLETE", [0, 127, 0, 3]),
        ]:
            log = tasks.end(submit(tasks, *executors, outputs=[{"path": "/out", "url": str(result)}]), state)
            expect(codes(log) == expected, str(log))
            expect(result.read_text() == "ran\n" * expected.count(0), result.read_text())
        no_image = shell(str(lab.own_folder(lab.shared(cluster) / "empty")), ":") | ignored
        expect(codes(tasks.end(submit(tasks, good, no_image, good), "SYSTEM_ERROR")) == [0], "wrong executors ran")
        for status, words, executor in [
            (400, "executors[1].workdir", good | {"workdir": "relative"}),
            (403, "may not use", shell(f"{cluster.folder}/closed", ":")),
        ]:
            detail = tasks.client.ask("POST", TASKS, {"executors": [good, executor]}, status)["detail"]
            expect(words in detail, detail)


def disturbances(cluster: Cluster) -> None:
    """A crash repeats all executors; a migration, a restore and a restart of the agent keep the shared files."""
    with connected(cluster) as tasks:
        task = submit(
            tasks,
            shell(tasks.image, "echo 1 >>/v/a; echo first"),
            shell(other_image(cluster, 0), "echo 2 >>/v/a; echo second; until test -e /v/go; do sleep 1; done; sleep 3"),
            shell(tasks.image, "test ! -e /other; cat /v/a"),
            volumes=["/v"],
        )

        def job(verb: str, *words: str) -> str:
            return cluster.godwit("job", verb, task, *words, user="ada")

        def await_second_executor(incarnation: int) -> dict[str, Any]:
            def running() -> dict[str, Any] | None:
                shown = cluster.ask("job", "show", task, user="ada")["job"]
                return shown if (shown["state"], shown.get("incarnation")) == ("running", incarnation) else None

            return eventually(f"container {incarnation}", running)

        os.kill(init_process(await_second_executor(2)), signal.SIGKILL)
        await_second_executor(4)
        job("migrate")
        job("checkpoint")
        os.kill(init_process(await_second_executor(5)), signal.SIGKILL)
        shown = await_second_executor(6)
        process, node = init_process(shown), cluster.nodes[shown["node"]]
        job("exec", "--", "touch", "/v/go")
        node.kill()
        eventually("the executor's end", lambda: not os.path.exists(f"/proc/{process}/root/v"))
        node.start()
        log = tasks.end(task)
        expect(codes(log) == [0, 0, 0], str(log))
        expect(log["logs"][2]["stdout"] == "1\n2\n", str(log))


def nextflow(cluster: Cluster) -> None:
    """Outputs in the form of the plug-in nf-ga4gh select what they select in Nextflow."""
    folder = lab.own_folder(lab.shared(cluster) / "nextflow")
    wanted = {"s.bai", "b.txt", "r/x/a.txt", "out/a", "n.fa", "n.fai", "c1", "odd{1,2}", "r/m.log"}
    outputs = [
        {"path": f"/work/{name}"} | ({"path_prefix": "/work", "url": str(folder)} if "*" in name else {"url": f"{folder}/{name}"})
        for name in ("*.{bai,csi}", "**.txt", "out/a", "n.{fa,fai}", "c[12]", "odd{1,2}", "{q,r}/*.log")
    ]
    script = "mkdir out r r/x; touch s.bam c3 " + " ".join(wanted)
    with connected(cluster) as tasks:
        inputs = [{"path": "/work/.command.run", "content": script}]
        log = tasks.end(submit(tasks, shell(tasks.image, ". ./.command.run", workdir="/work"), inputs=inputs, outputs=outputs))
    stored = {str(file.relative_to(folder)) for file in folder.rglob("*") if file.is_file()}
    expect(stored == wanted, str(stored ^ wanted))
    expect("wrote nothing" not in str(log), str(log))


def storages(cluster: Cluster) -> None:
    """A task reads a public bucket of one server without a key, and writes to another server with one."""
    if not PROGRAMS.exists():
        note("not tried: run integration/scenarios/python/triggers/install")
        return
    public, private = (MinIO(None, cluster.folder / name) for name in ("public", "private"))
    public.url, private.url, public.bucket = f"http://{lab.HOST}:9001", f"http://{lab.HOST}:9000", "genomes"
    cluster.godwit("secret", "set", "s3", text=private.login(), user="ada")
    cluster.godwit("secret", "set", "s3.genomes", text=f"AWS_ENDPOINT_URL={public.url}", user="ada")
    files = {
        "inputs": [{"path": "/a", "url": "s3://genomes/d/a"}, {"path": "/d", "url": "s3://genomes/d", "type": "DIRECTORY"}],
        "outputs": [{"path": "/out", "url": "s3://inbox/out"}],
    }
    rule = {"Effect": "Allow", "Principal": "*", "Action": ["s3:GetObject", "s3:ListBucket"]}
    policy = {"Version": "2012-10-17", "Statement": [rule | {"Resource": ["arn:aws:s3:::genomes", "arn:aws:s3:::genomes/*"]}]}
    with public.running(), private.running(), connected(cluster) as tasks:
        public.put("d/a", b"ACGT")
        tasks.end(tasks.submit(":", **files), "SYSTEM_ERROR", "status 403")
        public.s3("PUT", "?policy=", data=json.dumps(policy).encode())
        tasks.end(tasks.submit("cat /a /d/a >/out", **files))
        expect(private.s3("GET", "/out") == "ACGTACGT", "the output is wrong")


CHECKS = [shared_files, repetitions, later_steps, errors, nextflow, storages, disturbances]
