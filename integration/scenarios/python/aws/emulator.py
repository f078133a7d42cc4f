"""An AWS on the loopback that really runs the images of calls: emulator.py FOLDER

MiniStack is S3, ECR and Lambda, and moto checks the requests to Batch. Neither runs an image. So this front pulls each
from ECR, and runs it with runc: for Lambda as the `bootstrap` of a zip, read-only and unprivileged.

FOLDER/requests gets a line for each invocation and job. While FOLDER/hold exists, jobs wait for a machine.
If FOLDER/lose exists, the answer to the next submission is lost. It must be the first process of a PID namespace.
"""

import base64
import http.client
import http.server
import io
import json
import os
import subprocess
import sys
import threading
import time
import uuid
import zipfile
from pathlib import Path
from typing import Any

FRONT, MINISTACK, MOTO = 4566, 4567, 4568
FOLDER = Path(sys.argv[1])
LAMBDA_USER = 993
unpacking = threading.Lock()
jobs: dict[str, dict[str, Any]] = {}
definitions: dict[str, str] = {}


def container(bundle: str, is_lambda: bool, variables: list[str]) -> list[str]:
    """Writes the configuration of a new container of an unpacked image, and returns its command line."""
    image = json.loads(Path(bundle, "config.json").read_text())
    folder, user = FOLDER / "containers" / uuid.uuid4().hex, LAMBDA_USER if is_lambda else 0
    folder.mkdir(parents=True)
    mounts = [("/proc", "proc", "nosuid"), ("/dev", "tmpfs", "mode=755"), ("/tmp", "tmpfs", "mode=1777")]
    process = {"args": image["process"]["args"], "env": image["process"]["env"] + variables, "cwd": "/"}
    configuration = {
        "ociVersion": "1.0.2",
        "root": {"path": f"{bundle}/rootfs", "readonly": is_lambda},
        "process": process | {"user": {"uid": user, "gid": user}, "noNewPrivileges": True},
        "mounts": [{"destination": to, "type": kind, "source": kind, "options": [how]} for to, kind, how in mounts],
        "linux": {"namespaces": [{"type": "pid"}, {"type": "mount"}]},
    }
    (folder / "config.json").write_text(json.dumps(configuration))
    return ["runc", "--rootless=true", "--root", f"{FOLDER}/runc", "run", "--bundle", str(folder), folder.name]


def pull(uri: str) -> str:
    tag = uri.rpartition(":")[2]
    with unpacking:
        if not (FOLDER / tag).exists():
            source, layout = f"docker://{uri}", f"{FOLDER}/layout:{tag}"
            options = ["--quiet", "--src-tls-verify=false"]
            subprocess.run(["skopeo", "--insecure-policy", "copy", *options, source, f"oci:{layout}"], check=True)
            subprocess.run(["umoci", "unpack", "--image", layout, FOLDER / tag], check=True)
    return str(FOLDER / tag)


def as_zip(function: dict[str, Any]) -> dict[str, Any]:
    archive, entry = io.BytesIO(), zipfile.ZipInfo("bootstrap")
    entry.external_attr = 0o100755 << 16
    with zipfile.ZipFile(archive, "w") as files:
        bundle = pull(function["Code"]["ImageUri"])
        files.writestr(entry, f"#!/bin/sh\nexec {sys.executable} -B {__file__} {FOLDER} {bundle}\n")
    code = {"ZipFile": base64.b64encode(archive.getvalue()).decode()}
    return function | {"PackageType": "Zip", "Runtime": "provided.al2023", "Handler": "none", "Code": code}


def run_job(job: dict[str, Any], request: dict[str, Any]) -> None:
    bundle = pull(definitions[request["jobDefinition"]])
    while (FOLDER / "hold").exists() and job["status"] == "RUNNABLE":
        time.sleep(0.1)
    if job["status"] == "RUNNABLE":
        variables = [f"{entry['name']}={entry['value']}" for entry in request["containerOverrides"]["environment"]]
        command = container(bundle, False, variables)
        job |= {"status": "RUNNING", "startedAt": int(time.time() * 1000), "runc": command}
        code = subprocess.run(command, stdin=subprocess.DEVNULL, check=False).returncode
        job |= {"status": "FAILED" if code else "SUCCEEDED", "stoppedAt": int(time.time() * 1000)}


