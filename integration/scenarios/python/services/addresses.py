"""StableAddresses: north1 has the ingress, and north2 and north3 run the services and their clients."""

import contextlib
import json
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from client import Load, values
from cluster import ADMINISTRATOR, USER, Cluster, Service, reachable
from expectations import eventually, expect, expect_equal, note
from isolation.networks import rule
from isolation.resident import disable_post_copy
from isolation.tenants import HERE, PORT, THERE, Job
from paths import WORKLOADS
from services.scaling import await_sleep
from services.servers import server
from services.stacks import Stack

SLEEP_SECONDS = 3
SLEEPY = {"instances": {"min": 0, "max": 1}, "sleep": {"after": f"{SLEEP_SECONDS}s"}}
NGINX = """
user nginx;
pid /var/lib/nginx/pid;
events {}
http { access_log off; %s }
"""


def inner(cluster: Cluster, name: str, **keys: Any) -> Service:
    """Starts a service without a route."""
    service = cluster.service(name, **keys)
    del service.document["route"]
    service.apply()
    return service


def nginx(cluster: Cluster, name: str, servers: str, **keys: Any) -> Service:
    files = [{"text": NGINX % servers, "to": "/etc/nginx/nginx.conf"}]
    return server(cluster, name, "nginx", 80, files=files, **keys)


def client_root(cluster: Cluster, compiler: str) -> Path:
    """A root file system with `web` and `caller`, linked with the C library of a compiler."""
    root = cluster.folder / f"clients-{compiler}"
    if not root.exists():
        root.mkdir()
        for name in ("web", "caller"):
            options = ["-O1", "-static", "-pthread", "-Wl,-w"]
            subprocess.run([compiler, *options, "-o", root / name, WORKLOADS / f"{name}.c"], check=True)
    return root


def ask(cluster: Cluster, job: str, host: str, port: int = PORT, path: str = "/", user: str = USER) -> dict[str, Any]:
    """What `web` in a job gets from a host."""
    return json.loads(cluster.godwit("job", "exec", job, "--", "/web", "get", host, port, path, user=user))


def running_client(cluster: Cluster, name: str, user: str = USER, **keys: Any) -> Job:
    job = Job(cluster, user, name, **keys)
    job.await_state("running")
    return job


def stable_address(cluster: Cluster) -> None:
    """A service's name leads to its stable address, and that to its instance."""
    shop = inner(cluster, "stable")
    client = running_client(cluster, "stable-client")
    expect_equal("the address of its name", client.attempt("lookup", "stable"), shop.show()["address"])
    expect_equal("the answer's version", ask(cluster, client.id, shop.show()["address"])["version"], "1")


def behind_nginx(cluster: Cluster) -> None:
    """nginx loses no request in the updates of a service, whether it resolves the name once or with `resolver`."""
    app = inner(cluster, "app", instances=2)
    locations = f"""
        server {{
            listen 80;
            resolver kube-dns.kube-system.svc.cluster.local;
            proxy_next_upstream off;
            proxy_connect_timeout 10s;
            location /once {{ proxy_pass http://app:{PORT}; }}
            location /each {{ set $name app; proxy_pass http://$name:{PORT}; }}
        }}"""
    front = nginx(cluster, "front", locations)
    front.apply()
    eventually("an answer of app", lambda: front.endpoint.get("/once"))
    first = {instance["address"] for instance in app.instances()}
    with (
        Load(front.endpoint, "/once/slow/100", "POST", rate=20) as once,
        Load(front.endpoint, "/each", "POST", rate=20) as each,
    ):
        expect_equal("the number of instances that answer", len(values(once.next(40), "token")), 2)
        for version in (2, 3):
            app.apply(version)
        app.await_ready(2)
        later = inner(cluster, "later")
        for load in (once, each):
            expect_equal("the versions after the updates", values(load.next(20), "version"), {"3"})
    for load in (once, each):
        note(str(load))
        load.expect_no_loss()
    expect(later.instances()[0]["address"] not in first, "a freed address was handed out again")

    address = app.show()["address"]
    app.command("remove")
    eventually("the removal", lambda: cluster.attempt("service", "show", "app").returncode)
    expect(inner(cluster, "successor").show()["address"] != address, "a freed stable address was handed out again")
    expect(front.endpoint.ask("/once").status in (502, 504), "nginx serves the pages of another service")


