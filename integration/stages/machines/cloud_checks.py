"""Machines that boot from the user data which the EC2 provider has sent to moto."""

import hashlib
import json

import cloud
from check import Setting
from expectations import expect, expect_equal
from from_file_checks import administrator, boot_fresh
from machine import SUBNET, on_host
from pace import retry

ON_WORKER = {"labels": {"godwit-class": "small"}}
COUNTING = "read token </proc/sys/kernel/random/uuid; i=0; while /sleep 1; do i=$((i+1)); echo $token $i; done"


def user_data(setting: Setting) -> None:
    """A stock machine installs the package from its user data, joins, runs a job, and is destroyed when idle."""
    first, instance = setting.nodes
    boot_fresh([first])
    first.install(setting.package)
    first.write("/etc/godwit/aws", cloud.CREDENTIALS)
    provider = {"kind": "ec2", "region": "us-east-1", "endpoint": cloud.URL, "credentials": "/etc/godwit/aws"}
    first.write("/etc/godwit/providers/aws.yaml", json.dumps(provider))
    digest = hashlib.sha256(setting.package.read_bytes()).hexdigest()
    options = cloud.STOCK | {"package": f"{cloud.URL}/godwit.deb", "packageSha256": digest}
    with cloud.running([instance], setting.package) as moto:
        first.found_cluster()
        first.run(
            "godwit scale set small --provider aws --cpus 1 --memory 1GiB --maximum 1 --idle 10s --boot-limit 30m "
            + " ".join(f"--option {key}={value}" for key, value in options.items())
        )
        job = setting.submit("elsewhere", constraints=ON_WORKER)
        retry(job.expect_running, 1800)
        expect_equal("the job's node", job.summary()["node"], "small-1")
        job.expect_counting()
        expect_equal("the machine that runs the job", job.process().node, instance)
        expect_equal("its host name", instance.run("hostname"), "small-1")
        job.command("cancel")
        job.has_ended = True
        retry(lambda: expect_equal("what moto has of ours", moto.left(), []), 300)
        expect_equal("the images that were booted", moto.booted, [cloud.STOCK["image"]])


def life_cycle(setting: Setting) -> None:
    """`godwit cluster` makes a site with a golden image, suspends and resumes it under a job, and destroys it."""
    front, worker = setting.nodes
    provider = {"kind": "ec2", "region": "us-east-1", "endpoint": cloud.URL, "credentials": "aws"}
    site = {
        "name": "aws",
        "cloud": {"provider": provider, "network": f"{SUBNET}.0/24", "options": cloud.STOCK},
        "nodes": ["front"],
        "classes": [{"name": "small", "cpus": 1, "memory": "1GiB", "maximum": 1, "bootLimit": "30m"}],
    }
    document = {"cluster": "lab", "package": setting.package.resolve(), "ssh": {"config": "/dev/null"}, "web": False}
    admin = administrator(setting, document | {"sites": [site]})
    (admin.home / "aws").touch(mode=0o600)
    (admin.home / "aws").write_text(cloud.CREDENTIALS)
    with cloud.running(setting.nodes, setting.package) as moto:
        admin.godwit("cluster", "create", admin.file)
        shown = on_host(*front.lab.inside, "ssh-keyscan", "-T", "60", "-t", "ed25519", front.address).split()[-1]
        expect(shown in front.run("cat /etc/ssh/ssh_host_ed25519_key.pub"), "the host key of the user data is in use")
        ada = admin.invite("ada")
        ada.submit("counter", "", COUNTING, constraints=ON_WORKER)

        def count() -> tuple[str, int]:
            words = ada.godwit("job", "logs", "counter").split()
            expect(len(words) >= 2, "the job has printed nothing")
            return words[-2], int(words[-1])

        token, _ = retry(count, 1800)
        golden = moto.booted[-1]
        expect(golden != cloud.STOCK["image"], "the worker has not booted from a golden image")
        key = admin.home / ".config/godwit/clusters/lab/key"
        for node, wanted in [(front, "admitted"), (worker, "Permission denied")]:
            said = on_host("sh", "-c", '"$@" echo admitted 2>&1 || true', "sh", *node.ssh(key))
            expect(wanted in said, f"{node.name} answers the key of the image's builder with: {said}")

        admin.godwit("cluster", "suspend", admin.file)
        retry(lambda: expect(not any(node.process() for node in setting.nodes), "a machine runs"), 180)
        admin.godwit("cluster", "resume", admin.file)
        _, before = retry(count, 1800)

        def goes_on() -> None:
            expect(count()[1] != before, f"the job stands at {before}")

        retry(goes_on, 1800)
        expect_equal("the token that the job drew at its start", count()[0], token)
        expect_equal("the images of the workers", moto.booted[2:], [golden, golden])

        admin.godwit("cluster", "destroy", admin.file, "--yes")
        expect_equal("what moto has of ours", moto.left(), [])
