"""MinIO, SeaweedFS and Orthanc on the loopback of one node, with update checks and telemetry off."""

import contextlib
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import quote

from cluster import Cluster, Node
from expectations import Failure, eventually

# Where `install` puts MinIO and SeaweedFS.
PROGRAMS = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "godwit/object-stores/bin")
KEY, SECRET = "godwit", "godwit-test-password"


class Server:
    """A program in the network namespace of a node, which keeps its data between starts."""

    url: str

    def __init__(self, node: Node | str | None, folder: Path) -> None:
        """A string names a machine of `integration/harness/sites` that has no agent; None is the scenario itself."""
        self.folder = folder
        if node is None:
            self.enter = []
        elif isinstance(node, Node):
            self.enter = ["nsenter", f"--net=/proc/{node.process}/ns/net"]
        else:
            self.enter = ["nsenter", f"--net=/run/netns/{os.environ['GODWIT_SITES']}-{node}"]
        folder.mkdir()

    def run(self, *words: object, data: bytes = b"") -> str:
        done = subprocess.run([*self.enter, *map(str, words)], input=data, capture_output=True, timeout=120, check=False)
        if done.returncode != 0:
            raise Failure(f"{words[0]} exited with {done.returncode}: {(done.stdout + done.stderr)[-500:]!r}")
        return done.stdout.decode()

    def curl(self, path: str, *words: object, data: bytes = b"") -> str:
        return self.run("curl", "-sS", "--noproxy", "*", "--fail-with-body", *words, self.url + path, data=data)

    def allow(self, cluster: Cluster) -> None:
        """Nodes connect to their own addresses for a user's work only if an administrator allows it."""
        cluster.admin("access", "addresses", "add", self.url.removeprefix("http://"))

    @contextlib.contextmanager
    def serving(self, *words: object, **variables: str) -> Iterator[None]:
        """Ends it with SIGKILL, as a power cut would."""
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), "TMPDIR": str(self.folder)} | variables
        with (self.folder / "log").open("a") as log:
            command = [*self.enter, *map(str, words)]
            with subprocess.Popen(command, cwd=self.folder, env=environment, stdout=log, stderr=log) as process:
                try:
                    yield
                finally:
                    process.kill()


class ObjectStore(Server):
    """Has one bucket."""

    bucket = "inbox"

    def login(self, secret: str = SECRET) -> str:
        return f"AWS_ACCESS_KEY_ID={KEY}\nAWS_SECRET_ACCESS_KEY={secret}\nAWS_ENDPOINT_URL={self.url}\n"

    def s3(self, verb: str, path: str, *words: object, data: bytes = b"") -> str:
        signature = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", f"{KEY}:{SECRET}"]
        headers = ["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "-H", "Content-Type: application/octet-stream"]
        body = ["--data-binary", "@-"] if verb in ("PUT", "POST") else []
        return self.curl(f"/{self.bucket}{path}", "-X", verb, *signature, *headers, *body, *words, data=data)

    def put(self, key: str, data: bytes) -> None:
        self.s3("PUT", "/" + quote(key), data=data)

    def await_bucket(self) -> None:
        def is_writable() -> bool:
            with contextlib.suppress(Failure):
                self.s3("PUT", "")
            self.put("ready", b"ready")
            return True

        eventually("the bucket", is_writable, seconds=90)


class MinIO(ObjectStore):
    url = "http://127.0.0.1:9000"

    @contextlib.contextmanager
    def running(self, webhook: str = "", token: str = "") -> Iterator[None]:
        variables = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET}
        variables |= {"MINIO_UPDATE": "off", "MINIO_CALLHOME_ENABLE": "off", "MINIO_BROWSER": "off"}
        if webhook:
            target = {"ENABLE": "on", "ENDPOINT": webhook, "AUTH_TOKEN": token}
            variables |= {f"MINIO_NOTIFY_WEBHOOK_{key}_GODWIT": value for key, value in target.items()}
        address = self.url.removeprefix("http://")
        with self.serving(PROGRAMS / "minio", "server", "--address", address, "data", **variables):
            self.await_bucket()
            if webhook:
                queue = "<Queue>arn:minio:sqs::GODWIT:webhook</Queue><Event>s3:ObjectCreated:*</Event>"
                rule = f"<NotificationConfiguration><QueueConfiguration>{queue}</QueueConfiguration>"
                self.s3("PUT", "?notification=", data=f"{rule}</NotificationConfiguration>".encode())
            yield


class SeaweedFS(ObjectStore):
    url = "http://127.0.0.1:8333"

    @contextlib.contextmanager
    def running(self, webhook: str = "", token: str = "") -> Iterator[None]:
        (self.folder / "data").mkdir(exist_ok=True)
        target = f'[notification.webhook]\nenabled = true\nendpoint = "{webhook}"\nbearer_token = "{token}"\n'
        (self.folder / "notification.toml").write_text(target if webhook else "")
        options = "-dir=data -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=64"
        options += " -volume.max=64 -filer.localSocket=filer.sock -s3 -s3.port.iceberg=0 -s3.localSocket=s3.sock"
        with self.serving(
            PROGRAMS / "weed", "server", *options.split(), AWS_ACCESS_KEY_ID=KEY, AWS_SECRET_ACCESS_KEY=SECRET
        ):
            self.await_bucket()
            yield


class Orthanc(Server):
    url = "http://127.0.0.1:8042"
    PATIENT = "Quillfeather"

    def get(self, path: str) -> object:
        return json.loads(self.curl(path, "--user", f"{KEY}:{SECRET}"))

    @contextlib.contextmanager
    def running(self, stable_age: int, dicomweb: bool = False) -> Iterator[None]:
        settings = {"StorageDirectory": "data", "Plugins": [], "StableAge": stable_age, "RemoteAccessAllowed": False}
        settings |= {"AuthenticationEnabled": True, "RegisteredUsers": {KEY: SECRET}}
        if dicomweb:
            settings |= {"Plugins": ["/usr/share/orthanc/plugins/libOrthancDicomWeb.so"]}
        (self.folder / "orthanc.json").write_text(json.dumps(settings))
        with self.serving("/usr/sbin/Orthanc", "orthanc.json"):
            eventually("Orthanc", lambda: self.get("/system"))
            yield

    def send(self, study: int, image: int, address: str = "127.0.0.1") -> None:
        """Sends an image without pixels by C-STORE, as a scanner does."""
        tags = {
            "(0008,0016) UI": "=SecondaryCaptureImageStorage",
            "(0008,0018) UI": f"[2.25.{study}.1.{image}]",
            "(0010,0010) PN": f"[{self.PATIENT}^Ada]",
            "(0010,0020) LO": f"[{self.PATIENT}]",
            "(0020,000d) UI": f"[2.25.{study}]",
            "(0020,000e) UI": f"[2.25.{study}.1]",
        }
        text, file = self.folder / "image.txt", self.folder / "image.dcm"
        text.write_text("".join(f"{tag} {value}\n" for tag, value in tags.items()))
        self.run("dump2dcm", "+te", text, file)
        self.run("storescu", "-aec", "ORTHANC", address, 4242, file)
