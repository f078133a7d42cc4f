"""Checks of `godwit image build`, and of `image: {build}` in job files."""

import json
import os

from cluster import Cluster
from delivery.repositories import GitServer, Repository
from expectations import eventually, expect, expect_equal
from projects.workstation import Project, python_project

DOCKERFILE = """
    FROM python:3.12-slim AS plain
    ARG WORD=none
    COPY text /text
    RUN echo $WORD >> /text
    CMD ["cat", "/text"]
    FROM plain AS broken
    RUN exit 9
"""
SERVE = ["sh", "-c", "cat /text; exec sleep 999"]


def context(cluster: Cluster, name: str) -> Project:
    files = {f"{name}/Dockerfile": DOCKERFILE, f"{name}/text": "one "}
    return python_project(cluster, name, files)


def image(folder: Project, word: str) -> dict[str, object]:
    return {"build": folder.name, "target": "plain", "args": {"WORD": word}}


def expect_log(folder: Project, kind: str, name: str, text: str) -> None:
    eventually(f"'{text}' from {name}", lambda: text in folder.godwit(kind, "logs", name)[0], seconds=60)


def workflow(cluster: Cluster) -> None:
    """Each job of a workflow gets its own image, equal ones are built once, and a plan builds and uploads nothing."""
    folder = context(cluster, "flow")
    jobs = [{"name": name, "image": image(folder, name[0])} for name in ("a1", "a2", "b")]
    folder.write({"flow.yaml": json.dumps({"workflow": "flow", "jobs": jobs})})
    expect("would first be built" in folder.godwit("job", "plan", "flow.yaml")[1], "the plan names no build")
    expect("~flow-" not in folder.godwit("dataset", "list", "--personal")[0], "the plan has made a dataset")
    folder.godwit("job", "submit", "flow.yaml", "--wait")
    for job in ("a1", "a2", "b"):
        expect_equal(f"the output of {job}", folder.godwit("job", "logs", f"flow.{job}")[0], f"one {job[0]}\n")
    expect_equal("the number of builds", len(folder.builds()), 2)


def schedule(cluster: Cluster) -> None:
    """A schedule keeps its image when another is built from the folder; a named image is its last build."""
    folder = context(cluster, "timed")
    cluster.jobs.append("timed")
    folder.write({"job.yaml": json.dumps({"name": "timed", "image": image(folder, "a"), "schedule": "R//PT2S"})})
    folder.godwit("job", "submit", "job.yaml")
    folder.godwit("image", "build", "timed", "--target", "plain", "--build-arg", "WORD=b")
    runs = json.loads(folder.godwit("job", "list", "--all", "--output", "json")[0])["jobs"]
    last = max(int(job["name"][6:-1]) for job in runs if job["name"].startswith("timed["))
    expect_log(folder, "job", f"timed[{last + 2}]", "one a")
    for word in "aba":
        folder.godwit("image", "build", "timed", "--name", "named", "--target", "plain", "--build-arg", f"WORD={word}")
        expect_equal("the named image's text", folder.godwit("run", "dataset://named")[0], f"one {word}\n")
    folder.godwit("dataset", "create", "tables", "timed")
    errors = folder.godwit("image", "build", "timed", "--name", "tables", status=1)[1]
    expect("holds no image" in errors, f"an image went into a dataset of other files: {errors}")


def service(cluster: Cluster) -> None:
    """A service gets a new version only when its files change; a function is built too."""
    folder = context(cluster, "shop")
    folder.write({"shop.yaml": json.dumps({"service": "shop", "image": image(folder, "a"), "command": SERVE})})
    folder.godwit("service", "plan", "shop.yaml")
    expect_equal("the builds of a plan", folder.builds(), [])
    folder.godwit("service", "apply", "shop.yaml", "--wait")
    expect("unchanged" in folder.godwit("service", "apply", "shop.yaml")[0], "an unchanged service was updated")
    folder.write({"shop/text": "two "})
    expect("image" in folder.godwit("service", "plan", "shop.yaml")[0], "the plan names no change")
    folder.godwit("service", "apply", "shop.yaml", "--wait")
    expect_log(folder, "service", "shop", "two a")
    folder.godwit("service", "remove", "shop")
    command = ["sh", "-c", "cp /text $TMP_OUTPUT_DIR/text"]
    folder.write({"f.yaml": json.dumps({"function": "copy", "image": image(folder, "a"), "command": command})})
    folder.godwit("function", "apply", "f.yaml")
    expect_equal("the number of builds", len(folder.builds()), 2)
    folder.godwit("function", "remove", "copy")