def names(cluster: Cluster) -> None:
    """musl finds short names in its own stack and Kubernetes' names, also without the agent, and nobody else does."""
    musl = cluster.image(client_root(cluster, "musl-gcc"))
    stacks = [Stack(cluster, "blue"), Stack(cluster, "green")]
    for version, stack in enumerate(stacks, 1):
        stack.web |= {"image": musl, "constraints": HERE}
        stack.db |= {"aliases": ["my_sql"], "portAliases": [{"port": 80, "to": PORT}], "constraints": THERE}
        stack.apply(version)
    inner(cluster, "db").apply(3)

    def web_of(stack: Stack) -> str:
        return cluster.ask("service", "show", f"{stack.name}-web")["service"]["instances"][0]["id"]

    blue, green = map(web_of, stacks)
    for job, host, version in (
        (blue, "db", "1"),
        (green, "db", "2"),
        (blue, "db.godwit", "1"),
        (green, "my_sql", "2"),
        (blue, "green-db.godwit", "2"),
        (blue, "db.green", "2"),
        (blue, "db.green.svc", "2"),
        (green, "db.blue.svc.cluster.local", "1"),
        (blue, "db.default.svc.cluster.local", "3"),
        (blue, "db.instances.godwit", "1"),
        (green, "web", "2"),
    ):
        expect_equal(f"the version of {host}", ask(cluster, job, host)["version"], version)
    expect_equal("the version on port 80", ask(cluster, blue, "db", 80)["version"], "1")

    stranger = running_client(cluster, "stranger", "bob", constraints=HERE)
    for host in ("db", "blue-db.godwit", "db.blue.godwit", "db.blue.svc.cluster.local"):
        expect(stranger.attempt("lookup", host) is None, f"bob finds {host}")

    each = f"server {{ listen 80; resolver 10.208.0.1 valid=1s; location / {{ proxy_pass http://$arg_to:{PORT}; }} }}"
    front = nginx(cluster, "resolving", each, constraints=HERE)
    front.apply()
    eventually("an answer of db", lambda: front.endpoint.get("/?to=db"))
    node = cluster.nodes[HERE["node"]]
    node.kill()
    expect_equal("the version without the agent", front.endpoint.get("/?to=db.green")["version"], "2")
    node.start()
    eventually("the new agent", lambda: ask(cluster, green, "db")["version"] == "2")
    expect(stranger.attempt("lookup", "db") is None, "bob finds db after the agent's restart")


def without_port(cluster: Cluster) -> None:
    """A service without `port` is reached on each port that it listens on."""
    servers = "".join(f"""server {{ listen {port}; return 200 '{{"port": {port}}}\\n'; }}""" for port in (81, 82))
    service = nginx(cluster, "ports", servers)
    del service.document["port"], service.document["route"]
    service.apply()
    client = running_client(cluster, "ports-client")
    client.await_reaching(service.show()["address"], 81)
    for port in (81, 82):
        expect_equal("the port that answers", ask(cluster, client.id, "ports", port)["port"], port)


def own_name(cluster: Cluster) -> None:
    """An instance reaches itself under its service's name before it is ready, which does not keep it awake."""
    check = {"command": ["/web", "get", "selfish", str(PORT)], "interval": "1s"}
    service = inner(cluster, "selfish", health=check, **SLEEPY)
    await_sleep(service)


def use_and_sleep(cluster: Cluster) -> None:
    """Short connections and an open one keep a service awake, and the next one wakes it with its memory."""
    client = running_client(cluster, "sleep-client", constraints=THERE)
    cache = inner(cluster, "cache", constraints=HERE, **SLEEPY)
    token = ask(cluster, client.id, "cache")["token"]
    instance = cache.instances()[0]["id"]

    def incarnation() -> int:
        return cluster.ask("job", "show", instance)["job"]["incarnation"]

    before = incarnation()
    end = time.monotonic() + 4 * SLEEP_SECONDS
    while time.monotonic() < end:
        ask(cluster, client.id, "cache")
    ask(cluster, client.id, "cache", path=f"/slow/{4000 * SLEEP_SECONDS}")
    expect_equal("the incarnation of a service that was in use", incarnation(), before)

    await_sleep(cache)
    began = time.monotonic()
    expect_equal("the token after the sleep", ask(cluster, client.id, "cache")["token"], token)
    note(f"the first answer after a sleep took {time.monotonic() - began:.2f} s, with `job exec`")

    cache.command("scale", 0)
    words = ("job", "exec", client.id, "--", "/web", "get", "cache", PORT)
    eventually("the end of its instance", lambda: not cache.instances())
    expect("refused" in cluster.godwit(*words, status=1), "a stopped service does not refuse connections")


