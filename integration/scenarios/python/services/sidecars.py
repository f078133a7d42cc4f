"""Sidecars: three voters. north1 has the ingress, and the other two run the jobs and share a storage."""

import functools
import itertools
import json
import re
import time
from typing import Any

from cluster import Cluster, reachable, user_folder
from expectations import eventually, expect, expect_equal
from images.registry import layer, registry_of

SHARED = [{"name": "work", "to": "/work"}]
FOREVER = "while :; do sleep 0.1; done"


def shell(script: str, **keys: Any) -> dict[str, Any]:
    return {"command": ["sh", "-c", script]} | keys


def submit(cluster: Cluster, name: str, script: str, **keys: Any) -> None:
    document = {"name": name, "image": registry_of(cluster).push("main")} | shell(script) | keys
    cluster.jobs.append(name)
    cluster.godwit("job", "submit", "-", text=json.dumps(document))


def record(cluster: Cluster, name: str) -> dict[str, Any]:
    return cluster.ask("job", "show", name)["job"]


def await_end(cluster: Cluster, name: str, state: str) -> None:
    eventually(f"the end of {name}", lambda: record(cluster, name)["state"] in ("completed", "failed", "cancelled"))
    expect_equal(f"the state of {name}", record(cluster, name)["state"], state)


def output(cluster: Cluster, name: str, container: str = "main") -> list[str]:
    return cluster.godwit("job", "logs", "--container", container, name).split()


def add_storage(cluster: Cluster) -> None:
    storage = cluster.folder / "storage"
    if not storage.exists():
        storage.mkdir()
        cluster.admin("volume", "storage", "set", "shared", storage, "--site", "north", "--user-limit", "1GiB")


def sidecar_answers(cluster: Cluster) -> None:
    """A route reaches the port of a sidecar, which has its own environment."""
    sidecar = {"name": "front", "command": ["/web", "serve"], "env": {"PORT": "8080", "VERSION": "7"}}
    service = cluster.service("fronted", sidecars=[sidecar]).begin(PORT="9000")
    expect_equal("the version that answers", str(service.endpoint.get()["version"]), "7")


def order(cluster: Cluster) -> None:
    """Init containers run in order, a sidecar serves on the loopback and stops last, and each has only its secrets."""
    cluster.godwit("secret", "set", "word", text="hush")
    other = registry_of(cluster).push("other", layer({"mark": b"other\n"}))
    fetch = "until busybox wget -qO- http://127.0.0.1:8080/page; do sleep 0.1; done"
    serve = f"trap 'echo stopped; exit' TERM; echo \"[$WORD$MAIN]\"; httpd -p 8080 -h /work; {FOREVER}"
    submit(
        cluster,
        "ordered",
        f'{fetch}; echo "[$WORD]"; cat /proc/self/uid_map',
        env={"MAIN": "main"},
        init=[
            shell("sleep 1; cat /mark >/work/page", name="one", image=other, sharedFolders=SHARED),
            shell("echo two >>/in/page", name="two", sharedFolders=[{"name": "work", "to": "/in"}]),
        ],
        sidecars=[shell(serve, name="server", sharedFolders=SHARED, secrets=[{"name": "word", "env": "WORD"}])],
    )
    await_end(cluster, "ordered", "completed")
    words = output(cluster, "ordered")
    expect_equal("the main container's output", words[:4], ["other", "two", "[]", "0"])
    expect(words[4] != "0", "the job has no user namespace")
    expect_equal("the sidecar's output", output(cluster, "ordered", "server"), ["[hush]", "stopped"])
    said = cluster.attempt("job", "logs", "--container", "three", "ordered").stderr
    expect("main, one, two, server" in " ".join(said.split()), said)


def failed_init(cluster: Cluster) -> None:
    """A failed or missing init program uses the job's retries, the main program never runs, and the log says why."""
    submit(cluster, "failing", "echo ran", retries={"limit": 1}, init=[shell("echo try; exit 3", name="check")])
    submit(cluster, "missing", "echo ran", init=[{"name": "check", "command": ["/nothing"]}])
    for name in ("failing", "missing"):
        await_end(cluster, name, "failed")
        done = cluster.attempt("job", "logs", name)
        expect(not done.stdout and "init container 'check'" in done.stderr, str(done))
    expect_equal("the tries", output(cluster, "failing", "check"), ["try", "try"])


