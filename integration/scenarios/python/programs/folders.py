"""Compares folders byte for byte."""

import hashlib
import stat
from collections.abc import Collection
from pathlib import Path

# The type, permissions, size and digest of each path.
Listing = dict[str, str]


def describe(path: Path, has_content: bool = True) -> str:
    mode = path.lstat().st_mode
    if not (stat.S_ISREG(mode) and has_content):
        return stat.filemode(mode)
    content = path.read_bytes()
    return f"{stat.filemode(mode)}, {len(content)} bytes, {hashlib.sha256(content).hexdigest()[:16]}"


def listing(folder: Path, varying: Collection[str]) -> Listing:
    names = [str(path.relative_to(folder)) for path in folder.rglob("*")]
    return {name: describe(folder / name, name not in varying) for name in names}


def differences(found: Listing, wanted: Listing) -> dict[str, str]:
    return {
        name: f"{found.get(name, 'missing')}; undisturbed: {wanted.get(name, 'missing')}"
        for name in sorted(found | wanted)
        if found.get(name) != wanted.get(name)
    }
