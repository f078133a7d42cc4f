"""Trash: each kind of thing is removed and restored, and its content is compared."""

import functools
import json
import os
import shutil
from pathlib import Path
from typing import Any

from cluster import ADMINISTRATOR, USER, Cluster, user_folder
from datasets.catalog import MARKER, User, image
from expectations import eventually, expect, expect_equal
from images.layouts import store, write_layout
from images.registry import layer
from web.server import create_token, shared_server

WEEK = 7 * 86400


def items(user: User, words: str = "") -> list[dict[str, Any]]:
    return user.ask(f"trash list {words}").get("items", [])


def listed(user: User, words: str = "") -> list[str]:
    return [f"{item['kind']} {item['name']}" for item in items(user, words)]


def await_item(user: User, kind: str, name: str) -> None:
    eventually(f"{name} in the trash", lambda: f"{kind} {name}" in listed(user), 90)


def tree(folder: Path) -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def sample(cluster: Cluster, name: str) -> Path:
    folder = cluster.folder / "samples" / name
    (folder / "deep").mkdir(parents=True)
    (folder / "deep/table").write_bytes(os.urandom(300_000))
    (folder / "note").write_text(name)
    return folder


def fetched(user: User, line: str) -> dict[str, bytes]:
    """The files that a command writes to the folder that is appended to it."""
    folder = user.cluster.folder / "fetched"
    shutil.rmtree(folder, ignore_errors=True)
    user.run(f"{line} {folder}")
    shutil.rmtree(folder / ".godwit", ignore_errors=True)
    return tree(folder)


def shell(user: User, name: str, script: str, state: str = "completed", /, **keys: Any) -> str:
    """Runs a script, and returns its log."""
    document = {"name": name, "image": {"rootfsArchive": str(image(user.cluster))}, "command": ["/bin/sh", "-c", script]}
    job = user.ask("job submit -", json.dumps(document | keys))["id"]
    user.await_state(job, state)
    return user.run(f"job logs {job}").strip()


def restart(cluster: Cluster) -> None:
    for node in cluster.nodes.values():
        node.kill()
    for node in cluster.nodes.values():
        node.start()
    eventually("a healthy cluster", lambda: cluster.leader() and cluster.admin("status"), 90)


def replicas(cluster: Cluster, name: str) -> list[Path]:
    return list(cluster.folder.glob(f"*/state/datasets/{name}/*/tree"))


@functools.cache
def storage(cluster: Cluster) -> Path:
    (folder := cluster.folder / "volumes").mkdir()
    cluster.admin("volume", "storage", "set", "shared", folder, "--site", "north", "--user-limit", "30MiB")
    return folder


def datasets(cluster: Cluster) -> None:
    """A dataset and a version come back with their files and grants, also after a restart and beside a namesake."""
    ada, bo = User(cluster, "ada"), User(cluster, "bo")
    first, second, third = (sample(cluster, name) for name in ("first", "second", "third"))
    bo.upload("create own")
    ada.run(f"dataset create scans {first}")
    ada.run(f"dataset update scans {second}")
    ada.run("dataset grant scans --user bo")
    eventually("two replicas of each version", lambda: len(replicas(cluster, "scans")) == 4)
    ada.run("dataset remove scans@1")
    ada.refused(f"dataset fetch scans@1 {cluster.folder}/none", "trash")
    ada.run("dataset remove scans")
    expect_equal("the trash", listed(ada), ["dataset scans", "dataset scans@1"])
    item = items(ada)[0]
    expect_equal("the time in the trash", round(item["expiresUnixSeconds"] - item["removedUnixSeconds"]), WEEK)
    restart(cluster)
    expect_equal("the replicas", len(replicas(cluster, "scans")), 4)
    ada.run("trash restore scans")
    ada.run("trash restore scans@1")
    expect(fetched(bo, "dataset fetch scans") == tree(second), "the newest version differs")
    expect(fetched(bo, "dataset fetch scans@1") == tree(first), "the first version differs")

    ada.run("dataset remove scans")
    ada.run(f"dataset create scans {third}")
    ada.run("dataset grant scans --user bo")
    ada.refused("trash restore scans", "grants")
    ada.run("dataset revoke scans --user bo")
    expect("scans@2" in ada.run("trash restore scans"), "the answer does not name the version")
    expect(fetched(ada, "dataset fetch scans") == tree(third), "the new dataset was replaced")
    expect(fetched(ada, "dataset fetch scans@2") == tree(second), "the restored version differs")
    ada.run("dataset remove scans --yes")
    expect("--yes" in ada.run("trash empty", status=2), "the trash is emptied without a question")
    ada.run("trash empty --yes")
    eventually("the deletion of the files", lambda: not replicas(cluster, "scans"))