def touched_folder(cluster: Cluster) -> None:
    """New times or another umask in an uploaded folder update no service, stack or function; new content does."""
    folder = python_project(cluster, "touched", {"site/text": "one"})
    keys = {"image": "docker://python:3.12-slim", "command": SERVE, "files": [{"from": "site", "to": "/site"}]}
    member = {"image": "python:3.12-slim", "command": SERVE, "volumes": ["./site:/site:ro"], "restart": "always"}
    folder.write({"s.yaml": json.dumps({"service": "alone"} | keys), "f.yaml": json.dumps({"function": "call"} | keys)})
    folder.write({"compose.yaml": json.dumps({"services": {"web": member}})})

    def unchanged() -> list[bool]:
        files = (("service", "s.yaml"), ("function", "f.yaml"), ("service", "compose.yaml"))
        return ["unchanged" in folder.godwit(kind, "apply", name)[0] for kind, name in files]

    expect_equal("what the first application leaves", unchanged(), [False] * 3)
    for name in ("site", "site/text"):
        os.utime(folder.folder / name, (1_600_000_000, 1_600_000_000))
    (folder.folder / "site/text").chmod(0o664)
    expect_equal("what new times leave", unchanged(), [True] * 3)
    folder.write({"site/text": "two"})
    expect_equal("what new content leaves", unchanged(), [False] * 3)
    (folder.folder / "site/text").chmod(0o755)
    expect_equal("what an executable bit leaves", unchanged(), [False] * 3)
    for kind, name in (("service", "alone"), ("function", "call"), ("service", "touched")):
        folder.godwit(kind, "remove", name)


def same_node(cluster: Cluster) -> None:
    """The builds of a folder stay on the node that has their layer cache, and its jobs run there."""
    folder = context(cluster, "cached")
    for word in "abcde":
        folder.godwit("image", "build", "cached", "--name=cached", "--target", "plain", "--build-arg", f"WORD={word}")
    nodes = [job["node"] for job in folder.builds()]
    expect_equal("the nodes of the builds", nodes, nodes[:1] * 5)
    for number in range(5):
        folder.godwit("run", "--name", f"near-{number}", "dataset://cached", "--", "true")
        explanation = folder.godwit("job", "explain", f"near-{number}")[0]
        expect(f"Goes to {nodes[0]}, which has built its image" in explanation, explanation)


def compose(cluster: Cluster) -> None:
    """Compose's `build` works with and without `image`, and a failed build applies no service."""
    folder = context(cluster, "stack")
    folder.write({"stack/Other.Dockerfile": "FROM python:3.12-slim\nRUN echo other > /text\n"})
    text = f"""
        x-kept: &kept {{restart: always, command: {json.dumps(SERVE)}}}
        services:
          front: {{build: {{context: stack, dockerfile: Other.Dockerfile}}, <<: *kept}}
          back: {{image: lab/back, build: {{context: stack, target: TARGET, args: [WORD=b]}}, <<: *kept}}
          worker: {{image: lab/back, <<: *kept}}
    """
    folder.write({"compose.yaml": text.replace("TARGET", "broken")})
    errors = folder.godwit("service", "apply", "compose.yaml", status=1)[1]
    expect("exit 9" in errors.splitlines()[-1], f"the step is not named: {errors}")
    expect("front" not in folder.godwit("service", "list")[0], "a service was applied")
    folder.write({"compose.yaml": text.replace("TARGET", "plain")})
    folder.godwit("service", "apply", "compose.yaml", "--wait")
    for name, printed in {"front": "other", "back": "one b", "worker": "one b"}.items():
        expect_log(folder, "service", f"stack-{name}", printed)
    folder.godwit("service", "remove", "stack")


def from_git(cluster: Cluster) -> None:
    """A branch is built once for each commit."""
    folder, server = python_project(cluster, "tools", {}), GitServer(cluster, "projects")
    repository = Repository(server, "tools")
    with server.running():
        images = []
        for version in ("1", None, "2"):
            if version:
                repository.commit(version)
            images.append(folder.godwit("image", "build", f"{repository.url}#main")[0])
    expect(images[0] == images[1] != images[2], f"the images are {images}")
    expect_equal("the number of builds", len(folder.builds()), 2)