@contextlib.contextmanager
def slow_checkpoint(cluster: Cluster, instance: str) -> Iterator[None]:
    """Waits until an instance's checkpoint has begun, which waits five seconds for recent `job exec` commands."""
    words = [cluster.programs / "godwit", "job", "exec", instance, "--", "/tenant", "files", "1"]
    commands: list[subprocess.Popen[bytes]] = []

    def has_begun() -> bool:
        if cluster.ask("job", "show", instance)["job"]["state"] == "checkpointing":
            return True
        commands.append(subprocess.Popen(words, env=cluster.environment(), stderr=subprocess.DEVNULL))
        return False

    try:
        eventually("the checkpoint", has_begun, pause=0.5)
        yield
    finally:
        for command in commands:
            command.terminate()
            command.wait()


def cancelled_sleep(cluster: Cluster) -> None:
    """A connection during the checkpoint is answered by the same container, without a restore."""
    client = running_client(cluster, "cancel-client")
    service = inner(cluster, "drowsy", **SLEEPY)
    instance = service.instances()[0]["id"]
    before = cluster.ask("job", "show", instance)["job"]["incarnation"]
    with slow_checkpoint(cluster, instance):
        ask(cluster, client.id, "drowsy")
        expect_equal("the incarnation", cluster.ask("job", "show", instance)["job"]["incarnation"], before)


def firewall(cluster: Cluster) -> None:
    """Another account neither reaches nor wakes a service through its stable address, until a rule allows it."""
    stranger = running_client(cluster, "guest", "bob", constraints=HERE)
    awake, asleep = inner(cluster, "guarded", constraints=HERE), inner(cluster, "dozing", constraints=THERE, **SLEEPY)
    await_sleep(asleep)
    for service in (awake, asleep, asleep, asleep):
        expect(not stranger.reaches(service.show()["address"]), f"bob reaches {service.name}")
    expect(asleep.instances("asleep"), "bob has woken the service")

    with rule(cluster, "account:bob", f"job:{USER}/dozing"):
        stranger.await_reaching(asleep.show()["address"])
        expect_equal("the version", ask(cluster, stranger.id, f"dozing.{USER}", user="bob")["version"], "1")
        expect(not stranger.reaches(awake.show()["address"]), "the rule opens another service")
    words = ("site", "firewall", "add", "--from", "containers", "--to", awake.show()["address"], "--deny")
    expect("job:USER/NAME" in cluster.attempt(*words, user=ADMINISTRATOR).stderr, "a useless rule is accepted")


class Caller(Job):
    """Keeps one connection to a service's stable address, and starts on the node of the instances."""

    def __init__(self, cluster: Cluster, service: str) -> None:
        inner(cluster, service, instances=2, constraints=HERE)
        keys = {"image": cluster.image(client_root(cluster, "cc")), "checkpoint": {"tcpEstablished": True}}
        super().__init__(cluster, USER, f"{service}-caller", "/caller", "keep", service, PORT, **keys)
        eventually("an answer", self.answers)
        if self.await_state("running")["node"] != HERE["node"]:
            self.command("migrate", "--to", HERE["node"])

    def answers(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.command("logs").splitlines() if line.endswith("}")]

    def expect_answers_on(self, node: str) -> None:
        expect_equal("the client's node", self.await_state("running")["node"], node)
        count = self.answers()[-1]["count"]
        eventually("more answers", lambda: self.answers()[-1]["count"] > count + 2)
        expect_equal("the number of instances that have answered", len({one["token"] for one in self.answers()}), 1)


def migration(cluster: Cluster) -> None:
    """A connection through a stable address outlasts its client's migrations and suspension, on the instance's node."""
    client = Caller(cluster, "store")
    for target in THERE["node"], HERE["node"]:
        client.command("migrate", "--to", target)
        client.expect_answers_on(target)
    client.command("checkpoint", "--stop")
    client.await_state("suspended")
    cluster.admin("node", "cordon", HERE["node"])
    client.command("restore")
    client.expect_answers_on(THERE["node"])
    cluster.admin("node", "undrain", HERE["node"])


def failed_migration(cluster: Cluster) -> None:
    """Such a connection also outlasts migrations whose destination cannot restore the client."""
    broken = cluster.folder / "broken-criu"
    disable_post_copy(cluster, f'[ -e {broken} ] && case $PWD in *{THERE["node"]}*) exit 1 ;; esac')
    client = Caller(cluster, "ledger")
    broken.touch()
    # A connection that has lost its translation may reach the same instance by chance.
    for _ in range(4):
        done = cluster.attempt("job", "migrate", client.id, "--to", THERE["node"], user=USER)
        expect(done.returncode and "restore" in done.stderr, done.stdout + done.stderr)
        client.expect_answers_on(HERE["node"])
    broken.unlink()


CHECKS = (
    reachable,
    stable_address,
    behind_nginx,
    without_port,
    own_name,
    use_and_sleep,
    cancelled_sleep,
    firewall,
    migration,
    names,
    failed_migration,
)
