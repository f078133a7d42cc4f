"""The objects in S3 through which an attempt gets its files, and returns its logs and its result."""

import contextlib
import io
import os
import shlex
import shutil
import tarfile
import tempfile
from pathlib import PurePosixPath
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

from .account import Account, code_of
from .attempt import Attempt, Failed

# The supervisor may write these, and read `input`.
WRITTEN = ("stdout", "stderr", "result", "exit")
# The largest object of a single PUT.
OBJECT_BYTES = 5 * 10**9
LOG_BYTES = 17 << 20
RESULT_FILES = 100_000
DEFAULTS = ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/tmp"]


class Exchange:
    """Each attempt has keys of its own, so one that was given up cannot disturb the next."""

    def __init__(self, attempt: Attempt, account: Account) -> None:
        self.attempt, self.s3 = attempt, account.client("s3")
        self.prefix = "/".join(["godwit", *attempt.call["attempt"]])

    def place(self, name: str) -> dict[str, str]:
        return {"Bucket": self.attempt.settings["bucket"], "Key": f"{self.prefix}/{name}"}

    def add_working_directory(self) -> None:
        """Like a container runtime, creates the folder if the image lacks it."""
        folder = self.attempt.work
        for name in PurePosixPath(os.path.normpath(self.attempt.call["directory"])).parts[1:]:
            if (folder := folder / name).is_symlink() or folder.is_file():
                return
            folder.mkdir(exist_ok=True)

    def send(self, valid_seconds: float) -> str:
        """Uploads the files and the command, and returns the one URL that the supervisor needs."""

        def url(method: str, name: str) -> str:
            return str(self.s3.generate_presigned_url(method, self.place(name), int(valid_seconds)))

        call = self.attempt.call
        if not call["arguments"]:
            raise Failed("neither the function nor its image says which program to run; give it a `command`")
        if "=" in call["arguments"][0]:
            raise Failed("in AWS, the name of a program cannot have a `=`; start it from a shell")
        variables = dict(text.partition("=")[::2] for text in DEFAULTS + call["environment"])
        lines = [f"{name}_url={shlex.quote(url('put_object', name))}" for name in WRITTEN]
        lines += [f"directory={shlex.quote(call['directory'])}", f"seconds={call['seconds']:.3f}"]
        lines += [f"variables=({shlex.join(f'{name}={value}' for name, value in variables.items())})"]
        lines += [f"arguments=({shlex.join(call['arguments'])})"]
        settings = "\n".join(lines).encode()
        with tempfile.TemporaryFile(dir=self.attempt.folder) as file:
            with tarfile.open(fileobj=file, mode="w") as archive:
                entry = tarfile.TarInfo(".godwit/call")
                entry.size = len(settings)
                archive.addfile(entry, io.BytesIO(settings))
                for path in sorted(self.attempt.work.iterdir()):
                    if path.name != "tmp":
                        archive.add(path, f".godwit/root/{path.name}")
                    elif path.is_dir() and not path.is_symlink():
                        for inner in sorted(path.iterdir()):
                            archive.add(inner, inner.name)
            if file.tell() > OBJECT_BYTES:
                raise Failed("its files have more than 5 GB")
            file.seek(0)
            self.s3.put_object(**self.place("input"), Body=file)
        return url("get_object", "input")

    def get(self, name: str, **options: str) -> dict[str, Any] | None:
        try:
            return dict(self.s3.get_object(**self.place(name), **options))
        except ClientError as error:
            if code_of(error) not in ("NoSuchKey", "InvalidRange"):
                raise
            return None

    def fetch_logs(self) -> bool:
        """Appends what is new, and returns whether the supervisor has ever written a log."""
        is_alive = False
        for name in ("stdout", "stderr"):
            with (self.attempt.folder / name).open("ab") as log:
                # A range of an empty object is invalid, so it would look like a missing one.
                found = self.get(name, **({"Range": f"bytes={log.tell()}-"} if log.tell() else {}))
                is_alive = is_alive or bool(found or log.tell())
                if found:
                    with contextlib.closing(found["Body"]) as body:
                        log.write(body.read(LOG_BYTES - log.tell()) if log.tell() < LOG_BYTES else b"")
        return is_alive

    def outcome(self) -> dict[str, Any] | None:
        """What the supervisor has reported last of all, as changes of the status."""
        if not (found := self.get("exit")):
            return None
        word, _, rest = found["Body"].read(300).decode(errors="replace").strip().partition(" ")
        outcome: dict[str, Any] = {"ended": found["LastModified"].timestamp()}
        if word == "code" and rest.isascii() and rest.isdigit() and int(rest) < 256:
            return outcome | {"exitCode": int(rest)}
        if word == "timeout":
            return outcome | {"hasTimedOut": True}
        return outcome | {"error": "".join(filter(str.isprintable, rest))}

    def fetch_result(self) -> dict[str, str]:
        """Replaces work/ with the result, and returns a warning as a change of the status.

        The user's program can write this archive itself, and the agent reads the folder as root. So only folders and
        plain files are made.
        """
        if not (found := self.get("result")):
            raise Failed("its result is missing from the bucket")
        if 3 * found["ContentLength"] > shutil.disk_usage(self.attempt.folder).free:
            raise Failed("its node has no room for its result")
        shutil.rmtree(self.attempt.work, ignore_errors=True)
        self.attempt.work.mkdir()
        output, skipped = self.attempt.work / "godwit/output", 0
        output.mkdir(parents=True)
        with tarfile.open(fileobj=found["Body"], mode="r|") as archive:
            for count, entry in enumerate(archive):
                name = PurePosixPath(entry.name)
                if count > RESULT_FILES or name.is_absolute() or ".." in name.parts or len(name.parts) > 100:
                    raise Failed(f"its result has more than {RESULT_FILES} files, or a path that cannot be stored")
                if entry.isdir():
                    (output / name).mkdir(parents=True, exist_ok=True)
                    (output / name).chmod(entry.mode & 0o755 | 0o700)
                elif entry.isreg() and not entry.issparse() and (content := archive.extractfile(entry)):
                    (output / name).parent.mkdir(parents=True, exist_ok=True)
                    with (output / name).open("wb") as file:
                        shutil.copyfileobj(content, file)
                    (output / name).chmod(entry.mode & 0o755 | 0o600)
                else:
                    skipped += 1
        # The status that follows says that these files are complete.
        for path in (output, *output.rglob("*")):
            descriptor = os.open(path, os.O_RDONLY)
            os.fsync(descriptor)
            os.close(descriptor)
        warning = f"Links and special files do not return from AWS ({skipped} are left out)."
        return {"warning": warning} if skipped else {}

    def withdraw(self) -> None:
        """The supervisor kills its program when it misses its input."""
        self.s3.delete_object(**self.place("input"))

    def delete(self) -> None:
        """What this leaves after an error is for the bucket's lifecycle rule."""
        with contextlib.suppress(BotoCoreError, ClientError):
            for name in ("input", *WRITTEN):
                self.s3.delete_object(**self.place(name))
