"""Leavers: what becomes of work and data when people come and go, by the commands of the manual."""

import json
import subprocess
import time
from typing import Any

from cluster import ADMINISTRATOR, USER, Cluster
from datasets.catalog import HOLD, MARKER, READ, User
from expectations import eventually, expect, expect_equal
from web.server import create_token, shared_server

COUNT = f"{READ}; i=0; while :; do i=$((i+1)); echo $i; sleep 0.1; done"


def warning(user: User, line: str) -> str:
    done = user.cluster.attempt(*line.split(), user=user.name)
    expect(done.returncode == 0, f"`godwit {line}` failed: {done.stderr}")
    return " ".join(done.stderr.split())


def owned(admin: User, name: str) -> set[str]:
    possessions = admin.ask(f"user show {name}").get("possessions", [])
    return {f"{one['kind']} {one['name']}" for one in possessions if one["kind"] != "trash"}


def disabled(cluster: Cluster) -> None:
    """A disabled user's job and array stand still, and continue with their memory and checkpoint."""
    admin, ada = User(cluster, ADMINISTRATOR), User(cluster, "ada")
    ada.upload("create scans")
    job = ada.submit("counter", "scans", COUNT)
    ada.await_log(job)
    ada.run(f"job checkpoint {job}")
    array = ada.submit("sweep", "scans", "sleep 1", array={"indices": "1-3", "atOnce": 1})
    admin.run("user disable ada")

    def is_silent() -> bool:
        before = admin.run(f"job logs {job}")
        time.sleep(5)
        return admin.run(f"job logs {job}") == before

    eventually("the pause", is_silent)
    admin.await_state(job, "running", "user enable ada")
    admin.await_state(f"{array}[3]", "queued", "is disabled")
    last = int(admin.run(f"job logs {job}").split()[-1])
    admin.run("user enable ada")
    ada.await_log(job, f"\n{last + 5}\n")
    expect_equal("the starts of the job", ada.run(f"job logs {job}").count(MARKER), 1)
    expect(ada.ask(f"job show {job}").get("checkpoints"), "the checkpoint is gone")
    ada.await_state(array, "completed")


def revoked(cluster: Cluster) -> None:
    """A revoked user's service stops answering, and keeps its memory until the user is enabled."""
    admin, rita = User(cluster, ADMINISTRATOR), User(cluster, "rita")
    service = cluster.service("viewer")
    admin.run("access hosts add *.example.org --user rita")
    rita.run("service apply - --wait", json.dumps(service.document))
    token = eventually("an answer", service.endpoint.get)["token"]
    expect("held: viewer" in admin.run("ca revoke user/rita"), "the service is not listed")
    expect_equal("the state", admin.ask("user show rita")["user"]["state"], "revoked")
    eventually("the end of the answers", lambda: service.endpoint.ask().status != 200)
    expect("user enable" in " ".join(admin.run("service show rita/viewer").split()), "the service has no remedy")
    admin.run("user enable rita")
    expect_equal("the server's token", eventually("an answer", service.endpoint.get)["token"], token)
    admin.run("user disable rita")
    admin.run("user remove --yes rita")
    expect_equal("what is left", owned(admin, "rita"), set())


def released(cluster: Cluster) -> None:
    """An administrator releases a revoked user's jobs, one by one or all together."""
    admin, rob = User(cluster, ADMINISTRATOR), User(cluster, "rob")
    for name in ("first", "second"):
        rob.run("job submit -", json.dumps({"name": name, "image": cluster.image(), "command": ["/web", "serve"]}))
        rob.await_state(name, "running")
    admin.run("ca revoke user/rob")
    admin.run("job release rob/first")
    expect_equal("the locked jobs", admin.run("user show rob").count("locked"), 1)
    admin.run("job release --user rob")
    expect_equal("the locked jobs", admin.run("user show rob").count("locked"), 0)
    admin.run("job cancel rob/first rob/second")


