"""The checks of ImageBuilds."""

import gzip
import hashlib
import itertools
import json
import os
import re
import shutil
import statistics
import subprocess
import tarfile
import time
from pathlib import Path
from typing import Any

from cluster import USER, Cluster
from expectations import eventually, expect, expect_equal, note
from images.jobs import restart
from images.package_index import Files, serve_index, web_folder, wheel, write
from images.python_base import python_layer, serve_python_base
from images.registry import HOST, LOGIN, layer, registry_of

NUMBERS = itertools.count(1)
FINAL = ("completed", "failed", "cancelled")


def programs_layer(*paths: str | Path, **files: bytes | None) -> bytes:
    """A layer with programs of this machine and their libraries."""
    linked = subprocess.run(["ldd", *paths], text=True, capture_output=True, check=False).stdout
    found = [*map(str, paths), *re.findall(r"(/\S+) \(0x", linked)]
    return layer({path[1:]: Path(path).read_bytes() for path in found} | files)


class Build:
    """Uploads files, and submits a build of them; `options` are keys of `build`."""

    def __init__(
        self, cluster: Cluster, files: Files, options: dict[str, Any] | None = None, user: str = USER, **keys: Any
    ) -> None:
        serve_python_base(cluster)
        self.cluster, self.user, self.name = cluster, user, f"build{next(NUMBERS)}"
        self.source = f"{self.name}-files"
        self.godwit("dataset", "create", self.source, write(cluster.folder / self.name, files))
        document = {
            "name": self.name,
            "build": {"from": self.source} | (options or {}),
            "output": {"dataset": self.name},
            "constraints": {"node": "north1"},
        }
        cluster.jobs.append(self.name)
        self.godwit("job", "submit", "-", text=json.dumps(document | keys))

    def godwit(self, *words: object, text: str = "", status: int = 0) -> str:
        return self.cluster.godwit(*words, text=text, user=self.user, status=status)

    def end(self, state: str = "completed", name: str | None = None) -> str:
        """Waits for the end of the build or of another job, and returns its message."""

        def ended() -> dict[str, Any] | None:
            job = self.cluster.ask("job", "show", name or self.name, user=self.user)["job"]
            return job if job["state"] in FINAL else None

        job = eventually(f"the end of {name or self.name}", ended, 600)
        expect(job["state"] == state, f"{job['name']} is {job['state']}: {job['message']}")
        return job["message"]

    def log(self) -> str:
        return self.godwit("job", "logs", self.name)

    def run(self, script: str, **keys: Any) -> str:
        """Runs a script in the image, as a job that waits for the build."""
        self.end()
        name = f"run{next(NUMBERS)}"
        document = {"name": name, "image": {"dataset": self.name}, "command": ["sh", "-ec", script]}
        self.godwit("job", "submit", "-", text=json.dumps(document | keys))
        try:
            self.end(name=name)
        finally:
            output = self.godwit("job", "logs", name)
        return " ".join(output.split())

    def layout(self) -> Path:
        self.end()
        self.godwit("dataset", "fetch", self.name, self.cluster.folder / f"{self.name}-image")
        return self.cluster.folder / f"{self.name}-image"

    def layers(self) -> list[str]:
        return json.loads(subprocess.check_output(["skopeo", "inspect", f"oci:{self.layout()}"]))["Layers"]


def expect_in(words: str, text: str) -> None:
    expect(words in text, f"'{words}' is not in: {text}")


