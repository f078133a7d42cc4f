"""The OpenAPI document against the server, and the limits that take time."""

import contextlib
import json
import socket
import subprocess
import sys
from pathlib import Path

from cluster import ADMINISTRATOR, USER, Cluster
from expectations import eventually, expect, note
from web.api_use import await_state, job
from web.server import create_token, shared_server

# The JSON mapping also takes numbers in quotes, and most generated names do not exist. So the checks that expect
# every valid request to succeed, and every other to fail, do not apply.
CONFORMANCE = (
    "not_a_server_error,status_code_conformance,content_type_conformance,response_headers_conformance,"
    "response_schema_conformance,allow_header_conformance,unsupported_method"
)


def schemathesis(cluster: Cluster, url: str, token: str, names: dict[str, object], *options: str) -> None:
    """`names` are values of path parameters, so that replies describe real objects."""
    lines = [f'headers = {{ Authorization = "Bearer {token}" }}', "[parameters]", '"query.follow" = false']
    lines += [f'"path.{name}" = {json.dumps(value)}' for name, value in names.items()]
    (cluster.folder / "schemathesis.toml").write_text("\n".join(lines))
    command = [Path(sys.executable).with_name("schemathesis"), "run", f"{url}api/v1/openapi.json", *options]
    command += ["--checks", CONFORMANCE, "--generation-deterministic", "--max-redirects", "0", "--warnings", "off"]
    # These streams never end, and a redirect leads to the page.
    command += ["--exclude-path-regex", "^/events$|/watch$|^/login/", "--suppress-health-check", "all"]
    done = subprocess.run(command, cwd=cluster.folder, capture_output=True, text=True, check=False)
    expect(done.returncode == 0, done.stdout[-8000:] + done.stderr)
    note(" ".join(line.strip() for line in done.stdout.splitlines() if "generated" in line or "Tested:" in line))


def document(cluster: Cluster) -> None:
    """Generated requests get only replies that the document describes: an administrator reads, and a user does all."""
    cluster.admin("access", "rate", 100000)
    with shared_server(cluster) as stranger:
        token = create_token(cluster, ADMINISTRATOR)["secret"]
        api = stranger.with_token(create_token(cluster)["secret"])
        eventually("the token's arrival", lambda: api.ask("GET", "status"))
        cluster.jobs.append("long")
        api.ask("POST", "jobs", job(cluster, "long", env={"PAUSE": "1"}), status=201)
        await_state(api, "long", "running")
        api.ask("POST", "jobs/long/checkpoint")
        cluster.service("shop").document.pop("route")
        api.ask("POST", "services", cluster.services[0].document)
        names = {"job": "long", "generation": 1, "node": "north3", "site": "north", "service": "shop"}
        fuzzing = ["--phases", "fuzzing", "--max-examples", "8"]
        schemathesis(cluster, stranger.url, token, names, "--include-method", "GET", *fuzzing)
        schemathesis(cluster, stranger.url, create_token(cluster)["secret"], {}, *fuzzing, "--mode", "all")

        # The generated requests may have revoked the tokens of their own user.
        for path, operations in stranger.with_token(token).ask("GET", "openapi.json")["paths"].items():
            for verb in (verb for verb, operation in operations.items() if operation.get("security") != []):
                stranger.ask(verb.upper(), path[1:].replace("{", "").replace("}", ""), status=401)


def slow_clients(cluster: Cluster) -> None:
    """Clients that stall are cut off, and connections beyond the limit are closed at once."""
    with shared_server(cluster) as stranger, contextlib.ExitStack() as stack:
        token = create_token(cluster)["secret"]

        def connect(text: str = "") -> socket.socket:
            connection = stack.enter_context(socket.create_connection(("127.0.0.1", stranger.connect().port), 90))
            connection.sendall(text.encode())
            return connection

        head = f"POST /api/v1/plan HTTP/1.1\r\nHost: {stranger.url[7:-1]}\r\nAuthorization: Bearer {token}\r\n"
        body, headers = connect(head + "Content-Length: 100\r\n\r\nname"), connect(head)
        silent = [connect() for _ in range(520)]
        expect(silent[-1].recv(1) == b"", "the server keeps more connections than its limit")
        expect(headers.recv(100)[:12] in (b"", b"HTTP/1.1 400"), "incomplete headers were answered")
        expect(body.recv(100).startswith(b"HTTP/1.1 408"), "a stalled body got no 408")
        stranger.with_token(token).ask("GET", "status")


def greedy_clients(cluster: Cluster) -> None:
    """Neither an address nor a user that holds every connection keeps others out."""
    tokens = [create_token(cluster, user)["secret"] for user in ("ada", USER)]
    for credential in {}, {"Authorization": f"Bearer {tokens[0]}"}:
        with shared_server(cluster) as stranger, contextlib.ExitStack() as stack:
            # With a credential all share one address, as behind a proxy.
            source = "127.0.0.1" if credential else "127.0.0.2"
            for _ in range(520):
                connection = stack.enter_context(contextlib.closing(stranger.connect()))
                connection.source_address = (source, 0)
                with contextlib.suppress(ConnectionError):
                    connection.request("GET", "/api/v1/nothing", headers=credential)
                    connection.getresponse().read()
            stranger.with_token(tokens[1]).ask("GET", "status")


CHECKS = [document, slow_clients, greedy_clients]
