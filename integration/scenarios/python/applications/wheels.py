"""The wheels that the Django application in `fixtures/notes` needs."""

import hashlib
import os
import subprocess
from pathlib import Path

from paths import REPOSITORY

APPLICATION = REPOSITORY / "integration/fixtures/notes"
REQUIREMENTS = APPLICATION / "app/requirements.txt"
VERSION = hashlib.sha256(REQUIREMENTS.read_bytes()).hexdigest()[:16]
FOLDER = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "godwit" / f"django-{VERSION}"
WHEELS = FOLDER / "wheels"


def download() -> None:
    """Needs PyPI, so it runs before a scenario enters its network namespaces."""
    if (FOLDER / "complete").exists():
        return
    subprocess.run(["/usr/bin/python3", "-m", "venv", "--clear", FOLDER], check=True)
    options = ["--quiet", "--disable-pip-version-check", "--only-binary", ":all:", "--dest", WHEELS]
    subprocess.run([FOLDER / "bin/pip", "download", *options, "--requirement", REQUIREMENTS], check=True)
    (FOLDER / "complete").touch()


if __name__ == "__main__":
    download()
