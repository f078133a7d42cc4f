"""ServerImages: real servers start as their usual images do, with a volume as the data folder itself."""

import os
import subprocess
from collections.abc import Callable
from typing import Any

from cluster import Cluster, Service
from expectations import eventually, expect, expect_equal
from services.server_images import POSTGRES, SERVER_ID, image

PASSWORD = "correct-horse"


def server(cluster: Cluster, name: str, kind: str, port: int, **keys: Any) -> Service:
    """Describes a service that runs its image's own command."""
    service = cluster.service(name, image=image(cluster, kind), port=port, resources={"memory": "512MiB"})
    del service.document["command"], service.document["health"]
    service.document |= keys
    cluster.godwit("secret", "set", "password", text=PASSWORD)
    return service


def database(cluster: Cluster, kind: str, port: int, published: int, folder: str, **keys: Any) -> Service:
    name = f"{kind}-{published}"
    storage = cluster.folder / "storage"
    storage.mkdir(exist_ok=True)
    cluster.admin("volume", "storage", "set", "disk", storage, "--site", "north", "--user-limit", "8GiB")
    cluster.admin("access", "ports", "add", published)
    cluster.godwit("volume", "create", name, "--quota", "1GiB")
    keys = {"volumes": [{"name": name, "to": folder}], "route": {"tcp": published}, "secrets": ["password"]} | keys
    return server(cluster, name, kind, port, **keys)


def client(*words: object) -> Callable[[str], str]:
    def ask(statement: str) -> str:
        variables = os.environ | {"PGPASSWORD": PASSWORD, "MYSQL_PWD": PASSWORD}
        command = [str(word) for word in words]
        done = subprocess.run(
            command, input=statement, env=variables, capture_output=True, text=True, timeout=70, check=False
        )
        expect(done.returncode == 0, done.stderr)
        return done.stdout.strip()

    return ask


def expect_row_outlasts_update(service: Service, ask: Callable[[str], str], **variables: str) -> None:
    service.apply(1, **variables)
    eventually("a connection", lambda: ask("select 1"))
    ask("create table kept (number int); insert into kept values (42)")
    service.apply(2, **variables)
    expect_equal("the row", ask("select number from kept"), "42")


def expect_postgres(cluster: Cluster, port: int, **keys: Any) -> None:
    service = database(cluster, "postgres", 5432, port, "/var/lib/postgresql/data", **keys)
    ask = client(f"{POSTGRES}/bin/psql", "-XAt", "-h", cluster.ingress.address, "-p", port, "app", "postgres")
    expect_row_outlasts_update(service, ask, POSTGRES_PASSWORD_FILE="/run/secrets/password")


def postgres(cluster: Cluster) -> None:
    """PostgreSQL starts as root, takes its password from a file, and keeps a row through an update."""
    expect_postgres(cluster, 5432)


def postgres_as_user(cluster: Cluster) -> None:
    """The same holds with `user`, which cannot change the owner of the data folder."""
    expect_postgres(cluster, 5433, user=f"{SERVER_ID}:{SERVER_ID}")


def mariadb(cluster: Cluster) -> None:
    """MariaDB does the same."""
    # Like the usual image, it looks up no names of clients.
    options = ["--skip-name-resolve", "--innodb-log-file-size=8M"]
    service = database(cluster, "mariadb", 3306, 3306, "/var/lib/mysql", arguments=options)
    ask = client("mariadb", "--no-defaults", "-N", "-h", cluster.ingress.address, "-u", "root", "app")
    expect_row_outlasts_update(service, ask, MARIADB_ROOT_PASSWORD_FILE="/run/secrets/password")


def redis(cluster: Cluster) -> None:
    """Redis reads a secret after it has dropped its privileges, and keeps a key through an update."""
    cluster.godwit("secret", "set", "redis.conf", text=f"requirepass {PASSWORD}\n")
    keys = {"secrets": [{"name": "redis.conf", "mode": "0444"}], "arguments": ["--include", "/run/secrets/redis.conf"]}
    service = database(cluster, "redis", 6379, 6379, "/data", **keys)
    ask = client("redis-cli", "-h", cluster.ingress.address)
    service.apply(1)
    eventually("a demand for the password", lambda: "NOAUTH" in ask("ping"))
    ask(f"auth {PASSWORD}\nset kept 42")
    service.apply(2)
    expect_equal("the answer", ask(f"auth {PASSWORD}\nget kept").split(), ["OK", "42"])


def expect_nginx(cluster: Cluster, name: str, **keys: Any) -> None:
    service = server(cluster, name, "nginx", 80, **keys)
    service.apply(NGINX_HOST=service.endpoint.host)
    eventually("a page", lambda: service.endpoint.ask("/?logged").status == 200)
    eventually("the access log", lambda: "GET /?logged" in service.command("logs"))


def nginx(cluster: Cluster) -> None:
    """nginx logs to /dev/stdout, and passes its health check although it answers only to its host name."""
    expect_nginx(cluster, "site", health={"http": "/"})


def nginx_as_user(cluster: Cluster) -> None:
    """nginx listens on port 80 without root, also after a sleep, and its check can name the host."""
    health = {"http": "/", "headers": {"Host": "plain.example.org"}}
    routes = [{"host": "other.example.org"}, {"host": "plain.example.org"}]
    keys = {"instances": {"min": 0, "max": 1}, "sleep": {"after": "5s"}}
    expect_nginx(cluster, "plain", user="nginx", health=health, route=routes, **keys)
    service = cluster.services[-1]
    eventually("its sleep", lambda: service.instances("asleep"))
    expect_equal("the status after the sleep", service.endpoint.ask().status, 200)
    logs = cluster.attempt("service", "logs", "plain")
    expect_equal("the number of starts", (logs.stdout + logs.stderr).count("start worker processes"), 1)


CHECKS = [postgres, postgres_as_user, mariadb, redis, nginx, nginx_as_user]
