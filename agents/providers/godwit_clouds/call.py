"""What the agent gives one run of a provider, and the ways in which the run can fail."""

import base64
import difflib
import math
import re
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

# Less than the default timeout of a program, so that the reason of a slow call is reported.
WAIT_SECONDS = 90


class Refused(Exception):
    """Repeating the call would not help."""


class Busy(Exception):
    """The call may succeed later, or may have had an effect."""


class Values:
    """The settings of a provider, or the options of a class."""

    def __init__(self, environment: Mapping[str, str], kind: str, names: Sequence[str]) -> None:
        prefix = f"MACHINE_{kind.upper()}_"
        known = {re.sub("([a-z0-9])([A-Z])", r"\1_\2", name).upper(): name for name in names}
        self.kind = kind
        self.values: dict[str, str] = {}
        for variable, value in environment.items():
            key = variable.removeprefix(prefix)
            if key == variable:
                continue
            if key not in known:
                written = re.sub("_(.)", lambda match: match[1].upper(), key.lower())
                choices = difflib.get_close_matches(written, names, 1) or names
                raise Refused(f"there is no {kind} '{written}'; write {' or '.join(choices)}")
            self.values[known[key]] = value

    def get(self, name: str, default: str = "") -> str:
        return self.values.get(name) or default

    def require(self, name: str, example: str, pattern: str = ".+") -> str:
        value = self.get(name)
        if not re.fullmatch(pattern, value):
            raise Refused(f"the {self.kind} '{name}' is {repr(value) if value else 'missing'}; write {example}")
        return value

    def flag(self, name: str, default: bool = False) -> bool:
        return self.require(name, "true or false", "true|false") == "true" if self.get(name) else default

    def count(self, name: str, default: int) -> int:
        return int(self.require(name, "a number such as 4", "[1-9][0-9]{0,5}")) if self.get(name) else default

    def mebibytes(self, name: str) -> int | None:
        if not self.get(name):
            return None
        text = self.require(name, "a size such as 40GiB", r"[1-9][0-9]{0,6}(\.[0-9]+)? ?[MGT]i?B")
        number, unit = text.rstrip(" MGTiB"), text.lstrip("0123456789. ")
        factor: int = (1024 if "i" in unit else 1000) ** (2 + "MGT".index(unit[0]))
        return math.ceil(float(number) * factor / 2**20)

    def gibibytes(self, name: str) -> int | None:
        size = self.mebibytes(name)
        return None if size is None else math.ceil(size / 1024)


class Call:
    """The environment of one run."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self.environment = environment
        self.secrets: list[str] = []
        self.deadline = time.monotonic() + WAIT_SECONDS

    def __getitem__(self, name: str) -> str:
        value = self.environment.get(f"MACHINE_{name}")
        if value is None:
            raise Refused(f"MACHINE_{name} is not set; name this program in a provider's file, and let Godwit run it")
        return value

    def settings(self, *names: str) -> Values:
        return Values(self.environment, "setting", [*names, "credentials", "endpoint", "caFile", "python"])

    def options(self, *names: str) -> Values:
        return Values(self.environment, "option", [*names, "image", "disk", "package", "packageSha256"])

    def ca_file(self, settings: Values) -> str | None:
        if not settings.get("caFile"):
            return None
        path = Path(self["FOLDER"], settings.get("caFile"))
        if not path.is_file():
            raise Refused(f"{path} is not a file; correct the setting 'caFile'")
        return str(path)

    def credentials(self, settings: Values, example: str) -> str:
        path = Path(self["FOLDER"], settings.require("credentials", example))
        try:
            if path.stat().st_mode & 0o077:
                raise Refused(f"others have access to the credentials; chmod 600 {path}")
            return path.read_text(errors="replace")
        except OSError as error:
            raise Refused(f"{path}: {error.strerror}; correct the setting 'credentials'") from None

    def user_data(self) -> str:
        text = Path(self["CLOUD_INIT_FILE"]).read_text()
        # Word by word, because an error may quote a part of the text, or escape its line ends.
        self.secrets += [encoded(text), *(word for word in text.split() if len(word) >= 16)]
        return text

    def without_secrets(self, text: str) -> str:
        for secret in filter(None, self.secrets):
            text = text.replace(secret, "[secret]")
        return " ".join(text.split())

    def wait(self, subject: str, is_done: Callable[[], bool]) -> None:
        delay = 0.02
        while not is_done():
            if time.monotonic() > self.deadline:
                raise Busy(f"{subject} is still in progress")
            time.sleep(delay)
            delay = min(2 * delay, 2)


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
