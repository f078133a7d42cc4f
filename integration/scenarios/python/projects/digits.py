"""A scikit-learn project with local wheels, which both clients run."""

import json
import os
import shutil
import subprocess
from pathlib import Path

from expectations import expect

REQUIREMENT = "scikit-learn==1.5.2"
WHEELS = Path(os.environ.get("XDG_CACHE_HOME", Path.home() / ".cache")) / "godwit" / REQUIREMENT
PROGRAM = """\
import json, pathlib, pickle
from sklearn.datasets import load_digits
from sklearn.model_selection import train_test_split
from sklearn.svm import SVC

x, x_test, y, y_test = train_test_split(*load_digits(return_X_y=True), random_state=0)
model = SVC(gamma=0.001).fit(x, y)
accuracy = model.score(x_test, y_test)
print(f"accuracy {accuracy:.3f}")
results = pathlib.Path("results")
results.mkdir(exist_ok=True)
(results / "model.pkl").write_bytes(pickle.dumps(model))
(results / "metrics.json").write_text(json.dumps({"accuracy": accuracy}))
"""


def download() -> None:
    """Needs PyPI, so it runs before a scenario enters its network namespaces."""
    if (WHEELS / "complete").exists():
        return
    subprocess.run(["/usr/bin/python3", "-m", "venv", "--clear", WHEELS], check=True)
    options = ["--quiet", "--disable-pip-version-check", "--only-binary", ":all:", "--dest", WHEELS / "wheels"]
    subprocess.run([WHEELS / "bin/pip", "download", *options, REQUIREMENT], check=True)
    (WHEELS / "complete").touch()


def write(folder: Path) -> None:
    """`python train.py` then writes `results`."""
    shutil.copytree(WHEELS / "wheels", folder / "wheels")
    (folder / "requirements.txt").write_text(f"--no-index\n--find-links wheels\n{REQUIREMENT}\n")
    (folder / "train.py").write_text(PROGRAM)


def expect_results(folder: Path) -> None:
    accuracy = json.loads((folder / "results/metrics.json").read_text())["accuracy"]
    expect(accuracy > 0.98, f"the model's accuracy is {accuracy}")
    expect(b"sklearn.svm" in (folder / "results/model.pkl").read_bytes(), "the model is not one of scikit-learn")


if __name__ == "__main__":
    download()
