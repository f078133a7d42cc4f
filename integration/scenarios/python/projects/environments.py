"""ProjectEnvironments: a project gets what its own tools would install, from its site's mirror."""

import functools
import hashlib
import json
import os
import shutil
import subprocess

from cluster import Cluster
from delivery.repositories import GitServer, Repository
from expectations import expect, expect_equal
from images.jobs import restart
from images.package_index import mirror_setting, serve_index, wheel, write
from laptops.laptop import laptop_of
from projects.workstation import Project, python_project

PROJECT = "[project]\nname = 'fit'\nversion = '1'\nrequires-python = '>=3.11'\ndependencies = ['served']\n"
SETUPTOOLS = "[build-system]\nrequires = ['setuptools', 'setuptools-scm']\nbuild-backend = 'setuptools.build_meta'\n"
SERVED = "import served; print(served.VERSION)"
SUMS = 'for name; do sha256sum $(python -c "import $name; print($name.__file__[:-2])")bin | cut -c-64; done'
UV_LOCK = """version = 1
requires-python = ">=3.11"

[[package]]
name = "fit"
version = "1"
source = { virtual = "." }
dependencies = [{ name = "served" }]

[package.metadata]
requires-dist = [{ name = "served" }]

[[package]]
name = "served"
version = "1"
source = { registry = "https://pypi.org/simple" }
wheels = [{ url = "https://files.pythonhosted.org/served-1-py3-none-any.whl", hash = "sha256:DIGEST" }]
"""


@functools.cache
def use_mirror(cluster: Cluster) -> None:
    for name in cluster.nodes:
        restart(cluster, name, mirror_setting(cluster))


def project(cluster: Cluster, name: str, files: dict[str, str]) -> Project:
    use_mirror(cluster)
    return python_project(cluster, name, files)


def python(folder: Project, code: str) -> str:
    return folder.run("--", "python", "-c", code)[0].strip()


def uv_lock(cluster: Cluster) -> None:
    """A lock file that names PyPI decides although the mirror has a newer version, and a stale one fails."""
    digest = hashlib.sha256((serve_index(cluster)[0] / "served/served-1-py3-none-any.whl").read_bytes()).hexdigest()
    folder = project(cluster, "locked", {"pyproject.toml": PROJECT, "uv.lock": UV_LOCK.replace("DIGEST", digest)})
    expect_equal("the version", python(folder, SERVED), "1")
    expect_equal("the version with uv run", folder.run("--", "uv", "run", "python", "-c", SERVED)[0], "1\n")
    expect_equal("the number of builds", len(folder.builds()), 1)
    member = folder.workstation.project("locked/member", {"pyproject.toml": PROJECT})
    lock = folder.read("uv.lock")
    folder.write({"uv.lock": lock + 'source = { editable = "member" }\n'})
    errors = " ".join(member.run("--", "true", status=1)[1].split())
    expect("--workdir /project/member" in errors, f"a member of a workspace gets no remedy: {errors}")
    folder.write({"uv.lock": lock, "pyproject.toml": PROJECT.replace("['served']", "[]")})
    errors = folder.run("--", "true", status=1)[1]
    expect("needs to be updated" in errors, f"the stale lock file is not named: {errors}")


def added_package(cluster: Cluster) -> None:
    """An added requirement becomes a layer of its own, and a removed one is gone."""
    folder = project(cluster, "growing", {})
    code = "import importlib.util as u; print(*(name for name in ('served', 'dulwich') if u.find_spec(name)))"
    for names, is_added in (("served", False), ("served dulwich", True), ("dulwich", False)):
        folder.write({"requirements.txt": names.replace(" ", "\n")})
        output, errors = folder.run("--", "python", "-c", code)
        expect_equal("the packages", (output.strip(), "continues from the last" in errors), (names, is_added))


def added_bytes(cluster: Cluster) -> None:
    """Added layers are compressed until they are too large for that, and the packages arrive whole in both cases."""
    folder = project(cluster, "sized", {})
    contents = {"first": b"1", "text": b"word " * (2 << 20), "noise": os.urandom(129 << 20), "last": b"4"}
    digests, sizes = {}, {}
    for name, data in contents.items():
        ((path, content),) = wheel(name, data=data).items()
        write(serve_index(cluster)[0] / name, {path.removeprefix("wheels/"): content})
        digests[name] = hashlib.sha256(data).hexdigest()
        folder.write({"requirements.txt": "\n".join(digests)})
        output = folder.run("--", "sh", "-c", SUMS, "sh", *digests)[0]
        expect_equal("the installed data", output.split(), list(digests.values()))
        datasets = json.loads(folder.godwit("dataset", "list", "--personal", "--output", "json")[0])["datasets"]
        (image,) = (found["versions"][0] for found in datasets if found["name"].endswith("~sized-image"))
        sizes[name] = int(image["sizeBytes"])
    expect(sizes["text"] - sizes["first"] < 1 << 20, f"10 MiB of text were not compressed: {sizes}")
    expect(sizes["noise"] - sizes["first"] > 139 << 20, f"the large image still has compressed layers: {sizes}")


def local_source(cluster: Cluster) -> None:
    """A dependency from a folder is never taken from the index, and an edit of it builds nothing."""
    files = {
        "pyproject.toml": PROJECT + "[tool.uv.sources]\nserved = {path = 'libs/own', editable = true}\n",
        "libs/own/pyproject.toml": SETUPTOOLS + "[project]\nname = 'served'\nversion = '0.1'\n",
    }
    folder = project(cluster, "sources", files)
    for word in ("mine", "edited"):
        folder.write({"libs/own/served.py": f"VERSION = '{word}'"})
        expect_equal("the package", python(folder, SERVED), word)
    expect_equal("the number of builds", len(folder.builds()), 1)


