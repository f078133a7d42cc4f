"""`godwit forward` on a machine with several Unix users."""

import json
import subprocess

from cluster import NOBODY, Cluster
from expectations import eventually, expect, expect_equal

REQUEST = r'exec 3<>"/dev/tcp/$0/$1" && printf "GET / HTTP/1.0\r\n\r\n" >&3 && head -n 1 <&3'


def is_answered(address: str, unix_user: int) -> bool:
    host, _, port = address.rpartition(":")
    command = ["bash", "-c", REQUEST, host.strip("[]"), port]
    return b" 200" in subprocess.run(command, user=unix_user, capture_output=True, timeout=30, check=False).stdout


def forwarded_port(cluster: Cluster) -> None:
    """A forwarded loopback port refuses other Unix users, unless it has `--any-user`."""
    cluster.submit("notebook", "serve", env={"PORT": "8080"}, resources={"cpus": 0.1})
    eventually("the job's start", lambda: cluster.ask("job", "show", "notebook")["job"]["state"] == "running")
    for local, *options in ["0"], ["[::1]:0"], ["0", "--any-user"]:
        command = [cluster.programs / "godwit", "forward", local, "notebook:8080", "-o", "json", *options]
        with subprocess.Popen(command, env=cluster.environment(), stdout=subprocess.PIPE) as forward:
            try:
                address = json.loads(forward.stdout.readline())
                eventually("an answer", lambda address=address: is_answered(address, 0))
                expect_equal(f"another user's access to {address}", is_answered(address, NOBODY), bool(options))
                expect(is_answered(address, 0), "a refusal has ended the forwarding")
            finally:
                forward.kill()