def follow_batch(action: str, request: dict[str, Any], reply: dict[str, Any]) -> dict[str, Any]:
    """Replaces moto's states, in which every job has succeeded, by those of the real containers."""
    if action == "registerjobdefinition":
        definitions[reply["jobDefinitionArn"]] = request["containerProperties"]["image"]
    elif action == "submitjob":
        jobs[reply["jobId"]] = {"status": "RUNNABLE"}
        threading.Thread(target=run_job, args=(jobs[reply["jobId"]], request)).start()
    elif action == "terminatejob":
        job = jobs[request["jobId"]]
        job |= {"status": "FAILED", "statusReason": request["reason"]}
        if command := job.get("runc"):
            subprocess.run([*command[:4], "kill", command[-1], "KILL"], check=False)
    elif action == "describejobs":
        for job in reply["jobs"]:
            for key in ("startedAt", "stoppedAt", "statusReason"):
                job.pop(key, None)
            job |= jobs[job["jobId"]]
    return reply


class Front(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def relay(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        action, is_batch = self.path.rpartition("/")[2], self.path.startswith("/v1/")
        if self.command == "POST" and self.path.rstrip("/") == "/2015-03-31/functions":
            body = json.dumps(as_zip(json.loads(body))).encode()
        if action in ("invocations", "submitjob", "terminatejob"):
            with (FOLDER / "requests").open("a") as log:
                print(action, file=log)
        headers = {key: value for key, value in self.headers.items() if key not in ("Content-Length", "Expect")}
        connection = http.client.HTTPConnection("127.0.0.1", MOTO if is_batch else MINISTACK)
        connection.request(self.command, self.path, body, headers)
        answer = connection.getresponse()
        content = answer.read()
        if is_batch and answer.status == 200:
            content = json.dumps(follow_batch(action, json.loads(body), json.loads(content or "{}"))).encode()
        if action == "submitjob" and (FOLDER / "lose").exists():
            (FOLDER / "lose").unlink()
            self.close_connection = True
            return
        self.send_response_only(answer.status)
        for key, value in answer.getheaders():
            if key.lower() not in ("content-length", "transfer-encoding", "connection"):
                self.send_header(key, value)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_PUT = do_POST = do_DELETE = relay


def create_resources() -> None:
    """What an administrator makes once."""
    import botocore.session

    def client(service: str, port: int) -> Any:
        key = {"aws_access_key_id": "test", "aws_secret_access_key": "test"}
        return botocore.session.get_session().create_client(
            service, "us-east-1", endpoint_url=f"http://127.0.0.1:{port}", **key
        )

    role = client("iam", MOTO).create_role(RoleName="batch", AssumeRolePolicyDocument="{}")["Role"]["Arn"]
    batch = client("batch", MOTO)
    machines = batch.create_compute_environment(computeEnvironmentName="godwit", type="UNMANAGED", serviceRole=role)
    order = [{"order": 1, "computeEnvironment": machines["computeEnvironmentArn"]}]
    batch.create_job_queue(jobQueueName="godwit", state="ENABLED", priority=1, computeEnvironmentOrder=order)
    probe = ["curl", "-so", os.devnull, "--retry", "60", "--retry-connrefused", "--retry-delay", "1"]
    subprocess.run([*probe, f"http://127.0.0.1:{MINISTACK}/_ministack/health"], check=True)
    client("s3", MINISTACK).create_bucket(Bucket="calls")
    client("ecr", MINISTACK).create_repository(repositoryName="godwit")


def serve() -> None:
    # Not at the top, because each start of a function runs this file too.
    from moto.core.config import default_user_config
    from moto.server import ThreadedMotoServer

    if os.getpid() != 1:
        sys.exit("start it with `unshare --pid --fork --kill-child --mount-proc`")
    # In this mount namespace only, so that a killed runc leaves no cgroup behind.
    for words in map(str.split, Path("/proc/mounts").read_text().splitlines()):
        if words[2].startswith("cgroup"):
            subprocess.run(["mount", "-o", "remount,bind,ro", words[1]], check=True)
    os.environ.update(AWS_EC2_METADATA_DISABLED="true", MOTO_EC2_LOAD_DEFAULT_AMIS="false")
    # MiniStack removes containers of Docker when it starts.
    variables = {"BIND_HOST": "127.0.0.1", "GATEWAY_PORT": str(MINISTACK), "DOCKER_HOST": f"unix://{FOLDER}/no-docker"}
    variables |= {"SFTP_ENABLED": "0", "IOT_MTLS_ENABLED": "0", "S3_DATA_DIR": f"{FOLDER}/s3"}
    subprocess.Popen([Path(sys.executable).with_name("ministack")], env=os.environ | variables)
    default_user_config["batch"] = {"use_docker": False}
    ThreadedMotoServer("127.0.0.1", MOTO, verbose=False).start()
    create_resources()
    http.server.ThreadingHTTPServer(("127.0.0.1", FRONT), Front).serve_forever()


if len(sys.argv) == 2:
    serve()
else:
    os.execvp("runc", container(sys.argv[2], True, [f"AWS_LAMBDA_RUNTIME_API={os.environ['AWS_LAMBDA_RUNTIME_API']}"]))