def dockerfile(cluster: Cluster) -> None:
    """Stages, arguments, further images and owners work, and a changed file leaves the earlier layers' digests."""
    registry = serve_python_base(cluster)
    tools = registry.push("tools", layer({"tool": b"pulled"})).removeprefix("docker://")
    inspect = ["skopeo", "inspect", "--tls-verify=false", f"docker://{registry.inner}/app:tools"]
    digest = json.loads(subprocess.check_output(inspect))["Digest"]
    text = f"""ARG TAG=none
FROM {tools}@{digest} AS first
ARG WORD
RUN <<END
echo $WORD >/word
END
FROM --platform=$BUILDPLATFORM python:$TAG AS wanted
COPY --from=first /word /
COPY --link --from={tools} /tool /
RUN cat /proc/sys/kernel/random/uuid >/random && rm /usr/bin/pip
COPY --chown=nobody . /app
USER nobody
FROM missing:image
"""
    files: Files = {"sub/build/Dockerfile.x": text, "sub/.dockerignore": "\ufeffignored\r\n", "sub/ignored": "", "sub/a": "one"}
    arguments = {"TAG": "3.12-slim", "WORD": "it's"}
    options = {"folder": "sub", "file": "build/Dockerfile.x", "target": "wanted", "args": arguments, "key": "a" * 64}
    first = Build(cluster, files, options)
    found = first.run("cat /word /tool /app/a; echo; ls /app; stat -c %U /app/a; id -u; ! test -e /usr/bin/pip")
    expect_equal("the image", found, "it's pulledone a build nobody 65534")
    expect_equal("its key", cluster.ask("image", "list", first.name)["images"][0]["image"]["buildKey"], "a" * 64)
    expect_in(digest, json.dumps(cluster.ask("dataset", "lineage", first.name, "--up")))
    downloads = sum(count for name, count in registry.requests.items() if name.startswith("sha256:"))
    before, after = first.layers(), Build(cluster, files | {"sub/a": "two"}, options).layers()
    expect_equal("the unchanged layers", after[:-1], before[:-1])
    expect(after[-1] != before[-1], "the changed layer is the same")
    again = sum(count for name, count in registry.requests.items() if name.startswith("sha256:"))
    expect_equal("the downloads after the second build", again, downloads)
    other = Build(cluster, files, options, user="ada").layers()
    expect(other[:2] == before[:2] and other[-2] != before[-2], "two users share a cache, or differ in the base")


def mounts(cluster: Cluster) -> None:
    """A step is repeated when a file changes that it mounts, from the context or from a stage."""
    text = """FROM scratch AS stage
COPY word /
FROM python:3.12-slim
RUN --mount=type=bind,source=word,target=/word cat /word >/seen
"""
    for recipe in (text, text.replace("source=word", "from=stage,source=word")):
        for word in ("one", "two"):
            expect_equal("the file", Build(cluster, {"Dockerfile": recipe, "word": word}).run("cat /seen"), word)


def without_shell(cluster: Cluster) -> None:
    """A test gets the job's variables in an image that has only its program."""
    text = "FROM scratch\nCOPY --from=python:3.12-slim /bin/busybox /env"
    variables = {"TMPDIR": "/it's, $gone", "EMPTY": ""}
    build = Build(cluster, {"Dockerfile": text}, {"test": ["/env"]}, env=variables)
    build.end()
    log = build.log()
    for name, value in variables.items():
        expect_in(f"\n{name}={value}\n", log)
    expect("GODWIT_VALUE" not in log, f"the test sees how its variables were passed: {log}")


def requirements(cluster: Cluster) -> None:
    """A list from Windows with local wheels and `-e .` gives an environment without code, in which new code runs."""
    listed = "--no-index\r\n--find-links ./wheels\r\n-r more/list.txt\r\n-e .\r\n"
    setup = "import setuptools\nsetuptools.setup(name='own', packages=['own'], install_requires=['third'])"
    files: Files = {
        "requirements.txt": listed.encode("utf-16"),
        "more/list.txt": "-c pins.txt\nfirst",
        "more/pins.txt": "first<2",
        "setup.py": setup,
        "own/__init__.py": "WORD = 'old'",
    }
    files |= wheel("first") | wheel("first", 2) | wheel("third")
    test = ["python3", "-c", "import own, first"]
    build = Build(cluster, files, {"environmentOnly": True, "test": test})
    expect_equal("the code in the image", build.run("pwd; ls"), "/project own.egg-info")
    newer = write(cluster.folder / "newer", {"own/__init__.py": "WORD = 'new'", "added.py": ""})
    cluster.godwit("dataset", "create", "newer", newer)
    script = "cd /; python3 -c 'import own, added, first, third; print(own.WORD, first.VERSION)'"
    expect_equal("the result", build.run(script, datasets=[{"name": "newer", "to": "/project"}]), "new 1")
    expect_equal("an image with its code", Build(cluster, files).run(script.replace("added, ", "")), "old 1")


def project_file(cluster: Cluster) -> None:
    """pyproject.toml's dependencies come from an index that a secret names, and a folder with no list builds too."""
    cluster.godwit("secret", "set", "index", text=serve_index(cluster)[1])
    files: Files = {"pyproject.toml": "[project]\nname = 'a'\nversion = '1'\ndependencies = ['served']", "a.py": "import served"}
    secrets = [{"name": "index", "env": "PIP_INDEX_URL"}]
    build = Build(cluster, files, secrets=secrets, env={"PIP_TRUSTED_HOST": HOST})
    expect_equal("the result", build.run("python3 a.py; echo done$PIP_TRUSTED_HOST"), "done")
    found = subprocess.run(["grep", "-rl", "hidden-path", build.layout()], capture_output=True, text=True, check=False)
    expect_equal("the blobs with the secret", found.stdout, "")
    expect_equal("a plain folder", Build(cluster, {"a.py": "print(6 * 7)"}).run("python3 a.py"), "42")


