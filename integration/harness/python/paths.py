"""Where the checks find the files of the repository."""

from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]
WORKLOADS = REPOSITORY / "integration/fixtures/workloads"
