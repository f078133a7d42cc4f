"""A researcher's cluster of their own: its only permanent node is the login node."""

import json

from expectations import eventually, expect
from rootless_node import make_image
from slurm import Slurm
from world import LOGIN, World


def whole_cluster(world: World) -> None:
    """`godwitd init` and the default folders suffice for a job that outlasts a pilot."""
    slurm, login = Slurm(world), world.login
    login.run("godwitd", "init", "--name", "login", "--set", f"cluster.advertise={LOGIN}")
    world.write(".config/godwitd/providers/slurm.yaml", "kind: slurm\n")
    images = ("--set", f"checkpoints.tmpfs={world.user_home}/images")
    login.start("login", "godwitd", "run", "--set", "programs.runtime=none", "--set", "batch.interval=1s", *images)
    words = ["--provider", "slurm", "--cpus", 1, "--memory", "512MiB", "--maximum", 2]
    words += ["--time-limit", "30s", "--drain-time", "10s", "--boot", "5s", "--idle", "3s"]
    eventually("the class", lambda: login.run("godwit", "scale", "set", "pilots", *words))
    document = {
        "name": "long",
        "image": {"rootfsArchive": str(make_image(world))},
        "command": ["sh", "-c", "n=0; while [ $n -lt 35 ]; do echo $n; n=$((n + 1)); sleep 1; done"],
        "resources": {"cpus": 1, "memory": "64MiB"},
        "checkpoint": {"portable": True},
    }
    login.run("godwit", "job", "submit", "-", text=json.dumps(document))
    login.run("godwit", "job", "wait", "long", "--timeout", "110s")
    eventually("the end of all pilots", lambda: not slurm.jobs(), 90)
    numbers = login.run("godwit", "job", "logs", "long").split()
    expect(numbers == [str(number) for number in range(35)], f"it has counted {numbers}")
    expect(len(slurm.jobs("all")) >= 2, "one pilot has done it all")


CHECKS = [whole_cluster]