def system_packages(cluster: Cluster) -> None:
    """The real apt and dpkg install what apt.txt lists from a server."""
    folder, url = web_folder(cluster)
    control = "Package: greeting\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: a file\n"
    package = write(cluster.folder / "greeting", {"DEBIAN/control": control, "greeting": "hello"})
    (package / "DEBIAN").chmod(0o755)
    subprocess.run(["dpkg-deb", "-Znone", "-b", package, folder / "greeting.deb"], check=True, capture_output=True)
    (folder / "Packages").write_bytes(subprocess.check_output(["dpkg-scanpackages", "."], cwd=folder))
    names = ("apt-get", "dpkg", "dpkg-deb", "dpkg-split", "dpkg-query", "tar", "diff")
    methods = [f"/usr/lib/apt/methods/{name}" for name in ("http", "store", "gpgv", "copy")]
    tables = [f"/usr/share/dpkg/{name}table" for name in ("cpu", "tuple", "os", "abi")]
    files: dict[str, bytes | None] = {
        "etc/apt/sources.list": f"deb [trusted=yes] {url} ./\n".encode(),
        "etc/passwd": b"root:x:0:0::/:/bin/sh\n_apt:x:42:65534::/:/bin/sh\n",
        "var/lib/dpkg/status": b"",
        "sbin/ldconfig": b"",
    }
    folders = ("var/lib/dpkg/updates", "var/lib/dpkg/info", "var/lib/apt/lists", "var/cache/apt", "var/log/apt")
    files |= dict.fromkeys(folders)
    tools = programs_layer(*(f"/usr/bin/{name}" for name in names), *methods, *tables, **files)
    base = serve_python_base(cluster).push("apt", python_layer(), tools).removeprefix("docker://")
    expect_equal(
        "the package's file", Build(cluster, {"apt.txt": "greeting"}, {"base": base}).run("cat /greeting"), "hello"
    )


def conda(cluster: Cluster) -> None:
    """The real micromamba makes the environment of environment.yml from a channel."""
    program = shutil.which("micromamba")
    if not program:
        note("not tried: environment.yml (micromamba is not installed)")
        return
    folder, url = web_folder(cluster)
    facts = {"name": "greet", "version": "1", "build": "0", "build_number": 0, "depends": [], "subdir": "noarch"}
    content: Files = {"info/index.json": json.dumps(facts), "info/files": "bin/greet", "bin/greet": "echo $WORD"}
    package = write(cluster.folder / "greet", content)
    (package / "bin/greet").chmod(0o755)
    archive = write(folder / "noarch", {}) / "greet-1-0.tar.bz2"
    with tarfile.open(archive, "w:bz2") as tar:
        for name in content:
            tar.add(package / name, name)
    facts |= {"size": archive.stat().st_size, "sha256": hashlib.sha256(archive.read_bytes()).hexdigest()}
    write(folder, {"noarch/repodata.json": json.dumps({"packages": {archive.name: facts}})})
    tools = programs_layer(program, "/bin/bash", **{"bin/micromamba": Path(program).read_bytes()})
    base = serve_python_base(cluster).push("conda", python_layer(), tools).removeprefix("docker://")
    text = f"channels: ['{url}', nodefaults]\ndependencies: [greet>=1]\nvariables: {{WORD: 'a \"$b'}}"
    expect_equal("its program", Build(cluster, {"environment.yml": text}, {"base": base}).run("greet"), 'a "$b')