def version_and_list(cluster: Cluster) -> None:
    """A package has its version from git and its generated file, and a change of its list builds it again."""
    text = "[project]\nname = 'fit'\ndynamic = ['version', 'dependencies']\n"
    text += "[tool.setuptools.dynamic]\ndependencies = {file = ['deps.txt']}\n"
    text += "[tool.setuptools_scm]\nversion_file = 'src/fit/_version.py'\n"
    files = {"pyproject.toml": SETUPTOOLS + text, "src/fit/__init__.py": "from ._version import version"}
    folder = project(cluster, "tagged", files)
    script = "git init -q; git add .; git -c user.name=a -c user.email=a@example.org commit -qm one; git tag v1.2.0"
    subprocess.run(folder.workstation.as_user(folder.folder, "sh", "-ec", script), check=True)
    for version in (1, 2):
        folder.write({"deps.txt": f"served=={version}\n"})
        expect_equal("the versions", python(folder, f"import fit; print(fit.version); {SERVED}"), f"1.2.0\n{version}")


def version_from_elsewhere(cluster: Cluster) -> None:
    """The version from git reaches the build of a git URL, and that of the Python client."""
    text = SETUPTOOLS + "[project]\nname = 'fit'\ndynamic = ['version']\n[tool.setuptools_scm]\n"
    files = {"pyproject.toml": text, "src/fit.py": ""}
    command = ["python", "-c", "import importlib.metadata as m; print('is', m.version('fit').partition('+')[0])"]
    folder, server = project(cluster, "remote", files), GitServer(cluster, "versions")
    repository = Repository(server, "fit")
    shutil.rmtree(repository.folder)
    shutil.copytree(folder.folder, repository.folder)
    repository.git("init", "--initial-branch=main")
    repository.git("add", "--all")
    repository.git("commit", "--message", "one")
    repository.git("tag", "v1.2.0")
    repository.git("commit", "--allow-empty", "--message", "two")
    with server.running():
        job = {"name": "from-url", "image": {"build": repository.url}, "command": command}
        cluster.godwit("job", "submit", "-", "--wait", text=json.dumps(job))
    expect_equal("the version of the URL", cluster.godwit("job", "logs", "from-url").strip(), "is 1.2.1.dev1")
    laptop = laptop_of(cluster)
    laptop.commands = f"{laptop.commands}:/usr/bin"
    shutil.copytree(repository.folder, laptop.home / "cloned")
    laptop.project("cloned", {})
    said = laptop.godwit("run", "--project", ".", "--", *command)
    expect("is 1.2.1.dev1" in said, f"the Python client gives another version: {said}")
    laptop.project("top", {"uv.lock": 'source = { editable = "libs/a" }\r\n'})
    laptop.project("top/libs/a", files)
    said = laptop.godwit("run", "--project", ".", "--", "true", status=1)
    expect("--workdir /project/libs/a" in said, f"a member of a workspace gets no remedy: {said}")


def poetry(cluster: Cluster) -> None:
    """Poetry installs the dependencies of a project that is no package."""
    text = "[tool.poetry]\npackage-mode = false\n[tool.poetry.dependencies]\npython = '^3.11'\nserved = '<2'\n"
    expect_equal("the version", python(project(cluster, "poet", {"pyproject.toml": text}), SERVED), "1")


def script(cluster: Cluster) -> None:
    """A script's own metadata is its environment, and a list that no tool takes is refused."""
    folder = project(cluster, "inline", {"fit.py": f"# /// script\n# dependencies = ['served<2']\n# ///\n{SERVED}"})
    expect_equal("the version", folder.run("--", "python", "fit.py")[0], "1\n")
    folder.write({"package.json": "{}"})
    errors = folder.run("--", "node", "fit.js", status=1)[1]
    expect("package.json" in errors, f"the list is not named: {errors}")


def entry_point(cluster: Cluster) -> None:
    """The image's entry point prepares the command, and a script from Windows is named as the cause."""
    dockerfile = 'FROM python:3.12-slim\nENTRYPOINT ["env", "ACTIVE=yes"]\n'
    folder = project(cluster, "entry", {"Dockerfile": dockerfile, "run.sh": "#!/bin/sh\r\necho\r\n"})
    (folder.folder / "run.sh").chmod(0o755)
    expect_equal("the variable", folder.run("--", "sh", "-c", "echo $ACTIVE")[0], "yes\n")
    direct, through_shell = ["--entrypoint", "", "--", "./run.sh"], ["--", "sh", "run.sh"]
    for command, status in ((direct, 1), (through_shell, 1), (["--", "sh", "-c", "true; ./run.sh"], 127)):
        errors = folder.run(*command, status=status)[1]
        expect("Windows line endings" in " ".join(errors.split()), f"the cause is not named: {errors}")


def file_times(cluster: Cluster) -> None:
    """Files keep their times on the way in and out, also where only the time has changed."""
    folder = python_project(cluster, "times", {"table": "same", "made/part": ""})
    program = "stat -c %Y table made | uniq; echo same >result; touch -r table result"
    for seconds in (1_600_000_000, 1_700_000_000):
        for name in ("table", "made"):
            os.utime(folder.folder / name, (seconds, seconds))
        output = folder.run("--fetch", "result", "python:3.12-slim", "--", "sh", "-c", program)[0]
        expect_equal("the times", (int(output), (folder.folder / "result").stat().st_mtime), (seconds, seconds))


CHECKS = (
    *(uv_lock, added_package, added_bytes, local_source, version_and_list, version_from_elsewhere),
    *(poetry, script, entry_point, file_times),
)
