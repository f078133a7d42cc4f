"""Calls every route of the OpenAPI document, and returns what comes back."""

import contextlib
import http.client
import json
import re
import socket
import subprocess
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote, urlencode

from cluster import Cluster
from expectations import eventually


class WebClient:
    """A user's API token at a `godwit-web` on the loopback."""

    def __init__(self, port: int, token: str) -> None:
        self.port, self.token = port, token

    def send(self, verb: str, target: str) -> str:
        """The status, headers and body; of a stream only its first event."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
            connection.request(verb, f"/api/v1{target}", None if verb in ("GET", "DELETE") else "{}", headers)
            response = connection.getresponse()
            if response.headers.get_content_type() == "text/event-stream":
                body = next((line for line in response if line.startswith(b"data:")), b"")
            else:
                body = response.read()
            return f"{response.status} {response.headers}\n{body.decode(errors='replace')}"

    def requests(self, reference: str) -> Iterator[tuple[str, str]]:
        """Each operation with `reference` in its path, and then in each of its text parameters."""
        paths: dict[str, Any] = json.loads(self.send("GET", "/openapi.json").partition("\n\n")[2])["paths"]
        for path, operations in paths.items():
            target = re.sub(r"{(generation|number)}", "1", path)
            target = re.sub(r"{\w+}", quote(reference, safe=""), target)
            for verb, operation in operations.items():
                # Signing out would revoke the token.
                if path == "/session":
                    continue
                yield verb.upper(), target
                for parameter in operation.get("parameters", []):
                    value = {"string": reference, "boolean": "true"}.get(parameter["schema"].get("type"))
                    if parameter["in"] == "query" and value and parameter["name"] != "follow":
                        yield verb.upper(), f"{target}?{urlencode({parameter['name']: value})}"


@contextlib.contextmanager
def web_server(cluster: Cluster, agent: str = "") -> Iterator[int]:
    """Runs a shared `godwit-web`, and yields its port."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    options = ["--listen", f"127.0.0.1:{port}", "--url", f"http://127.0.0.1:{port}", "--pages", "agents/web"]
    options += ["--ca", str(cluster.folder / "ca/ca.crt"), "--agent", agent or cluster.ingress.address]

    def is_listening() -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    with subprocess.Popen([cluster.programs / "godwit-web", *options], stdout=subprocess.DEVNULL) as server:
        try:
            eventually("godwit-web", is_listening)
            yield port
        finally:
            server.terminate()