def failures(cluster: Cluster) -> None:
    """A failed step or test stores no image, and the build and the job that waits for it show why, without secrets."""
    cluster.godwit("secret", "set", "token", text="S3CR3T-TOKEN")
    text = "FROM python:3.12-slim\nRUN --mount=type=secret,id=token echo denied: $(cat /run/secrets/token); exit 3"
    build = Build(cluster, {"Dockerfile": text}, secrets=["token"], hold=True)
    waiting = {"name": "waiting", "image": {"dataset": build.name}, "command": ["ls"], "after": [build.name]}
    cluster.godwit("job", "submit", "-", text=json.dumps(waiting))
    cluster.godwit("job", "release", build.name)
    for message in (build.end("failed"), build.end("cancelled", "waiting")):
        expect_in("STEP 2/2: RUN", message)
        expect_in("denied: ***", message)
    note(cluster.godwit("job", "show", "waiting"))
    test = ["python3", "-c", "import os; assert os.environ['A'] == 'b', 'the ' + 'reason'"]
    tested = Build(cluster, {"a": ""}, {"test": test}, env={"A": "c"})
    expect_in("AssertionError: the reason", tested.end("failed"))
    for failed in (build, tested):
        expect_in("no version", cluster.godwit("image", "list", failed.name, status=3))
    expect_in("/project/gone", Build(cluster, {"requirements.txt": "\n-r gone"}).end("failed"))
    expect_in("python:gone could not be fetched", Build(cluster, {"Dockerfile": "FROM python:gone"}).end("failed"))


def confinement(cluster: Cluster) -> None:
    """Even an administrator's build has shifted IDs, sees only buildah of its node, and is not entered or dumped."""
    text = "FROM python:3.12-slim\nRUN echo ids $(cat /proc/self/uid_map); sleep 600"
    build = Build(cluster, {"Dockerfile": text}, user="administrator")
    eventually("the step", lambda: "ids 0 1879048192" in build.log(), 300, 1)
    for words in (("exec", build.name, "--", "sh", "-c", ":"), ("checkpoint", build.name)):
        done = cluster.attempt("job", *words, user="administrator")
        expect(done.returncode != 0 and "build" in done.stderr, f"{words[0]}: {done.stderr}")
    (root,) = (cluster.nodes["north1"].folder / "state/images").glob("programs-*/rootfs")
    expect_equal("the builder's settings", sorted(os.listdir(root / "etc")), ["group", "passwd", "ssl"])
    build.godwit("job", "cancel", build.name)
    build.end("cancelled")
    running = cluster.nodes["north1"].folder / "state/builds/running"
    eventually("the end of its lease", lambda: not list(running.iterdir()))
    document = {"name": "a", "image": cluster.image(), "command": ["/web"], "capabilities": {"add": ["SYS_ADMIN"]}}
    expect_in("No node allows", cluster.attempt("job", "submit", "-", text=json.dumps(document)).stderr)


def bases(cluster: Cluster) -> None:
    """A private base needs the user's own login, a moved tag is followed, and image rules apply to every base."""
    registry = registry_of(cluster, is_private=True)
    cluster.godwit("secret", "set", "login", text=LOGIN)
    for word in ("one", "two"):
        name = registry.push("private", layer({"word": word.encode()})).removeprefix("docker://")
        files: Files = {"Dockerfile": f"FROM python:3.12-slim\nCOPY --from={name} /word /"}
        expect_equal("the file", Build(cluster, files, registryLogin="login").run("cat /word"), word)
    expect_in("registryLogin", Build(cluster, files).end("failed"))
    cluster.admin("access", "images", "add", "docker.io/library/python")
    try:
        expect_in(f"The image docker://{name}", Build(cluster, files, registryLogin="login").end("failed"))
        Build(cluster, {"a": ""}).end()
    finally:
        cluster.admin("access", "images", "remove", "docker.io/library/python")


def disk(cluster: Cluster) -> None:
    """`resources.disk` holds for the layers, a build outlasts its agent, and the caches shrink to their limit."""
    text = "FROM python:3.12-slim\nRUN head -c 400000000 /dev/zero >/large; sleep 600"
    expect_in("resources.disk", Build(cluster, {"Dockerfile": text}, resources={"disk": "100MiB"}).end("failed"))
    folder, url = web_folder(cluster)
    text = f"FROM python:3.12-slim\nRUN echo begun; until wget -q {url}/word; do sleep 1; done"
    build = Build(cluster, {"Dockerfile": text})
    eventually("the step", lambda: "\nbegun" in build.log(), 300, 1)
    restart(cluster, "north1", "images.buildCacheLimit=1MiB")
    write(folder, {"word": "late"})
    expect_equal("the file", build.run("cat /word"), "late")
    builds = cluster.nodes["north1"].folder / "state/builds"
    eventually("empty caches", lambda: not list(builds.glob("*/*")), 120, 1)
    restart(cluster, "north1", "images.buildCacheLimit=20GiB")