def former_member(cluster: Cluster) -> None:
    """A removed member's schedule and function start nothing in the account, and both remedies work."""
    admin, gus = User(cluster, ADMINISTRATOR), User(cluster, "gus")
    admin.run("account set lab --add-member gus")
    gus.upload("create notes")
    gus.submit("nightly", "notes", schedule="0 0 29 2 *")
    function = json.dumps(gus.document("notes", "true", function="probe"))
    gus.run("function apply -", function)
    said = warning(admin, "account set lab --remove-member gus")
    expect("gus/nightly, gus/probe" in said, f"the work is not listed: {said}")
    for line in ("job trigger nightly", "job release nightly", f"function call probe {__file__}"):
        gus.refused(line, "no longer a member")
    gus.run("job update nightly --account none")
    gus.run("job trigger nightly")
    expect(gus.await_state("nightly[1]", "completed").get("account") != "lab", "it ran in the account")
    gus.run("function apply -", function)
    gus.run(f"function call probe {__file__}")


def names(cluster: Cluster) -> None:
    """A user with the name of a group gets nothing of it, and a mistyped grant is refused."""
    admin, olga = User(cluster, ADMINISTRATOR), User(cluster, "olga")
    admin.run("account set miller --add-member olga --share-work")
    olga.upload("create cohort")
    olga.run("dataset grant cohort --account miller")
    job = olga.submit("study", "cohort")
    admin.refused("user invite miller", "group's account")
    miller = User(cluster, "miller")
    miller.refused(f"dataset fetch cohort {cluster.folder}/taken", "no dataset")
    miller.refused(f"job show {job}")
    plain = {"name": "plain", "image": cluster.image(), "command": ["/web", "serve"]}
    said = cluster.attempt("job", "submit", "-", text=json.dumps(plain), user="miller").stderr
    expect("not a member" in " ".join(said.split()), f"the job is not refused: {said}")
    olga.refused("dataset grant cohort --user celo", "knows no user 'celo'")
    expect_equal("the warning", warning(olga, f"dataset grant cohort --user {ADMINISTRATOR}"), "")


def removed(cluster: Cluster) -> None:
    """A leaver's work and secrets go, and the successor reads the dataset and the volume."""
    admin, carl, heir = (User(cluster, name) for name in (ADMINISTRATOR, "carl", "heir"))
    (storage := cluster.folder / "volumes").mkdir()
    admin.run(f"volume storage set shared {storage} --site north --user-limit 1GiB")
    for user in (carl, heir):
        user.run("volume create work --quota 10MiB")
    carl.upload("create thesis")
    carl.upload("create draft")
    carl.run("secret set password", "secret")
    mount = {"name": "work", "to": "/work"}
    carl.await_log(carl.submit("writer", "thesis", f"echo kept >/work/file; {HOLD}", volumes=[mount]))
    admin.refused("user remove --yes carl --to heir", "user disable carl")
    admin.run("user disable carl")
    wanted = {"job writer", "dataset thesis", "dataset draft", "volume work", "secret password"}
    expect_equal("what carl owns", owned(admin, "carl"), wanted)
    admin.refused("user remove --yes carl", "--delete-data")
    admin.refused("user remove --yes carl --to hier", "never used")
    admin.run("dataset remove draft")
    admin.run("user transfer carl --to heir --only draft")
    heir.upload("create draft")
    admin.run("user remove --yes carl --to heir")
    expect_equal("what is left", owned(admin, "carl"), set())
    job = heir.submit("reader", "thesis", f"{READ}; cat /work/file", volumes=[mount | {"name": "carl-work"}])
    heir.await_log(job, f"{MARKER}\nkept")
    carl.run("job list", status=6)


