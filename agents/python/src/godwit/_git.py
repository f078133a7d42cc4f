"""Asks git which files belong to a repository."""

import os
import re
import subprocess
import sys
import unicodedata
from dataclasses import dataclass
from pathlib import Path


def _output(folder: Path, *arguments: str) -> str:
    # A git hook sets variables for its own repository. The monitor is a program that a repository could name.
    is_kept = re.compile("(?!GIT_)|GIT_CONFIG").match
    variables = {name: value for name, value in os.environ.items() if is_kept(name)}
    command = ["git", "-C", str(folder), "-c", "core.fsmonitor=false", *arguments]
    done = subprocess.run(command, env=variables, input=b"", capture_output=True, timeout=300, check=True)
    return done.stdout.decode(errors="replace")


def _paths(folder: Path, *options: str) -> list[str]:
    return _output(folder, "ls-files", "-z", *options).split("\0")[:-1]


def describe(folder: Path) -> str | None:
    """The newest tag with a number, the commits since, and the commit; None if there is none."""
    try:
        return _output(folder, "describe", "--tags", "--long", "--match", "*[0-9]*").strip()
    except (OSError, subprocess.SubprocessError):
        return None


@dataclass(frozen=True)
class Repository:
    """What git says about the files below `folder`."""

    folder: Path
    tracked: frozenset[str]
    ignored: frozenset[str]

    @staticmethod
    def at(folder: Path) -> "Repository | None":
        """None if git is not installed, or the folder is in no repository, or that ignores the folder itself."""
        try:
            listed = _paths(folder, "--others", "--ignored", "--exclude-standard", "--directory")
            tracked = _paths(folder, "--cached")
        except (OSError, subprocess.SubprocessError):
            return None
        ignored = {path.removesuffix("/") for path in listed}
        # git also lists a folder that has nothing but ignored files, and then those files.
        parents = {path.rpartition("/")[0] for path in ignored}
        return None if "." in ignored else Repository(folder, frozenset(tracked), frozenset(ignored - parents))

    def _name(self, path: Path) -> str:
        name = path.relative_to(self.folder).as_posix()
        # On macOS, git composes accents.
        return unicodedata.normalize("NFC", name) if sys.platform == "darwin" else name

    def tracks(self, path: Path) -> bool:
        return self._name(path) in self.tracked

    def ignores(self, path: Path) -> bool:
        return self._name(path) in self.ignored
