"""Debian's test CA pebble with its name server, in the scenario's own network namespace."""

import functools
import json
import shutil
import socket
import ssl
import subprocess
import urllib.request
from pathlib import Path
from typing import Any

from cluster import Cluster
from expectations import Failure, eventually, expect
from images.registry import HOST, serve

# ACMECertificates gives the agents this URL, and the file `pebble.crt`.
DIRECTORY = f"https://{HOST}:14000/dir"
NAME_SERVER, NAMES_API = "127.0.0.1:8053", "http://127.0.0.1:8055"
LIFETIME_SECONDS = 150


def fetch(url: str, body: dict[str, Any] | None = None, trusted: Path | None = None) -> bytes:
    secure = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=trusted))
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), secure)
    try:
        with opener.open(url, json.dumps(body).encode() if body else None, timeout=10) as response:
            return response.read()
    except OSError as error:
        raise Failure(f"{url}: {error}") from error


class Pebble:
    """Every name leads to the ingress node until `point` changes that."""

    def __init__(self, cluster: Cluster) -> None:
        expect(shutil.which("pebble") and shutil.which("lego"), "run agents/packaging/prerequisites acme")
        folder = cluster.folder
        # The certificate of pebble's own port, and the root of those that it issues.
        self.own_certificate, self.root = folder / "pebble.crt", folder / "pebble-root.crt"
        command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -subj /CN=pebble "
        command += f"-addext subjectAltName=IP:{HOST} -keyout pebble.key -out pebble.crt"
        subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
        settings = {
            "listenAddress": f"{HOST}:14000",
            "managementListenAddress": f"{HOST}:15000",
            "certificate": str(self.own_certificate),
            "privateKey": str(folder / "pebble.key"),
            "httpPort": 80,
            "certificateValidityPeriod": LIFETIME_SECONDS,
        }
        (folder / "pebble.json").write_text(json.dumps({"pebble": settings}))
        names = ["-dns01", NAME_SERVER, "-management", NAMES_API.removeprefix("http://")]
        names += ["-defaultIPv4", cluster.ingress.address, "-defaultIPv6=", "-http01=", "-https01=", "-tlsalpn01="]
        serve(cluster, "pebble-challtestsrv", *names)
        # Without the reuse of authorizations, every order tests the challenge.
        variables = ["PEBBLE_VA_NOSLEEP=1", "PEBBLE_AUTHZREUSE=0"]
        serve(cluster, "env", *variables, "pebble", "-config", folder / "pebble.json", "-dnsserver", NAME_SERVER)
        url = f"https://{HOST}:15000/roots/0"
        self.root.write_bytes(eventually("pebble", lambda: fetch(url, trusted=self.own_certificate)))

    def point(self, host: str, address: str) -> None:
        fetch(f"{NAMES_API}/clear-a", {"host": host})
        fetch(f"{NAMES_API}/add-a", {"host": host, "addresses": [address]})

    def dns_hook(self) -> Path:
        """A program for lego's DNS provider `exec`."""
        path = self.root.with_name("dns-hook")
        record = r'"{\"host\": \"$2\", \"value\": \"$3\"}"'
        path.write_text(f'#!/bin/sh\n[ "$1" != present ] || exec curl --silent --data {record} {NAMES_API}/set-txt\n')
        path.chmod(0o755)
        return path

    def issue_time(self, address: str, port: int, host: str) -> int:
        """When the server's certificate was issued; it must be pebble's, valid, and for that host name."""
        context = ssl.create_default_context(cafile=self.root)
        try:
            with (
                socket.create_connection((address, port), 10) as plain,
                context.wrap_socket(plain, server_hostname=host) as stream,
            ):
                return ssl.cert_time_to_seconds(str((stream.getpeercert() or {})["notBefore"]))
        except OSError as error:
            raise Failure(f"{host} has no valid certificate: {error}") from error


pebble_of = functools.cache(Pebble)