def images(cluster: Cluster) -> None:
    """A restored image runs."""
    tester = User(cluster, USER)
    store(cluster, "words", write_layout(cluster, layer({"word": b"kept"})))
    tester.run("image remove words")
    expect_equal("the trash", listed(tester, "words"), ["image words"])
    tester.refused("run dataset://words /bin/cat /word")
    tester.run("trash restore words")
    expect_equal("the word", tester.run("run dataset://words /bin/cat /word").strip(), "kept")


def volumes(cluster: Cluster) -> None:
    """A volume frees its name at once, counts for its owner's limit, and comes back under either name."""
    ada, root = User(cluster, "ada"), storage(cluster)
    create = "volume create work --storage shared --quota"
    mount = {"name": "work", "to": "/v"}
    ada.run(f"{create} 20MiB")
    shell(ada, "writer", "echo old >/v/file", volumes=[mount])
    ada.run("volume remove work")
    expect("work" not in ada.run("volume list"), "it is still listed")
    ada.refused(f"{create} 20MiB", "trash empty")
    ada.run(f"{create} 5MiB")
    expect_equal("the new volume", shell(ada, "lister", "echo /v/*; echo new >/v/file", volumes=[mount]), "/v/*")
    ada.refused("trash restore work", "--as")
    ada.run("trash restore work --as before")
    both = [mount, {"name": "before", "to": "/b"}]
    expect_equal("the files", shell(ada, "reader", "cat /b/file /v/file", volumes=both), "old\nnew")
    for name in ("work", "before"):
        ada.run(f"volume remove {name}")
    ada.run("trash restore work")
    expect_equal("the file", shell(ada, "again", "cat /v/file", volumes=[mount]), "new")
    ada.run("trash empty before --yes")
    eventually("the deletion", lambda: [path.read_text() for path in root.glob("*/ada/work.*/file")] == ["new\n"])


def replaced_files(cluster: Cluster) -> None:
    """The files that `volume restore --replace` replaces come back as a volume."""
    val = User(cluster, "val")
    storage(cluster)
    val.upload("create saved")
    val.run("volume create lab --storage shared --quota 5MiB")
    shell(val, "writer", "echo newer >/v/file", volumes=[{"name": "lab", "to": "/v"}])
    val.run("volume restore lab saved --replace")
    val.run("trash restore lab --as before")
    both = [{"name": "lab", "to": "/v"}, {"name": "before", "to": "/b"}]
    expect_equal("the files", shell(val, "reader", "cat /b/* /v/*", volumes=both), f"newer\n{MARKER}")


def overwritten_files(cluster: Cluster) -> None:
    """The files that `volume put --replace` overwrites come back together as a volume."""
    uma, file = User(cluster, "uma"), cluster.folder / "settings"
    storage(cluster)
    uma.run("volume create lab --storage shared --quota 5MiB")
    for word in ("one", "two", "three"):
        file.write_text(word + "\n")
        uma.run(f"volume put lab {file} deep/ --replace")
    expect_equal("the trash", listed(uma), ["volume lab"])
    uma.run("trash restore lab --as before")
    both = [{"name": "lab", "to": "/v"}, {"name": "before", "to": "/b"}]
    found = shell(uma, "reader", "cat /b/*/deep/settings /v/deep/settings", volumes=both)
    expect_equal("the files", (sorted(found.split()[:2]), found.split()[2:]), (["one", "two"], ["three"]))