def late_port(cluster: Cluster) -> None:
    """An instance is not ready before a sidecar listens on the port of a route."""
    service = cluster.service(
        "late",
        image=registry_of(cluster).push("main"),
        health={"tcp": True},
        sidecars=[shell("sleep 6; echo {} >/index.html; exec httpd -f -p 9090 -h /", name="slow")],
        **shell("exec httpd -f -p 8080 -h /"),
    )
    service.document["route"] = {"host": service.endpoint.host, "port": 9090}
    service.apply()
    expect_equal("the status of the first request", service.endpoint.ask().status, 200)


def crashing_sidecar(cluster: Cluster) -> None:
    """The output of a sidecar's first run outlasts its restarts."""
    script = "echo >>/work/runs; busybox wc -l </work/runs; exit 3"
    submit(cluster, "crashing", FOREVER, sidecars=[shell(script, name="crash", sharedFolders=SHARED)])
    eventually("the fifth run", lambda: "5" in output(cluster, "crashing", "crash"), seconds=90)
    expect_equal("the first runs", output(cluster, "crashing", "crash")[:5], list("12345"))


def agent_restart(cluster: Cluster) -> None:
    """A killed agent repeats no init container, and its successor restarts a sidecar without the main container."""
    wait = "until [ -e /go ]; do sleep 0.1; done"
    submit(
        cluster,
        "steady",
        f"echo main; {FOREVER}",
        init=[shell("echo once", name="one"), shell(f"echo waits; {wait}", name="two")],
        sidecars=[shell(f"echo up; {wait}", name="side")],
    )
    eventually("the second init container", lambda: output(cluster, "steady", "two"))
    node = cluster.nodes[record(cluster, "steady")["node"]]
    refused = cluster.attempt("job", "exec", "steady", "ls")
    expect(refused.returncode and "not started yet" in " ".join(refused.stderr.split()), str(refused))

    def ends(container: str, starts: int) -> bool:
        # The container may end before `touch` has reported its success.
        cluster.attempt("job", "exec", "--container", container, "steady", "touch", "/go")
        return len(output(cluster, "steady", "side")) >= starts

    for container, starts in (("two", 1), ("side", 2)):
        node.kill()
        node.start()
        eventually(f"the end of {container}", functools.partial(ends, container, starts), pause=3)
    eventually("the main program", lambda: output(cluster, "steady"))
    for container, words in (("one", ["once"]), ("two", ["waits"]), ("main", ["main"])):
        expect_equal(f"the output of {container}", output(cluster, "steady", container), words)
    refused = cluster.attempt("job", "checkpoint", "steady")
    expect("several containers" in " ".join(refused.stderr.split()), str(refused))


def limits(cluster: Cluster) -> None:
    """The job's disk limit counts shared folders, and a pause freezes the sidecars."""
    fill = shell(f"busybox dd if=/dev/zero of=/work/full bs=1M count=64; {FOREVER}", name="fill", sharedFolders=SHARED)
    submit(cluster, "filling", FOREVER, resources={"disk": "16MiB"}, sidecars=[fill])
    submit(cluster, "ticking", FOREVER, sidecars=[shell("while :; do echo tick; sleep 0.1; done", name="clock")])
    eventually("a tick", lambda: output(cluster, "ticking", "clock"))
    cluster.godwit("job", "pause", "ticking")

    def stands_still() -> bool:
        before = output(cluster, "ticking", "clock")
        time.sleep(1)
        return output(cluster, "ticking", "clock") == before

    eventually("the pause of the sidecar", stands_still)
    cluster.godwit("job", "resume", "ticking")
    eventually("further ticks", lambda: not stands_still())
    eventually("the end of filling", lambda: record(cluster, "filling")["state"] == "failed", seconds=90)
    expect("disk" in record(cluster, "filling")["message"], str(record(cluster, "filling")))


