"""Which files of a project are uploaded. The rules are those of the Linux CLI, and both have the same test cases."""

import contextlib
import os
import re
import sys
import unicodedata
from collections.abc import Iterable
from dataclasses import dataclass, replace
from pathlib import Path

from ._errors import Error
from ._git import Repository

_CLASSES = {
    "alnum": "0-9A-Za-z",
    "alpha": "A-Za-z",
    "blank": r" \t",
    "cntrl": r"\x00-\x1f\x7f",
    "digit": "0-9",
    "graph": "!-~",
    "lower": "a-z",
    "print": " -~",
    "punct": r"!-/:-@\[-`{-~",
    "space": r" \t\n\r",
    "upper": "A-Z",
    "xdigit": "0-9A-Fa-f",
}
_NOTHING = "(?!)"
# A class, a range or one byte within brackets.
_MEMBER = re.compile(r"\[:([^]]*):\]|(\\?.)(?:-(\\.|[^]]))?", re.DOTALL)


def _bracket(glob: str) -> tuple[str, str]:
    """Translates what follows a `[`, and returns the rest of the pattern with it."""
    is_negated, members = glob.startswith(("!", "^")), ""
    glob = glob[is_negated:]
    while not (members and glob.startswith("]")):
        if not (found := _MEMBER.match(glob)) or found[1] not in (None, *_CLASSES):
            return _NOTHING, ""
        if found[1]:
            members += _CLASSES[found[1]]
        else:
            first, last = found[2][-1], (found[3] or found[2])[-1]
            members += f"{re.escape(first)}-{re.escape(max(first, last))}"
        glob = glob[found.end() :]
    return f"(?!/)[{'^' * is_negated}{members}]", glob[1:]


def _expression(glob: str) -> str:
    """The regular expression for a pattern that begins at its folder; a malformed one matches nothing, as in git."""
    names: list[list[str]] = [[]]
    while glob:
        letter, glob = glob[0], glob[1:]
        if letter == "[":
            token, glob = _bracket(glob)
        elif letter == "\\":
            token, glob = re.escape(glob[:1]) or _NOTHING, glob[1:]
        else:
            token = {"*": "[^/]*", "?": "[^/]"}.get(letter, re.escape(letter))
        if token == "/":
            names.append([])
        else:
            names[-1].append(token)
    parts = ["(?:.*/)?" if len(name) > 1 and set(name) == {"[^/]*"} else "".join(name) + "/" for name in names]
    # `a/**` matches what is in `a`, but not `a`.
    return "".join(parts[:-1]) + (parts[-1][:-1] if parts[-1].endswith("/") else ".+")


def _as_bytes(text: str) -> str:
    """One character for each byte, since git's wildcards match bytes. On macOS, git also composes accents."""
    text = unicodedata.normalize("NFC", text) if sys.platform == "darwin" else text
    return text.encode(errors="replace").decode("latin-1")


class Patterns:
    """The lines of a .gitignore file in the folder `base`, which is an absolute path that ends with a slash."""

    def __init__(self, lines: Iterable[str], base: str) -> None:
        self._base = base
        # The expression, whether it excludes, and whether it is only for folders. The last line wins, and comes first.
        self._patterns: list[tuple[re.Pattern[str], bool, bool]] = []
        for line in lines:
            line = re.sub(r"(?<!\\)((?:\\\\)*) +$", r"\1", _as_bytes(line).removesuffix("\r"))
            glob = line.removeprefix("!").removesuffix("/")
            if glob and not line.startswith("#"):
                expression = _expression(glob.removeprefix("/") if "/" in glob else f"**/{glob}")
                self._patterns.insert(0, (re.compile(expression, re.DOTALL), line[0] != "!", line[-1] == "/"))

    @staticmethod
    def of(file: Path, folder: Path) -> "tuple[Patterns, ...]":
        # git does not follow links to its files.
        if not file.is_file() or file.name != ".godwitignore" and file.is_symlink():
            return ()
        text = file.read_bytes()
        if file.name != ".godwitignore" and text[:1] < b"\xfe":
            # git matches bytes in any encoding. Windows PowerShell appends UTF-16 to its files without a mark.
            lines = text.replace(b"\0", b"").decode("utf-8-sig", "replace")
        else:
            lines = _decoded(text, file).replace("\r\n", "\n")
        # A carriage return can be part of a pattern, as in Icon[\r], so it ends lines only if nothing else does.
        return (Patterns(lines.split("\n" if "\n" in lines else "\r"), _base(folder)),)

    def excludes(self, path: Path, is_folder: bool) -> bool | None:
        """None if no line matches."""
        relative = _as_bytes(path.as_posix().removeprefix(self._base))
        for expression, excludes, is_for_folders in self._patterns:
            if (is_folder or not is_for_folders) and expression.fullmatch(relative):
                return excludes
        return None