def secrets(cluster: Cluster) -> None:
    """An overwritten and a removed secret come back after a key rotation, and are never on a disk in plain text."""
    ada = User(cluster, "ada")
    values = ["first-" + os.urandom(8).hex(), "second-" + os.urandom(8).hex()]

    def has(value: str) -> None:
        script = f'test "${{WORD#*-}}" = {value.partition("-")[2]} && echo same'
        found = shell(ada, "compare", script, secrets=[{"name": "word", "env": "WORD"}])
        expect_equal("the comparison", found, "same")

    for value in values:
        ada.run("secret set word", value)
    ada.run("secret remove word")
    for file in cluster.folder.glob("north*/state/**/*"):
        if file.is_file() and file.stat().st_size < 64 << 20:
            content = file.read_bytes()
            expect(not any(value.encode() in content for value in values), f"{file} has a secret")
    cluster.admin("cluster", "keyring", "rotate")
    restart(cluster)
    ada.run("trash restore word")
    has(values[1])
    expect("is in the trash" in ada.run("trash restore word"), "the present value is not kept")
    has(values[0])
    ada.run("trash restore word")
    has(values[1])


def services(cluster: Cluster) -> None:
    """A service comes back with its route, variables and versions, also after `job cancel --user`."""
    tester, service = User(cluster, USER), cluster.service("shop").begin()
    service.apply(2)
    cluster.admin("job", "cancel", "--user", USER, "--yes")
    await_item(tester, "service", "shop")
    expect_equal("who removed it", items(tester, "shop")[0]["removedBy"], ADMINISTRATOR)
    old = items(tester, "shop")[0]["id"]
    service.apply(7)
    tester.refused("trash restore shop", "in use again")
    service.command("remove", "--wait")
    tester.run(f"trash restore {old}")
    eventually("the old version", lambda: str(service.endpoint.get()["version"]) == "2")
    service.command("rollback", "--wait")
    eventually("the first version", lambda: str(service.endpoint.get()["version"]) == "1")


def stacks(cluster: Cluster) -> None:
    """A stack comes back as a whole, and a service that was removed by itself returns to its stack."""
    tester, front = User(cluster, USER), cluster.service("site")
    web = front.document | {"service": "web", "after": ["db"]}
    db = {key: value for key, value in front.document.items() if key != "route"} | {"service": "db"}
    tester.run("service apply - --wait", json.dumps({"stack": "site", "services": [db, web]}))

    def members() -> list[str]:
        return sorted(one["name"] for one in front.show()["services"])

    before = members()
    front.command("remove", "--wait")
    expect_equal("the trash", [one for one in listed(tester) if "site" in one], ["stack site"])
    tester.run("trash restore site")
    eventually("an answer", front.endpoint.get)
    tester.run("service remove site-web --wait")
    tester.run("trash restore site-web")
    expect_equal("the services", members(), before)
    eventually("an answer", front.endpoint.get)


def functions(cluster: Cluster) -> None:
    """A function that was removed over HTTP is restored over HTTP, and has its variables."""
    tester = User(cluster, USER)
    function = {
        "function": "greet",
        "image": {"rootfsArchive": str(image(cluster))},
        "command": ["/bin/sh", "-c", "echo $WORD >$TMP_OUTPUT_DIR/r"],
        "env": {"WORD": "hello"},
    }
    tester.run("function apply -", json.dumps(function))
    with shared_server(cluster) as shared:
        api = shared.with_token(create_token(cluster, USER, "cleaner", "--role", "submit")["secret"])
        eventually("the token's arrival", lambda: api.ask("GET", "session"))
        api.ask("DELETE", "functions/greet")
        eventually("the item", lambda: api.ask("GET", "trash?kind=function").get("items"))
        tester.refused(f"function call greet {__file__}")
        api.ask("POST", "trash/greet/restore")
        expect("hello" in tester.run(f"function call greet {__file__}"), "the function has lost its variable")
        api.ask("DELETE", "functions/greet")
        await_item(tester, "function", "greet")
        api.ask("DELETE", "trash/greet")
    tester.refused("trash restore greet", 'no "greet"')


def definitions(cluster: Cluster) -> None:
    """The definition that `function apply` has replaced comes back with its variables, also after a key rotation."""
    dee = User(cluster, "dee")
    function = {
        "function": "say",
        "image": {"rootfsArchive": str(image(cluster))},
        "command": ["/bin/sh", "-c", "echo $WORD >$TMP_OUTPUT_DIR/r"],
    }
    for word in ("first", "second"):
        dee.run("function apply -", json.dumps(function | {"env": {"WORD": word}}))
    cluster.admin("cluster", "keyring", "rotate")
    for word in ("first", "second"):
        expect_equal("the trash", listed(dee), ["function say"])
        dee.run("trash restore say")
        expect(word in dee.run(f"function call say {__file__}"), f"the {word} definition is not back")


