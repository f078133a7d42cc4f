"""Which files of a project are uploaded. The rules are those of the Linux CLI, and both have the same test cases."""

import contextlib
import os
import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path

# pathspec applies a folder's pattern to all that is in it, which git does not. So each pattern and each path gets a
# last component, which also tells folders from files.
_FOLDER, _FILE, _EITHER = "/\0d", "/\0f", "/\0?"

_CLASSES = {
    "alnum": "0-9A-Za-z",
    "alpha": "A-Za-z",
    "blank": " \t",
    "cntrl": "\x01-\x1f\x7f",
    "digit": "0-9",
    "graph": '"-.0-~!',
    "lower": "a-z",
    "print": " -.0-~",
    "punct": '"-.:-@\\-`{-~![',
    "space": "\t-\r ",
    "upper": "A-Z",
    "xdigit": "0-9A-Fa-f",
}


def _without_classes(glob: str) -> str:
    """Spells out [:digit:] and the like, which pathspec lacks. Raises where git cannot read the pattern."""

    def spelled(found: re.Match[str]) -> str:
        if found[0] == "[":
            raise ValueError("the bracket is not closed")
        return re.sub(r"(?<=.)\[:(\w+):\]", lambda name: _CLASSES[name[1]], found[0])

    return re.sub(r"\\.|\[[!^]?\]?(?:\[:\w+:\]|[^\]])*\]|\[", spelled, glob)


def _as_bytes(text: str) -> str:
    """One character for each byte, since git's wildcards match bytes."""
    return os.fsencode(text).decode("latin-1")


class Patterns:
    """The lines of a .gitignore file in the folder `base`, which is an absolute path that ends with a slash."""

    def __init__(self, lines: Iterable[str], base: str) -> None:
        # The import is slow, and most commands do not need it.
        import pathspec

        self._base = base
        patterns: list[pathspec.Pattern] = []
        for line in lines:
            line = re.sub(r"(?<!\\)((?:\\\\)*) +$", r"\1", line.removesuffix("\r"))
            negation = "!" if line.startswith("!") else ""
            glob = line.removeprefix("!").removesuffix("/")
            if not glob or line.startswith("#"):
                continue
            glob = (glob if "/" in glob else f"**/{glob}") + ("/*" if glob.endswith("/**") else "")
            # git ignores a pattern that it cannot read.
            with contextlib.suppress(KeyError, ValueError, re.error):
                exact = negation + _without_classes(glob) + (_FOLDER if line.endswith("/") else _EITHER)
                patterns += pathspec.PathSpec.from_lines("gitignore", [exact], backend="simple").patterns
        self._spec = pathspec.PathSpec(patterns, backend="simple")

    @staticmethod
    def of(file: Path, folder: Path) -> "tuple[Patterns, ...]":
        # git does not follow links to its files.
        if not file.is_file() or file.name != ".godwitignore" and file.is_symlink():
            return ()
        text = file.read_bytes()
        # Windows PowerShell writes UTF-16.
        text = text.decode("utf-16", "replace").encode() if text.startswith(b"\xff\xfe") else text
        return (Patterns(text.removeprefix(b"\xef\xbb\xbf").decode("latin-1").split("\n"), _base(folder)),)

    def excludes(self, path: Path, is_folder: bool) -> bool | None:
        """None if no line matches."""
        relative = _as_bytes(path.as_posix().removeprefix(self._base))
        return self._spec.check_file(relative + (_FOLDER if is_folder else _FILE), separators=()).include


def _base(folder: Path) -> str:
    return folder.as_posix().rstrip("/") + "/"


def _verdict(files: tuple[Patterns, ...], path: Path, is_folder: bool) -> bool | None:
    return next((found for file in files if (found := file.excludes(path, is_folder)) is not None), None)


@dataclass(frozen=True)
class Rules:
    """The rules within one folder. Each tuple has the deepest file first."""

    is_project: bool = False
    own: tuple[Patterns, ...] = ()
    git: tuple[Patterns, ...] = ()

    @staticmethod
    def of_dataset(root: Path, exclude: Iterable[str]) -> "Rules":
        """Only the given lines apply. `root` is an absolute path."""
        return Rules(git=(Patterns(map(_as_bytes, exclude), _base(root)),))

    @staticmethod
    def of_project(root: Path) -> "Rules":
        """The rules of the repository above the folder `root`, which is an absolute path."""
        rules = Rules(is_project=True)
        chain = [root, *root.parents]
        top = next((index for index, folder in enumerate(chain) if (folder / ".git").exists()), None)
        if top is None:
            return rules
        git = Patterns.of(chain[top] / ".git/info/exclude", chain[top])
        for index in range(top, 0, -1):
            git = Patterns.of(chain[index] / ".gitignore", chain[index]) + git
            # A repository that ignores the project, such as one of a home folder, says nothing about its files.
            if _verdict(git, chain[index - 1], True):
                return rules
        return replace(rules, git=git)

    def entering(self, folder: Path) -> "Rules":
        if not self.is_project:
            return self
        own, git = (Patterns.of(folder / name, folder) for name in (".godwitignore", ".gitignore"))
        return replace(self, own=own + self.own, git=git + self.git)

    def asks_for(self, path: Path, is_folder: bool) -> bool:
        """Whether a line of .godwitignore includes it with `!`."""
        return _verdict(self.own, path, is_folder) is False

    def leaves_out_secrets(self, file: Path) -> bool:
        """Whether it is a .env file that no line names, so that the user may expect it in the job."""
        is_secret = self.is_project and file.name != ".git" and is_private(file, False)
        return is_secret and not _verdict(self.own + self.git, file, False)

    def excludes(self, path: Path, is_folder: bool) -> bool:
        if not self.is_project:
            return bool(_verdict(self.git, path, is_folder))
        if path.name == ".godwit":
            return True
        if (own := _verdict(self.own, path, is_folder)) is not None:
            return own
        return is_private(path, is_folder) or bool(_verdict(self.git, path, is_folder))


def is_private(path: Path, is_folder: bool) -> bool:
    """Whether it is a repository, a file of secrets or a Python environment."""
    if path.name in (".git", ".env") or path.name.startswith(".env."):
        return True
    return is_folder and any(os.path.lexists(path / name) for name in ("pyvenv.cfg", "conda-meta"))