def withdrawn_source(cluster: Cluster) -> None:
    """A withdrawal of a build's files deletes the image and the layers in its user's cache."""
    build = Build(cluster, {"Dockerfile": "FROM python:3.12-slim\nCOPY patient-17 /", "patient-17": "name"})
    build.end()
    builds = cluster.nodes["north1"].folder / "state/builds"
    eventually("a cached layer", lambda: list(builds.glob("users/**/patient-17")))
    build.godwit("dataset", "withdraw", f"{build.source}@1", "--yes")
    eventually("the end of the withdrawal", lambda: "unfinished" not in build.godwit("dataset", "show", build.name), 120)
    expect_equal("the copies", list(cluster.folder.glob("*/state/**/patient-17")), [])


def build_nodes(cluster: Cluster) -> None:
    """A node that may not build gets no build, and the job says why."""
    restart(cluster, "north3", "limits.builds=false")
    try:
        eventually("its setting", lambda: "limits.builds is false" in cluster.admin("node", "show", "north3"))
        build = Build(cluster, {"a": ""}, constraints={"node": "north3"})
        eventually("the reason", lambda: "buildah" in cluster.godwit("job", "explain", build.name))
    finally:
        restart(cluster, "north3", "limits.builds=true")
    build.end()


def without_network(cluster: Cluster) -> None:
    """While the cluster network is disabled, local wheels are installed, and a download fails with the remedy."""
    serve_python_base(cluster)
    cluster.admin("network", "disable")
    try:
        Build(cluster, wheel("one") | {"requirements.txt": "-f wheels\none"}).end()
        folder = write(cluster.folder / "offline", {"requirements.txt": "numpy"})
        done = cluster.attempt("image", "build", folder)
        before, _, after = done.stderr.partition("STEP 1/")
        expect_in("godwit network enable", before)
        expect_in("The build had no network", after)
        expect(done.returncode != 0 and "Retrying" not in after, f"pip has tried again: {after}")
        note(done.stderr)
    finally:
        cluster.admin("network", "enable")


def plain_buildah(folder: Path) -> tuple[float, float]:
    """The seconds that buildah takes with empty storage for a build, and for writing the image as Godwit stores it."""
    storage = folder.with_suffix(".plain")
    # The mount namespace removes what buildah leaves mounted.
    buildah = ["unshare", "--mount", "buildah", "--storage-driver", "overlay"]
    buildah += ["--root", f"{storage}/root", "--runroot", f"{storage}/run"]

    def seconds(*words: str | Path) -> float:
        began = time.monotonic()
        subprocess.run([*buildah, *words], check=True, capture_output=True)
        return time.monotonic() - began

    built = seconds("build", "--isolation", "chroot", "--layers", "--tls-verify=false", "-t", "plain", folder)
    return built, seconds("push", "--disable-compression", "plain", f"dir:{storage}/image")


def speed(cluster: Cluster) -> None:
    """Measures `godwit image build` and plain buildah in turns, on the same Dockerfile with a base that is new to both."""
    registry = serve_python_base(cluster)
    # A node copies buildah once, for its first build ever.
    for node in cluster.nodes:
        Build(cluster, {"Dockerfile": "FROM scratch\nCOPY . /"}, constraints={"node": node}).end()
    steps = "COPY . /project\nRUN pip install --no-index -f /project/wheels one && python3 -m compileall -qf /usr/lib\n"
    ratios = []
    for turn in range(1, 4):
        # The padding gives the layer another digest.
        base = registry.push(f"speed{turn}", python_layer() + gzip.compress(bytes(512 * turn)))
        text = f"FROM {base.removeprefix('docker://')}\n{steps}"
        folder = write(cluster.folder / f"speed{turn}", wheel("one") | {"Dockerfile": text})
        built, written = plain_buildah(folder)
        began = time.monotonic()
        cluster.godwit("image", "build", folder)
        own = time.monotonic() - began
        note(f"Godwit took {own:.1f} s; buildah {built:.1f} s to build, and {written:.1f} s to write the image")
        ratios.append((own / (built + written), own / built))
    whole, alone = map(statistics.median, zip(*ratios, strict=True))
    note(f"a first build takes {whole:.2f} times as long as buildah's, or {alone:.2f} times without its writing")


CHECKS = [
    speed,
    dockerfile,
    mounts,
    without_shell,
    requirements,
    project_file,
    system_packages,
    conda,
    failures,
    confinement,
    bases,
    disk,
    withdrawn_source,
    build_nodes,
    without_network,
]