def _decoded(text: bytes, file: Path) -> str:
    with contextlib.suppress(UnicodeError):
        if "\0" not in (decoded := text.decode("utf-16" if text[:1] >= b"\xfe" else "utf-8-sig")):
            return decoded
    raise Error(f"{file} is not UTF-8 text; save the file as UTF-8")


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
    root: Path | None = None
    # Without git, and in an ignored folder that .godwitignore includes, the patterns of `git` decide.
    repository: Repository | None = None

    @staticmethod
    def of_dataset(root: Path, exclude: Iterable[str]) -> "Rules":
        """Only the given lines apply, and the rule for credentials. `root` is an absolute path."""
        return Rules(git=(Patterns(exclude, _base(root)),))

    @staticmethod
    def of_project(root: Path) -> "Rules":
        """The rules of the repository above the folder `root`, which is an absolute path."""
        rules = Rules(is_project=True, root=root)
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
        return replace(rules, git=git, repository=Repository.at(root))

    def entering(self, folder: Path) -> "Rules":
        if not self.is_project:
            return self
        own, git = (Patterns.of(folder / name, folder) for name in (".godwitignore", ".gitignore"))
        if folder != self.root and (folder / ".git").exists():
            # The rules of an outer repository do not apply in an inner one.
            return replace(self, own=own + self.own, git=git, repository=Repository.at(folder))
        is_known = self.repository and not self.repository.ignores(folder)
        return replace(self, own=own + self.own, git=git + self.git, repository=self.repository if is_known else None)

    def _git_ignores(self, path: Path, is_folder: bool) -> bool:
        if path.parent == self.root and path.name in _ENVIRONMENT_FILES:
            return False
        return self.repository.ignores(path) if self.repository else bool(_verdict(self.git, path, is_folder))

    def may_hide_data(self, path: Path, is_folder: bool) -> bool:
        """Whether only git's rules leave a path out, and it does not belong to a tool."""
        is_tools = path.name.startswith(".") or path.name in ("__pycache__", "node_modules")
        is_named = _verdict(self.own, path, is_folder) is not None
        return self.is_project and not (is_tools or is_named or is_private(path, is_folder))

    def asks_for(self, path: Path, is_folder: bool) -> bool:
        """Whether a line of .godwitignore includes it with `!`."""
        return _verdict(self.own, path, is_folder) is False

    def leaves_out_secrets(self, path: Path, is_folder: bool) -> bool:
        """Whether it holds credentials and no line names it, so that the user may expect it in the upload."""
        is_expected = is_credential(path) and not (self.is_project and path.name == ".git")
        return is_expected and not _verdict(self.own + self.git, path, is_folder)

    def excludes(self, path: Path, is_folder: bool) -> bool:
        if not self.is_project:
            named = _verdict(self.git, path, is_folder)
            return is_credential(path) if named is None else named
        if path.name == ".godwit":
            return True
        if (own := _verdict(self.own, path, is_folder)) is not None:
            return own
        if self.repository and self.repository.tracks(path):
            return False
        return is_private(path, is_folder) or self._git_ignores(path, is_folder)


# The files that decide a project's environment, although templates of .gitignore name them.
_ENVIRONMENT_FILES = {".python-version", "requirements.txt", "uv.lock", "poetry.lock", "pdm.lock", "Pipfile.lock"}
_ENVIRONMENT_FILES |= {"pylock.toml", "pixi.lock", "conda-lock.yml", "renv.lock", "Manifest.toml"}
# The command line and the web page have the same list.
_CREDENTIALS = {".git", ".env", ".ssh", ".aws", ".kube", ".gnupg", ".netrc", ".git-credentials", ".pypirc", ".pgpass"}
_CREDENTIALS |= {".s3cfg", "id_rsa", "id_ecdsa", "id_ed25519"}


def is_credential(path: Path) -> bool:
    """Whether a file or folder of this name usually holds passwords or keys."""
    return path.name in _CREDENTIALS or path.name.startswith(".env.")


def is_private(path: Path, is_folder: bool) -> bool:
    """Whether it holds credentials or a Python environment."""
    if is_credential(path):
        return True
    return is_folder and any(os.path.lexists(path / name) for name in ("pyvenv.cfg", "conda-meta"))
