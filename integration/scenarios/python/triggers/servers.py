"""TriggerServers: the cases in which real servers lose, repeat or invent events."""

import contextlib
import re
import tarfile
import zipfile
from collections.abc import Callable, Iterator

from cluster import Cluster
from expectations import eventually, expect, note
from triggers.copier import WORKER, Copier
from triggers.peers import KEY, PROGRAMS, SECRET, MinIO, Orthanc, SeaweedFS, Server

Store = MinIO | SeaweedFS


def versions(cluster: Cluster, store: Store, name: str) -> None:
    copier = Copier(cluster, name, s3="s3://inbox/in", login=name, suffix=".txt")
    with contextlib.ExitStack() as stack:
        with store.running():
            cluster.godwit("secret", "set", name, text=store.login("wrong"))
            expect("403" in copier.apply(status=4), "a wrong key was accepted")
            cluster.godwit("secret", "set", name, text=store.login())
            # More than a page, so that the wanted keys are on the second.
            store.s3("PUT", "/in/0-[1-1100].other")
            stack.enter_context(copier)
            upload = re.findall("<UploadId>(.*?)<", store.s3("POST", "/in/parts.txt?uploads="))[0]
            headers = store.s3("PUT", f"/in/parts.txt?partNumber=1&uploadId={upload}", "--include", data=b"parts")
            keys = ("a b+c.txt", "d/ä&<%41.txt")
            for key in ("in/folder.txt/", "inside.txt", *(f"in/{key}" for key in keys)):
                store.put(key, b"" if key.endswith("/") else b"one")
            for key in keys:
                copier.await_result(key, b"one")
            store.put(f"in/{keys[0]}", b"one")
            tags = b"<Tagging><TagSet><Tag><Key>done</Key><Value>yes</Value></Tag></TagSet></Tagging>"
            store.s3("PUT", "/in/a%20b%2Bc.txt?tagging=", data=tags)
            copier.expect_calls(2)

            tag = re.findall(r"(?i)etag: (\S+)", headers)[0]
            parts = f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{tag}</ETag></Part>"
            store.s3("POST", f"/in/parts.txt?uploadId={upload}", data=f"{parts}</CompleteMultipartUpload>".encode())
            store.put(f"in/{keys[0]}", b"two")
            copier.await_result("parts.txt", b"parts")
            copier.await_result(keys[0], b"two")
        eventually("the outage in `function show`", lambda: copier.trigger().get("error"))
        with store.running():
            # These arrive while nothing lists or listens.
            leader = cluster.leader()
            leader.kill()
            store.s3("PUT", "/in/burst-[1-20].txt")
            leader.start()
            for number in range(1, 21):
                copier.await_result(f"burst-{number}.txt")
            copier.expect_calls(24)


@contextlib.contextmanager
def web_server(cluster: Cluster, name: str) -> Iterator[Server]:
    web = Server(cluster.nodes[WORKER], cluster.folder / f"{name}-web")
    web.url = "http://127.0.0.1:8480"
    options = ["--listen", "127.0.0.1:8480", "--url", web.url, "--pages", web.folder]
    options += ["--ca", cluster.folder / "ca/ca.crt", "--agent", cluster.nodes[WORKER].address]
    (web.folder / "index.html").touch()
    with web.serving(cluster.programs.resolve() / "godwit-web", *options):
        eventually("godwit-web", lambda: web.curl("/", "--include"))
        yield web


def webhook(cluster: Cluster, store: Store, name: str) -> None:
    token = cluster.godwit("token", "create", name, "--role", "read").strip()
    cluster.godwit("secret", "set", name, text=store.login())
    path = f"/api/v1/functions/{name}/events"
    with (
        web_server(cluster, name) as web,
        store.running(web.url + path, token),
        Copier(cluster, name, s3="s3://inbox/in", login=name, interval="1d") as copier,
    ):
        eventually("the first listing", lambda: copier.trigger().get("lastListingUnixSeconds"))
        store.put("in/first", b"first")
        copier.await_result("first", b"first")
        for _ in range(5):
            web.curl(path, "-H", f"Authorization: Bearer {token}", "--data", '{"Key": "inbox/in/invented"}')
        status = web.run("curl", "-s", "--noproxy", "*", "-o/dev/null", "-w%{http_code}", "-d{}", web.url + path)
        expect(status == "401", f"an event without a token got {status}")
        # Ceph can send a token only as a basic password.
        web.curl(path, "--user", f"anybody:{token}", "--data", "{}")
        store.put("in/second", b"second")
        copier.await_result("second", b"second")
        expect(len(copier.show("--limit", 10)["calls"]) == 2, "repeated or invented events started calls")


