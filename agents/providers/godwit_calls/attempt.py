"""The folder that the agent and this program share for one attempt."""

import hashlib
import json
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

# The time beyond the program's limit for copying its files. The agent's budget counts the same.
TRANSFER_SECONDS = 60


class Failed(Exception):
    """The attempt has no result. The text is shown to its owner, and names no input file."""


class Cancelled(Failed):
    """The agent has asked to stop the attempt."""


def digest(*parts: object) -> str:
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()[:40]


class Attempt:
    """The agent writes call.json, work/ and cancel. This program writes status.json, the logs and the result."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.work = folder, folder / "work"
        self.call: dict[str, Any] = json.loads((folder / "call.json").read_bytes())
        self.settings: dict[str, str] = {key: value or "" for key, value in self.call["settings"].items()}
        path = folder / "status.json"
        self.status: dict[str, Any] = json.loads(path.read_bytes()) if path.exists() else {}

    @property
    def is_cancelled(self) -> bool:
        return (self.folder / "cancel").exists()

    def require_wanted(self) -> None:
        if self.is_cancelled:
            raise Cancelled("it was cancelled")

    def record(self, **changes: object) -> None:
        """Makes the changes durable, so that a later run does not repeat what they describe."""
        if self.status | changes == self.status:
            return
        self.status |= changes
        with (self.folder / "status.new").open("w") as file:
            json.dump(self.status, file)
            file.flush()
            os.fsync(file.fileno())
        (self.folder / "status.new").replace(self.folder / "status.json")

    def polls(self, until: float) -> Iterator[None]:
        """Yields at once and then ever more rarely, until that time has passed or the attempt is cancelled."""
        began = time.monotonic()
        while True:
            self.require_wanted()
            yield
            if time.time() > until:
                return
            wake = time.monotonic() + min(0.5 + (time.monotonic() - began) / 20, 10)
            while time.monotonic() < wake and not self.is_cancelled:
                time.sleep(0.1)
