"""DatasetAccess: ada owns a dataset and bob may read it. Nobody else gets a byte of it."""

from cluster import ADMINISTRATOR, Cluster
from datasets.catalog import HOLD, MARKER, User
from datasets.content import restricted
from datasets.provenance import COPY, into, shared, states
from expectations import expect


def grants(cluster: Cluster) -> None:
    """Without a grant every method is refused; a revocation stops the job and deletes its checkpoint."""
    ada, bob, colleague, stranger = (User(cluster, name) for name in ("ada", "bob", "carl", "eve"))
    auditor, target = User(cluster, "auditor", "read"), cluster.folder / "taken"
    cluster.admin("account", "set", "lab", "--add-member", "bob", "--add-member", "carl", "--share-work")
    ada.upload("create scans")
    bob.refused_job("scans", "no dataset")
    cluster.introduce("bob")
    ada.run("dataset grant scans --user bob")
    job = bob.submit("reader", "scans", HOLD, account="lab", output={"dataset": "result"})
    bob.await_log(job)
    bob.run(f"job checkpoint {job}")
    bob.run(f"dataset fetch scans {cluster.folder}/allowed")

    for user in (colleague, auditor):
        user.refused(f"job logs {job}", "may not read")
    for user in (colleague, stranger):
        # The node has the files in its cache by now.
        user.refused_job("scans", "no dataset")
        user.refused(f"job exec {job} -- /bin/sh -c true")
        user.refused(f"job cp {job}:/data {target}")
        user.refused(f"checkpoint export {job} --out {target}")
    for user in (stranger, auditor, User(cluster, ADMINISTRATOR)):
        user.refused(f"dataset fetch scans {target}")
    for line in (f"job logs {job}", "dataset show scans", "dataset lineage scans@1", f"dataset lineage --job {job}"):
        stranger.refused(line)
    expect(not any(stranger.ask("dataset list").values()) and not (target / MARKER).exists(), "eve sees the dataset")
    bob.refused("dataset grant scans --user eve", "Only ada")
    bob.refused_job("scans", "may only read", output={"dataset": "scans"})
    ada.refused("dataset remove scans", "--force")

    expect(ada.ask("dataset revoke scans --user bob")["stoppedJobs"] == 1, "the revocation stops no job")
    bob.await_state(job, "failed", "has ended")
    expect(bob.ask(f"job show {job}").get("checkpoints"), "the checkpoint is deleted")
    bob.refused(f"checkpoint export {job} --out {target}", "may not read")
    bob.refused(f"job restart {job} --from-checkpoint", "no dataset")
    bob.refused(f"job logs {job}", "may not read")
    bob.refused(f"job restart {job}", "no dataset")
    expect(not bob.ask("dataset show result")["dataset"]["versions"], "the stopped job has stored its output")

    uses = auditor.ask("audit search --object scans --kind datasetUsed")["events"]
    expect([use["by"] for use in uses] == ["bob", "bob"], f"the job and the download are not both audited: {uses}")
    databases = list(cluster.ingress.folder.glob("state/state/*.sqlite*"))
    expect(databases, "the node has no databases")
    for file in (*databases, cluster.ingress.folder / "agent.log"):
        expect(MARKER.encode() not in file.read_bytes(), f"{file} has the name of a file")


def lineage(cluster: Cluster) -> None:
    """A job's output names the dataset that it came from, and becomes invalid when that is withdrawn."""
    ada, bob = shared(cluster, "source")
    bob.await_state(bob.submit("derive", "source", COPY, output=into("derived")), "completed")
    ada.run("dataset withdraw source@1 --yes")
    found = states(bob.ask("dataset lineage derived@1 --up"))
    expect(found == {"derived@1": "invalid", "source@1": "withdrawn"}, f"the lineage is {found}")


CHECKS = [grants, lineage, restricted]
