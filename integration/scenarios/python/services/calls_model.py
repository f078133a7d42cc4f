"""FunctionModel: the example of `using/warm-functions.md`, with its files as they are printed there.

GODWIT_EMBED names a folder that was filled as the example fills /srv/embed.
"""

import json
import os
import re

from cluster import Cluster, python_root, user_folder
from expectations import eventually, expect, note
from paths import REPOSITORY

PAGE = REPOSITORY / "agents/docs/using/warm-functions.md"
TEXTS = {
    "bird": "The godwit flies from Alaska to New Zealand.",
    "wader": "A shorebird migrates across the Pacific.",
    "tax": "The tax return is due in May.",
}


def allow_model(cluster: Cluster, folder: str) -> int:
    """Maps the user to the Unix user who has installed a model, perhaps in a closed home, and returns that."""
    owner = os.stat(folder).st_uid
    cluster.allow_paths(unix_user=owner)
    cluster.admin("access", "paths", "add", folder)
    return owner


def example(cluster: Cluster) -> None:
    """Texts become embeddings, in which those of similar texts are close; also after the model has slept."""
    if not (model := os.environ.get("GODWIT_EMBED")):
        note("not tried: GODWIT_EMBED is not set; `integration/test model` sets it")
        return
    user_folder(cluster.folder / "vectors", allow_model(cluster, model))
    page = PAGE.read_text().replace("/data/", f"{cluster.folder}/").replace("after: 5m", "after: 2s")
    page = page.replace("/srv/embed", model).replace("python:3.11-slim", f"{{rootfs: {python_root(cluster)}}}")
    page = page.replace("mounts: [", "mounts: [{source: /usr, target: /usr, readOnly: true}, ")
    for text, name in re.findall(r"```\w+\n(# (\S+)\n.*?)```", page, re.DOTALL):
        (cluster.folder / name).write_text(text)
    texts = cluster.folder / "texts"
    texts.mkdir()
    cluster.godwit("service", "apply", cluster.folder / "embedder.yaml", "--wait", "--timeout", "80s")
    cluster.godwit("function", "apply", cluster.folder / "embed.yaml")
    vectors = {}
    for name, text in TEXTS.items():
        (texts / f"{name}.txt").write_text(text)
        result = cluster.folder / f"vectors/{name}.txt/result.json"
        eventually(f"the embedding of {name}", result.exists)
        vectors[name] = json.loads(result.read_text())
    near, far = (sum(a * b for a, b in zip(vectors["bird"], vectors[name], strict=True)) for name in ("wader", "tax"))
    expect(len(vectors["bird"]) == 384 and near > far + 0.2, f"the similarities are {near:.2f} and {far:.2f}")
    eventually("its sleep", lambda: cluster.ask("service", "show", "embedder")["service"]["state"] == "asleep")
    again = json.loads(cluster.godwit("function", "call", "embed", texts / "bird.txt"))
    expect(again == vectors["bird"], "the woken model gives another embedding")


CHECKS = (example,)
