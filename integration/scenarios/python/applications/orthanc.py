"""OrthancBehindLogin: a user publishes Debian's Orthanc, with DICOM for one address and its page behind the login."""

import json
import socket
from typing import Any

from cluster import Cluster, Service
from expectations import Failure, eventually, expect, expect_equal
from isolation.tenants import enrol
from services.routes import access_log, get, login_server, own_address, sign_in, status
from services.server_images import image
from triggers.peers import Orthanc
from web.server import create_token

DICOM_PORT, HTTP_PORT = 4242, 8042
DATA = "/var/lib/orthanc/db"


def describe(cluster: Cluster, scanners: str) -> Service:
    """Orthanc has no login of its own, so only the route protects it."""
    settings = {"StorageDirectory": DATA, "RemoteAccessAllowed": True, "AuthenticationEnabled": False}
    pacs = cluster.service("pacs")
    pacs.document = {
        "service": "pacs",
        "image": image(cluster, "orthanc"),
        "port": HTTP_PORT,
        "health": {"http": "/system"},
        "resources": {"cpus": 0.5, "memory": "256MiB"},
        "files": [{"text": json.dumps(settings), "to": "/etc/orthanc/orthanc.json"}],
        "volumes": [{"name": "pacs", "to": DATA}],
        "route": [
            {"host": pacs.endpoint.host, "tls": "cluster", "login": {"accounts": ["radiology"]}},
            {"tcp": DICOM_PORT, "port": DICOM_PORT, "allow": scanners},
        ],
    }
    return pacs


def prepare(cluster: Cluster) -> None:
    """Does the administrator's part. ada is a radiologist, and eve is not."""
    storage = cluster.folder / "storage"
    storage.mkdir()
    cluster.admin("volume", "storage", "set", "disk", storage, "--site", "north", "--user-limit", "8GiB")
    cluster.admin("access", "ports", "add", DICOM_PORT)
    cluster.admin("account", "set", "radiology", "--add-member", "ada")
    enrol(cluster, "eve")


def read(pacs: Service, path: str, headers: dict[str, str]) -> Any:
    reply = get(pacs, path, headers)
    expect_equal(f"the status of {path}", reply.status, 200)
    return json.loads(reply.body)


def is_accepted(scanner: Orthanc, address: str, number: int) -> bool:
    try:
        scanner.send(1, number, address)
    except Failure:
        return False
    return True


def archive(cluster: Cluster) -> None:
    """A scanner stores images by DICOM, only a radiologist sees them after signing in, and an update keeps them."""
    prepare(cluster)
    address, scanner = cluster.ingress.address, Orthanc(None, cluster.folder / "scanner")
    with login_server(cluster) as web:
        cluster.godwit("volume", "create", "pacs", "--quota", "1GiB")
        pacs = describe(cluster, own_address(cluster))
        pacs.apply()
        eventually("the refusal of a stranger", lambda: status(pacs, "/patients", {}) == 401)
        for number in (1, 2, 3):
            scanner.send(1, number, address)

        expect_equal("the status of plain HTTP", get(pacs, "/patients", secure=False).status, 308)
        with socket.socket() as probe:
            expect(probe.connect_ex((address, HTTP_PORT)), "Orthanc's own HTTP port is open on the node")
        eve = web.with_token(create_token(cluster, "eve")["secret"])
        eve.ask("POST", "route-sessions", {"host": pacs.endpoint.host}, status=403)

        session = web.signed_in(cluster.godwit("web", "--link", web.url, user="ada").strip())
        ada = sign_in(pacs, web, session, "/app/explorer.html")
        expect(b"Orthanc Explorer" in get(pacs, "/app/explorer.html", ada).body, "the page is not Orthanc's")
        (patient,) = read(pacs, "/patients?expand", ada)
        expect_equal("the patient", patient["MainDicomTags"]["PatientID"], Orthanc.PATIENT)
        files = {name: get(pacs, f"/instances/{name}/file", ada).body for name in read(pacs, "/instances", ada)}
        expect_equal("the number of DICOM files", sum(file[128:132] == b"DICM" for file in files.values()), 3)

        def logged() -> set[tuple[str, str]]:
            return {(entry.get("user", ""), entry["path"]) for entry in access_log(pacs)}

        eventually("the reader in the access log", lambda: ("ada", "/patients") in logged())

        # The update also takes the scanner off the list.
        pacs.document["route"][1]["allow"] = "198.51.100.0/24"
        pacs.apply(2)
        eventually("the refusal of the scanner", lambda: not is_accepted(scanner, address, 1))
        expect(not is_accepted(scanner, address, 4), "an image from another address was accepted")
        kept = {name: get(pacs, f"/instances/{name}/file", ada).body for name in read(pacs, "/instances", ada)}
        expect_equal("the images after the update", kept, files)


CHECKS = (archive,)
