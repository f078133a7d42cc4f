"""Fills a cluster of two sites with the work of a small research institute."""

import json
from typing import Any

from cluster import USER, Cluster, Service
from expectations import eventually
from services.autoscaling import MACHINE_SUBNET, route_to_machines
from web.tabs import script

USERS = (USER, "ada")
TRAINING = """
epoch=0
while :; do
    /web burn 1 0.1; epoch=$((epoch + 1))
    echo "epoch $epoch  loss 0.$((9000 / (epoch + 9) + 10))  accuracy 0.$((990 - 4000 / (epoch + 9)))"
    [ $((epoch % 9)) != 0 ] || echo "warning: learning rate reduced after epoch $epoch" >&2
    /bin/sleep 1
done"""


def submit(cluster: Cluster, document: dict[str, Any], user: str = USER) -> None:
    cluster.jobs.append(document.get("name") or document["workflow"])
    cluster.godwit("job", "submit", "-", text=json.dumps(document), user=user)


def add_rules(cluster: Cluster) -> None:
    for line in (
        f"account set imaging --weight 3 --cpus 6 --add-member ada --add-member {USER} --share-work",
        f"account set genomics --weight 2 --jobs 20 --add-member ada --add-member {USER} --share-work",
        "queue set short --time-limit 1h --priority 10",
        "queue set long --time-limit 7d",
        "queue reserve maintenance --node south3 --from 72h --for 2h",
    ):
        cluster.admin(*line.split())


def add_jobs(cluster: Cluster) -> None:
    small = {"cpus": 0.5, "memory": "256MiB"}
    for index, (name, cpu_time, deadline, account) in enumerate(
        [
            ("segment-mri", "40s", "8m", "imaging"),
            ("align-reads", "150s", "14m", "genomics"),
            ("train-unet", "240s", "22m", "imaging"),
            ("call-variants", "200s", "30m", "genomics"),
        ]
    ):
        keys = {"objective": {"cpuTime": cpu_time, "deadline": deadline}, "resources": small, "account": account}
        submit(cluster, script(cluster, TRAINING, name=name, **keys), USERS[index % 2])
    submit(cluster, script(cluster, "echo 'cannot open cohort.csv' >&2; exit 2", name="export-cohort"))
    task = "[ $GODWIT_TASK_INDEX != 3 ] && /bin/sleep $((GODWIT_TASK_INDEX > 7 ? 600 : 0))"
    submit(cluster, script(cluster, task, name="thumbnails", array={"indices": "0-13", "atOnce": 2}, resources=small))
    submit(cluster, script(cluster, "echo done", name="nightly-backup", schedule="0 3 * * *"))
    steps = [
        script(cluster, "true", name="fetch"),
        script(cluster, "true", name="anonymise", after=["fetch"]),
        script(cluster, "/bin/sleep 600", name="register", after=["anonymise"]),
        script(cluster, "true", name="measure", after=["anonymise"], array=4),
        script(cluster, "true", name="report", after=["register", "measure", "fetch"]),
        script(cluster, "true", name="alarm", after=[{"job": "register", "on": "failure"}]),
    ]
    submit(cluster, {"workflow": "study", "jobs": [step | {"resources": small} for step in steps]})
    submit(cluster, script(cluster, "true", name="publish-atlas", after=["train-unet"]))


def add_service(cluster: Cluster) -> Service:
    """It has had one update."""
    service = cluster.service("viewer", instances=2, resources={"cpus": 0.2, "memory": "64MiB"}).begin()
    service.apply(2)
    return service


def add_tools(cluster: Cluster) -> None:
    sample = cluster.folder / "abstract.txt"
    sample.write_text("one two three\n")
    function = script(
        cluster,
        '/usr/bin/wc --$UNIT <"$INPUT_FILE_PATH" >"$TMP_OUTPUT_DIR/count.txt"',
        function="count-words",
        title="Count words",
        description="Counts the words or lines of a text.",
        parameters=[{"name": "UNIT", "type": "choice", "choices": ["words", "lines"], "default": "words"}],
        samples=[str(sample)],
    )
    template = script(
        cluster,
        'echo "year $YEAR" >"$TMP_OUTPUT_DIR/report.txt"',
        function="annual-report",
        title="Annual report",
        description="Summarises one year of the registry.",
        input="none",
        parameters=[{"name": "YEAR", "type": "integer", "min": 2000, "description": "The year to summarise."}],
    )
    for document in (function, template):
        cluster.godwit("function", "apply", "-", text=json.dumps(document))


def add_volume(cluster: Cluster) -> None:
    (folder := cluster.folder / "storage").mkdir()
    cluster.admin("volume", "storage", "set", "shared", folder, "--site", "north", "--user-limit", "100GiB")
    cluster.godwit("volume", "create", "notes", "--quota", "1GiB")


def add_machines(cluster: Cluster) -> None:
    """Restarts the first agent with a provider, and adds a class of its machines."""
    providers = cluster.folder / "providers"
    provider = {"kind": "local", "folder": str(cluster.folder / "machines"), "subnet": MACHINE_SUBNET}
    providers.mkdir(mode=0o700)
    (providers / "local.yaml").write_text(json.dumps(provider | {"range": "10.99.0.100-10.99.0.199"}))
    route_to_machines(cluster)
    cluster.ingress.kill()
    cluster.ingress.start(f"machines.providers={providers}")
    words = "cloud --provider local --cpus 1 --memory 2GiB --maximum 8 --site north --boot 3s"
    price = "--price 0.68 --currency EUR --day-budget 40"
    eventually("the provider", lambda: cluster.admin("scale", "set", *words.split(), *price.split()))


def fill(cluster: Cluster) -> Service:
    add_rules(cluster)
    add_jobs(cluster)
    add_tools(cluster)
    for user in USERS:
        cluster.godwit("token", "create", "pipeline", user=user)
    cluster.godwit("secret", "set", "registry", text="name:password")
    service = add_service(cluster)
    job = eventually("the start of a job", lambda: cluster.ask("job", "show", "segment-mri")["job"].get("node"))
    cluster.godwit("job", "checkpoint", "segment-mri")
    cluster.godwit("job", "migrate", "segment-mri", "--to", "north2" if job != "north2" else "north3")
    cluster.admin("node", "cordon", "south1")
    # Last, so that it gets none of the jobs above.
    cluster.admin("scale", "set", "cloud", "--minimum", 1)
    return service