def audited(cluster: Cluster) -> None:
    """Refusals and reads of other people's logs are recorded, also by a worker, and a flood is cut off."""
    owner, eve, auditor = User(cluster, "owen"), User(cluster, "eve"), User(cluster, "auditor", "read")
    owner.upload("create diary")
    cluster.introduce("auditor")
    owner.run("dataset grant diary --user auditor")
    owner.await_log(job := owner.submit("private", "diary"))
    worker = f"--agent {cluster.nodes['north2'].address}"
    eve.refused(f"node cordon north1 {worker}")
    for name in (job, *(f"guess{number}" for number in range(25))):
        eve.refused(f"job logs {name} {worker}")
    auditor.run(f"job logs {job} {worker}")

    def entries(user: User, kind: str) -> list[dict[str, Any]]:
        return auditor.ask(f"audit search --user {user.name} --kind {kind}").get("events", [])

    expect("of owen" in str(eventually("the read", lambda: entries(auditor, "dataRead"))), "the owner is not named")
    refusals = entries(eve, "requestRefused")
    expect_equal("the recorded refusals", len(refusals), 20)
    expect("nodeCordon" in str(refusals) and job in str(refusals), f"the first are missing: {refusals}")
    expect_equal("the owner's reads", entries(owner, "dataRead"), [])


def invitations(cluster: Cluster) -> None:
    """Revoking a token or certificate ends the invitation that was made with it, and no other."""
    admin, deputy = User(cluster, ADMINISTRATOR), User(cluster, "deputy", "admin")
    admin.run("user invite stays")
    deputy.run("user invite goes --role admin")
    command = ["openssl", "x509", "-noout", "-serial", "-in", str(cluster.folder / "deputy.pem")]
    admin.run(f"ca revoke {subprocess.check_output(command, text=True).removeprefix('serial=')}")
    token = create_token(cluster, ADMINISTRATOR)
    with shared_server(cluster) as server:
        request = {"user": "too", "role": "admin", "useLimit": 1, "lifetimeSeconds": 600}
        server.with_token(token["secret"]).ask("POST", "invitations", request, status=201)
    admin.run(f"token revoke {token['token']['id']}")
    states = {one.get("user"): one["state"] for one in admin.ask("invite list")["invitations"]}
    expect_equal("the invitations", [states[name] for name in ("stays", "goes", "too")], ["open", "revoked", "revoked"])


def reservation(cluster: Cluster) -> None:
    """A reservation names the job that it will not stop, and work of an account that it no longer lists."""
    admin = User(cluster, ADMINISTRATOR)
    cluster.submit("fragile", "serve", checkpoint={"recovery": "fail"})
    node = User(cluster, USER).await_state("fragile", "running")["node"]
    expect("'fragile'" in warning(admin, f"queue reserve repair --node {node} --from 1d --for 1h"), "no warning")
    admin.run("queue unreserve repair")
    course = f"queue reserve course --node {node} --from 1d --for 1h"
    admin.run(f"{course} --account {USER}")
    cluster.submit("exercise", "serve", reservation="course")
    expect("'exercise'" in warning(admin, course), "no warning about the account that was taken off")
    cluster.godwit("job", "cancel", "exercise")
    admin.run("queue unreserve course")


def revoked_agent(cluster: Cluster) -> None:
    """A shared web server leaves a revoked agent that it is connected to, and remembers that after a restart."""
    worker, leader = (cluster.nodes[name].address for name in ("north2", "north1"))
    token = create_token(cluster, USER)["secret"]

    def connections() -> str:
        return subprocess.check_output(["ss", "-Htnp", "state", "established", "dst", worker], text=True)

    with shared_server(cluster, agents=worker) as server:
        client = server.with_token(token)
        eventually("an answer", lambda: client.ask("GET", "tokens"))
        expect("godwit-web" in connections(), "the server has no connection to the worker")
        cluster.admin("ca", "revoke", "node/north2")
        eventually("the change", lambda: client.ask("GET", "tokens") and "godwit-web" not in connections(), 60, 1)
    with shared_server(cluster, agents=f"{worker},{leader}") as server:
        server.with_token(token).ask("GET", "tokens")
        eventually("no connection", lambda: "godwit-web" not in connections(), 5)


CHECKS = [disabled, revoked, released, former_member, names, removed, audited, invitations, reservation, revoked_agent]
