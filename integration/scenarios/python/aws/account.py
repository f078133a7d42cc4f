"""The emulated AWS account of the checks, and an image for it."""

import contextlib
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from cluster import Node
from expectations import eventually
from triggers.peers import ObjectStore

# Where `install` puts the emulators and the SDK.
INSTALLED = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache"), "godwit/aws")


class AWS(ObjectStore):
    url, bucket = "http://127.0.0.1:4566", "calls"

    def __init__(self, node: Node | str | None, folder: Path) -> None:
        super().__init__(node, folder)
        credentials = folder / "credentials"
        credentials.touch(0o600)
        credentials.write_text("[default]\naws_access_key_id = test\naws_secret_access_key = test\n")
        # The agent's section `aws`, without the budget.
        self.settings = {
            "credentials": str(credentials),
            "region": "us-east-1",
            "bucket": self.bucket,
            "repository": "127.0.0.1:4567/godwit",
            "lambdaRole": "arn:aws:iam::000000000000:role/godwit-calls",
            "batchQueue": "godwit",
            "endpoint": self.url,
            "python": str(INSTALLED / "sdk/bin/python"),
        }

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        namespace = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]
        python = INSTALLED / "emulators/bin/python"
        with self.serving(*namespace, python, Path(__file__).with_name("emulator.py"), self.folder):
            eventually("the emulators", lambda: self.objects() == [], seconds=60)
            yield

    def objects(self) -> list[str]:
        return re.findall("<Key>(.*?)<", self.s3("GET", "?list-type=2"))

    def requests(self, action: str) -> int:
        """How many `invocations`, `submitjob` or `terminatejob` have arrived."""
        log = self.folder / "requests"
        return log.read_text().split().count(action) if log.exists() else 0

    def programs(self, word: str) -> list[str]:
        """The processes of the emulated sandboxes that have `word` as an argument."""
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if word in (process / "cmdline").read_text().split("\0") and (process / "root/.godwit").exists():
                    found.append(process.name)
        return found


def shell_root(root: Path) -> Path:
    """A root file system with this machine's shell and a few programs, in which /bin is a link as in Debian."""
    names = ("sh", "basename", "cat", "head", "id", "ln", "ls", "mkdir", "sleep", "tr")
    programs = [f"/usr/bin/{name}" for name in names]
    for path in {*programs, *re.findall(r"(/\S+) \(", subprocess.check_output(["ldd", *programs], text=True))}:
        (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, root / path[1:])
    (root / "bin").symlink_to("/usr/bin")
    return root
