"""RabbitMQ and moto's SQS on the loopback of one node."""

import contextlib
import json
import subprocess
from collections.abc import Iterator, Sequence
from pathlib import Path
from urllib.parse import quote

from cluster import Cluster
from expectations import eventually, expect
from triggers.peers import KEY, SECRET, Server

HERE = Path(__file__).parent
# An ID, or None for a message without one, and a body.
Message = tuple[str | None, bytes]


class RabbitMQ(Server):
    url = "amqp://127.0.0.1:5672"
    tls_url = "amqps://127.0.0.1:5671"

    def __init__(self, node: str | None, folder: Path) -> None:
        super().__init__(node, folder)
        self.certificate = folder / "broker.pem"
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-keyout", folder / "broker.key"]
        names = ["-subj", "/CN=broker", "-addext", "subjectAltName=IP:127.0.0.1"]
        self.run("openssl", "req", "-x509", *key, *names, "-out", self.certificate)
        settings = {
            "listeners.tcp.1": "127.0.0.1:5672",
            "listeners.ssl.1": "127.0.0.1:5671",
            "ssl_options.certfile": self.certificate,
            "ssl_options.keyfile": folder / "broker.key",
            "distribution.listener.interface": "127.0.0.1",
            "default_user": KEY,
            "default_pass": SECRET,
        }
        (folder / "rabbitmq.conf").write_text("".join(f"{name} = {value}\n" for name, value in settings.items()))
        (folder / "plugins").write_text("[].\n")

    def allow(self, cluster: Cluster) -> None:
        for url in (self.url, self.tls_url):
            cluster.admin("access", "addresses", "add", url.partition("://")[2])

    def login(self, password: str = SECRET) -> str:
        return f"{KEY}:{password}\n"

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        files = {"CONFIG_FILE": "rabbitmq.conf", "CONF_ENV_FILE": "none", "ENABLED_PLUGINS_FILE": "plugins"}
        files |= {"MNESIA_BASE": "data", "LOG_BASE": "logs"}
        variables = {f"RABBITMQ_{name}": str(self.folder / file) for name, file in files.items()}
        variables |= {"RABBITMQ_NODENAME": "rabbit@localhost", "ERL_EPMD_ADDRESS": "127.0.0.1", "LANG": "C.UTF-8"}
        # With this variable the script becomes the server, so that SIGKILL reaches it.
        variables["RUNNING_UNDER_SYSTEMD"] = "true"
        with contextlib.ExitStack() as stack:
            # Erlang would otherwise start one that outlives the server.
            stack.enter_context(self.serving("epmd", "-address", "127.0.0.1"))
            eventually("epmd", lambda: self.run("epmd", "-names"))
            stack.enter_context(self.serving("/usr/lib/rabbitmq/bin/rabbitmq-server", **variables))
            eventually("RabbitMQ", lambda: self.run("ss", "-Hltn", "sport = :5672"), seconds=180)
            command = [*self.enter, "/usr/bin/python3", "-I", HERE / "amqp_client.py", KEY, SECRET]
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
            self.client = stack.enter_context(subprocess.Popen(command, text=True, **pipes))
            yield

    def ask(self, queue: str, **order: object) -> int:
        print(json.dumps({"queue": queue} | order), file=self.client.stdin, flush=True)
        answer = self.client.stdout.readline()
        expect(answer, "the sender has failed")
        return int(answer)

    def create(self, queue: str, kind: str = "classic") -> str:
        """Returns the queue's URL."""
        self.ask(queue, kind=kind)
        return f"{self.url}/{quote(queue, safe='')}"

    def send(self, queue: str, messages: Sequence[Message]) -> list[str | None]:
        """Returns the IDs of the messages."""
        self.ask(queue, messages=[(identifier, body.hex()) for identifier, body in messages])
        return [identifier for identifier, _ in messages]

    def count(self, queue: str) -> int:
        """Unacknowledged messages count only once their consumer has gone."""
        return self.ask(queue)


class SQS(Server):
    url = "http://127.0.0.1:9324"

    def key(self, user: str) -> list[str]:
        return json.loads((self.folder / "keys.json").read_text())[user]

    def login(self, password: str = "") -> str:
        identifier, secret = self.key("reader")
        return f"AWS_ACCESS_KEY_ID={identifier}\nAWS_SECRET_ACCESS_KEY={password or secret}\n"

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        with_clouds = HERE.parents[2] / "stages/providers/with-clouds"
        python = subprocess.run([with_clouds, "--python"], capture_output=True, text=True, check=True).stdout.strip()
        variables = {"AWS_EC2_METADATA_DISABLED": "true", "INITIAL_NO_AUTH_ACTION_COUNT": "0"}
        with self.serving(python, "-I", HERE / "sqs_server.py", self.url.rpartition(":")[2], **variables):
            eventually("moto", (self.folder / "keys.json").exists, seconds=120)
            yield

    def ask(self, action: str, **parameters: object) -> dict:
        signature = ["--aws-sigv4", "aws:amz:us-east-1:sqs", "--user", ":".join(self.key("sender"))]
        headers = ["-H", "Content-Type: application/x-amz-json-1.0", "-H", f"X-Amz-Target: AmazonSQS.{action}"]
        return json.loads(self.curl("/", *signature, *headers, "--data-binary", "@-", data=json.dumps(parameters).encode()))

    def queue_url(self, queue: str) -> str:
        return f"{self.url}/123456789012/{queue}"

    def create(self, queue: str) -> str:
        self.ask("CreateQueue", QueueName=queue)
        return self.queue_url(queue)

    def send(self, queue: str, messages: Sequence[Message]) -> list[str | None]:
        """SQS chooses the IDs itself."""
        url = self.queue_url(queue)
        return [self.ask("SendMessage", QueueUrl=url, MessageBody=body.decode())["MessageId"] for _, body in messages]

    def count(self, queue: str) -> int:
        names = ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible"]
        counts = self.ask("GetQueueAttributes", QueueUrl=self.queue_url(queue), AttributeNames=names)["Attributes"]
        return sum(int(counts[name]) for name in names)
