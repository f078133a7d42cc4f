"""What decides a project's environment besides its own files."""

import contextlib
from pathlib import Path

from . import _git


def origin(folder: Path) -> dict[str, str]:
    """The query parameters with which the server learns it."""
    version = _git.describe(folder)
    return ({"gitVersion": version} if version else {}) | _workspace(folder)


def _workspace(folder: Path) -> dict[str, str]:
    for top in folder.parents:
        member = folder.relative_to(top).as_posix()
        marks = {f'source = {{ {kind} = "{member}" }}' for kind in ("editable", "virtual")}
        with contextlib.suppress(OSError):
            if marks.intersection((top / "uv.lock").read_text("utf-8", errors="replace").splitlines()):
                return {"workspace": str(top), "member": member}
    return {}