def checkpoints(cluster: Cluster) -> None:
    """A suspended job continues from its only checkpoint, after that was removed and restored."""
    cy = User(cluster, "cy")
    script = "read token </proc/sys/kernel/random/uuid; while :; do echo $token; sleep 1; done"
    shell(cy, "long", script, "running")
    eventually("a line", lambda: cy.run("job logs long").strip())
    cy.run("job checkpoint long --stop")
    cy.run("checkpoint remove long 1 --force")
    expect_equal("the trash", listed(cy), ["checkpoint long"])
    cy.refused("job restore long", "checkpoint")
    cy.run("trash restore long")
    count = len(cy.run("job logs long").split())
    cy.run("job restore long")
    eventually("further lines", lambda: len(cy.run("job logs long").split()) > count)
    expect_equal("the number of tokens", len(set(cy.run("job logs long").split())), 1)
    cy.run("job cancel long")
    cy.await_state("long", "cancelled")
    cy.run("checkpoint remove long 1 --force")
    files = f"*/state/checkpoints/{cy.ask('job show long')['job']['id']}/*/*"
    expect(list(cluster.folder.glob(files)), "the files are gone already")
    cy.run("trash empty long --yes")
    eventually("the deletion", lambda: not list(cluster.folder.glob(files)))


def workspaces(cluster: Cluster) -> None:
    """A running workspace comes back with its memory and the files outside its volumes."""
    tester = User(cluster, USER)
    cluster.allow_paths()
    root = cluster.folder / "desk"
    (root / "bin").mkdir(parents=True)
    shutil.copy(cluster.root / "web", root)
    shutil.copy(str(shutil.which("busybox")), root / "bin/sh")
    template = {"workspace": "desk", "image": cluster.image(root), "command": ["/web", "serve"], "port": 8080}
    cluster.admin("workspace", "template", "apply", "-", text=json.dumps(template))

    def run(script: str) -> str:
        job = tester.ask("workspace open desk --detach")["jobId"]
        return cluster.godwit("job", "exec", job, "--", "/bin/sh", "-c", script).strip()

    # The server draws its token when it starts.
    token = json.loads(run("echo draft >/notes; /web get 127.0.0.1 8080"))["token"]
    tester.run("workspace remove desk")
    await_item(tester, "workspace", "desk")
    tester.run("trash restore desk")
    expect_equal("the server's token", json.loads(run("/web get 127.0.0.1 8080"))["token"], token)
    expect_equal("the file", run("cat /notes"), "draft")
    tester.run("workspace remove desk")
    await_item(tester, "workspace", "desk")
    tester.run("trash empty desk --yes")
    eventually("the deletion of its checkpoint", lambda: not list(cluster.folder.glob("*/state/checkpoints/*/*/*")))


def output(cluster: Cluster) -> None:
    """The kept files of a failed job come back, and leave the node only when the trash is emptied."""
    ada = User(cluster, "ada")
    shell(ada, "broken", "echo precious >/result; false", "failed")
    before = eventually("the kept files", lambda: fetched(ada, "job fetch broken --path /result"))
    ada.run("output remove broken")
    expect("broken" not in ada.run("output list"), "it is still listed")
    ada.refused(f"job fetch broken --path /result {cluster.folder}/none")
    ada.run("trash restore broken")
    expect_equal("the files", eventually("them", lambda: fetched(ada, "job fetch broken --path /result")), before)
    ada.run("output remove broken")
    expect(list(cluster.folder.glob("*/state/kept-files/*/result")), "the files are gone already")
    ada.run("trash empty broken --yes")
    eventually("their deletion", lambda: not list(cluster.folder.glob("*/state/kept-files/*/result")))