def with_store(kind: type[Store], check: Callable[[Cluster, Store, str], None], text: str) -> Callable[[Cluster], None]:
    name = f"{kind.__name__.lower()}-{check.__name__}"

    def run(cluster: Cluster) -> None:
        if not PROGRAMS.exists():
            return note("not tried: run integration/scenarios/python/triggers/install")
        store = kind(cluster.nodes[WORKER], cluster.folder / name)
        store.allow(cluster)
        return check(cluster, store, name)

    run.__name__, run.__doc__ = name, text
    return run


def studies(cluster: Cluster) -> None:
    """A study counts when it is stable, again after a late image, and also when Orthanc omits `StableStudy`."""
    orthanc = Orthanc(cluster.nodes[WORKER], cluster.folder / "orthanc")
    orthanc.allow(cluster)
    copier = Copier(cluster, "studies", dicom=orthanc.url, login="orthanc")

    def await_images(*counts: int) -> None:
        def found() -> list[int]:
            return sorted(len(zipfile.ZipFile(file).namelist()) for file in copier.results.glob("[!.]*/copy"))

        eventually(f"results with {counts} images", lambda: found() == list(counts))

    with contextlib.ExitStack() as stack:
        with orthanc.running(stable_age=3600):
            cluster.godwit("secret", "set", "orthanc", text=f"{KEY}:wrong")
            expect("401" in copier.apply(status=4), "a wrong password was accepted")
            cluster.godwit("secret", "set", "orthanc", text=f"{KEY}:{SECRET}\n")
            stack.enter_context(copier)
            for study, image in ((1, 1), (2, 1), (1, 2), (2, 2)):
                orthanc.send(study, image)
            copier.expect_calls(0)
            expect(copier.trigger().get("unfinished") == "2", str(copier.trigger()))
        eventually("the outage in `function show`", lambda: copier.trigger().get("error"))
        with orthanc.running(stable_age=1):
            await_images(2, 2)
            orthanc.send(1, 1)
            orthanc.send(2, 3)
            await_images(2, 3)
            copier.expect_calls(3)
        commands = ("job list --all", "function show studies", "function explain studies", "audit export")
        texts = [run(*command.split()) for command in commands for run in (cluster.godwit, cluster.admin)]
        texts += [(node.folder / "agent.log").read_text() for node in cluster.nodes.values()]
        expect(orthanc.PATIENT.lower() not in "".join(texts).lower(), "the patient's name is shown")


def dicomweb(cluster: Cluster) -> None:
    """With Orthanc's DICOMweb plug-in, a study counts when it has settled, and again only after a late image."""
    orthanc = Orthanc(cluster.nodes[WORKER], cluster.folder / "dicomweb")
    orthanc.allow(cluster)
    url = f"{orthanc.url}/dicom-web"
    copier = Copier(cluster, "dicomweb", dicomweb=url, login="pacs", settle="1h", existing="skip")

    def images() -> list[bytes]:
        with tarfile.open(copier.await_result("2.25.2")) as archive:
            return [archive.extractfile(member).read() for member in archive]

    with orthanc.running(stable_age=3600, dicomweb=True):
        cluster.godwit("secret", "set", "pacs", text=f"{KEY}:wrong")
        expect("401" in copier.apply(status=1), "a wrong password was accepted")
        cluster.godwit("secret", "set", "pacs", text=f"{KEY}:{SECRET}\n")
        said = Copier(cluster, "mistaken", dicomweb=orthanc.url, login="pacs").apply(status=4)
        expect("/dicom-web" in said, said)
        orthanc.send(1, 1)
        filtered = Copier(cluster, "filtered", dicomweb=f"{url}?StudyDate=20270101-", login="pacs", settle="0s")
        with copier, filtered:
            orthanc.send(2, 1)
            orthanc.send(2, 2)
            copier.expect_calls(0)
            copier.document["trigger"]["settle"] = "1s"
            copier.apply()
            expect(len(images()) == 2, "the study is incomplete")
            orthanc.send(2, 3)
            eventually("the late image", lambda: len(images()) == 3)
            originals = [file.read_bytes() for file in orthanc.folder.glob("data/*/*/*")]
            expect(all(image in originals for image in images()), "an image has changed")
            orthanc.send(3, 1)
            cluster.nodes[WORKER].kill()
            cluster.nodes[WORKER].start()
            copier.await_result("2.25.3")
            copier.expect_calls(3)
            filtered.expect_calls(0)


CHECKS = [studies, dicomweb]
for store in (MinIO, SeaweedFS):
    CHECKS += [
        with_store(store, versions, "Odd keys, folders, parts, tags, equal content, an outage and a burst."),
        with_store(store, webhook, "With a day between listings, the server's webhook makes an object prompt."),
    ]