def access(cluster: Cluster) -> None:
    """A sidecar's mount needs an allowed path and makes all containers run as the Unix user; image rules cover it."""
    mounts = [{"source": str(user_folder(cluster.folder / "mounted")), "target": "/mounted"}]
    keys = {"init": [shell("id -u", name="look", mounts=mounts)]}
    image = registry_of(cluster).push("main")
    document = {"name": "mounting", "image": image} | shell("id -u") | keys
    refused = cluster.attempt("job", "submit", "-", text=json.dumps(document))
    expect(refused.returncode and "Unix user" in " ".join(refused.stderr.split()), str(refused))
    cluster.allow_paths()
    submit(cluster, "mounting", "id -u", **keys)
    await_end(cluster, "mounting", "completed")
    expect_equal("the users", output(cluster, "mounting") + output(cluster, "mounting", "look"), ["65534", "65534"])

    scope = registry_of(cluster).address
    cluster.admin("access", "images", "add", scope)
    try:
        document = {"name": "foreign", "image": image, "init": [{"name": "look", "image": "registry.invalid/app"}]}
        refused = cluster.attempt("job", "submit", "-", text=json.dumps(document))
        expect("registry.invalid/app matches no image rule" in " ".join(refused.stderr.split()), str(refused))
    finally:
        cluster.admin("access", "images", "remove", scope)


def pinned_and_asleep(cluster: Cluster) -> None:
    """A version keeps the image of its init container when the tag moves, also through a sleep without checkpoint."""
    registry = registry_of(cluster)
    service = cluster.service(
        "pages",
        image=registry.push("main"),
        command=["httpd", "-f", "-p", "8080", "-h", "/work"],
        health={"http": "/"},
        instances={"min": 0, "max": 1},
        sleep={"after": "3s"},
        sharedFolders=SHARED,
        init=[
            shell(
                "cat /page >/work/index.html",
                name="copy",
                image=registry.push("pages", layer({"page": b'{"page": 1}'})),
                sharedFolders=SHARED,
            )
        ],
    ).begin()
    registry.push("pages", layer({"page": b'{"page": 2}'}))
    eventually("its sleep", lambda: not service.instances())
    expect_equal("the page after the sleep", service.endpoint.get(), {"page": 1})
    service.apply()
    expect_equal("the page of the next version", service.endpoint.get(), {"page": 2})


def instance_volumes(cluster: Cluster) -> None:
    """Each ordinal keeps its volume through an update and scaling, and two instances never write one."""
    add_storage(cluster)
    volumes = [{"name": "data", "to": "/data", "perInstance": True, "size": "64MiB"}]
    # The sidecar ignores its stop signal, so it writes for as long as it is allowed to.
    pen = "trap '' TERM; read me </proc/sys/kernel/random/uuid; "
    pen += "while :; do echo $GODWIT_ORDINAL:$me >>/data/lives; sleep 0.1; done"
    service = cluster.service(
        "store",
        image=registry_of(cluster).push("main"),
        health={"tcp": True},
        instances=2,
        stop={"grace": "2s"},
        volumes=volumes,
        sidecars=[shell(pen, name="pen", volumes=volumes)],
        **shell("""echo "{\\"host\\": \\"$HOSTNAME\\"}" >/data/index.html; exec httpd -f -p 8080 -h /data"""),
    ).begin()
    service.apply(2)
    larger = service.document | {"volumes": [volumes[0] | {"size": "128MiB"}]}
    planned = cluster.attempt("service", "plan", "-", text=json.dumps(larger))
    expect("volume resize store-data-0" in " ".join((planned.stdout + planned.stderr).split()), str(planned))
    service.command("scale", 1)
    service.await_ready(1)
    expect_equal("the instance that is left", service.endpoint.get(), {"host": "store-0"})
    service.command("scale", 2)
    service.await_ready(2)

    def writers(ordinal: int) -> list[str]:
        (lives,) = cluster.folder.glob(f"storage/godwit-volumes/*/store-data-{ordinal}.*/lives")
        return [writer.partition(":")[0] for writer, _ in itertools.groupby(lives.read_text().split())]

    eventually("the last writer", lambda: len(writers(1)) >= 3)
    expect_equal("the writers", (writers(0), writers(1)), (["0"] * 2, ["1"] * 3))
    service.command("remove", "--wait")
    kept = set(re.findall(r"store-data-\d", cluster.godwit("volume", "list")))
    expect_equal("the volumes", kept, {"store-data-0", "store-data-1"})


CHECKS = (
    reachable,
    sidecar_answers,
    order,
    failed_init,
    late_port,
    crashing_sidecar,
    limits,
    pinned_and_asleep,
    instance_volumes,
    agent_restart,
    access,
)