def results(cluster: Cluster) -> None:
    """A result that a rerun has replaced stays when it is restored, and is deleted with the trash otherwise."""
    rita = User(cluster, "rita")
    cluster.allow_paths("rita")
    folder = user_folder(cluster.folder / "results")
    for word in ("one", "two", "three"):
        shell(rita, "fit", f"echo {word} >/fit", user="0", output={"to": str(folder / "fit"), "paths": ["/fit"]})

    def words() -> list[str]:
        return sorted(path.read_text().strip() for path in folder.rglob("fit") if path.is_file())

    expect_equal("the trash", listed(rita), ["result fit"] * 2)
    expect_equal("the results", words(), ["one", "three", "two"])
    expect(str(folder) in rita.run("trash restore fit"), "the answer does not say where it is")
    rita.run("trash empty --yes")
    eventually("the deletion of the oldest result", lambda: words() == ["three", "two"])


def staged_results(cluster: Cluster) -> None:
    """`stageOut` moves an earlier file to the trash after a good run, and leaves it after a failed one."""
    stan = User(cluster, "stan")
    cluster.allow_paths("stan")
    folder = user_folder(cluster.folder / "staged")
    entries = [{"from": "/model", "to": str(folder / "model")}]
    shell(stan, "train", "echo one >/model", user="0", stageOut=entries)
    expect_equal("the folder", os.listdir(folder), ["model"])
    shell(stan, "train", "echo two >/model", user="0", stageOut=entries)
    shell(stan, "train", "echo bad >/model; false", "failed", user="0", stageOut=entries)
    expect_equal("the result", (folder / "model").read_text(), "two\n")
    expect_equal("all files", sorted(tree(folder).values()), [b"bad\n", b"one\n", b"two\n"])
    expect_equal("the trash", listed(stan), ["result train"])
    stan.run("trash empty --yes")
    eventually("the deletion", lambda: sorted(tree(folder).values()) == [b"bad\n", b"two\n"])


def withdrawal(cluster: Cluster) -> None:
    """A withdrawal needs --yes, and destroys at once what is in the trash of the data and of its results."""
    wes = User(cluster, "wes")
    wes.upload("create cohort")
    copy = "mkdir /out; cp /data/* /out"
    wes.await_state(wes.submit("derive", "cohort", copy, output={"dataset": "model", "paths": ["/out/*"]}), "completed")
    wes.await_state(wes.submit("crash", "cohort", f"{copy}; false"), "failed")
    for line in ("dataset remove cohort", "dataset remove model", "output remove crash"):
        wes.run(line)
    expect_equal("the trash", len(items(wes)), 3)
    expect("--yes" in wes.run("dataset withdraw cohort@1", status=2), "it withdraws without a question")
    wes.run("dataset withdraw cohort@1 --yes")
    expect_equal("the trash", listed(wes), [])
    eventually("the deletion", lambda: not replicas(cluster, "cohort") and not replicas(cluster, "model"))
    eventually("that of the kept files", lambda: not list(cluster.folder.glob(f"*/state/kept-files/*/out/{MARKER}")))


def privacy(cluster: Cluster) -> None:
    """Only its owner and administrators see, restore or delete an item."""
    pia, eve, admin = (User(cluster, name) for name in ("pia", "eve", ADMINISTRATOR))
    pia.upload("create diary")
    pia.run("dataset remove diary")
    item = items(pia)[0]["id"]
    expect_equal("what another user sees", listed(eve), [])
    for line in ("list --all-users", "list --user pia", "restore pia/diary", "empty --user pia --yes"):
        eve.refused(f"trash {line}", "admin")
    for line in (f"restore {item}", f"empty {item} --yes", "restore diary"):
        eve.refused(f"trash {line}", "there is no")
    eve.run("trash empty --yes")
    admin.refused("trash restore diary", "there is no")
    expect("dataset diary" in listed(admin, "--all-users"), "the administrator does not see it")
    admin.run("trash restore pia/diary")
    expect(fetched(pia, "dataset fetch diary") == {MARKER: MARKER.encode()}, "the dataset differs")


def retention(cluster: Cluster) -> None:
    """A shorter retention time for the audit log waits, and can be taken back."""
    admin = User(cluster, ADMINISTRATOR)
    expect(admin.ask("audit retention 1d").get("appliesUnixSeconds"), "it applies at once")
    expect(not admin.ask("audit retention 400d").get("appliesUnixSeconds"), "it is still pending")


CHECKS = [datasets, images, volumes, replaced_files, overwritten_files, secrets, services, stacks, functions]
CHECKS += [definitions, checkpoints, workspaces, output, results, staged_results, withdrawal, privacy, retention]
