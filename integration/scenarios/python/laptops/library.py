"""The Python package as a library, and through faults."""

import shutil
import subprocess
import time

from cluster import Cluster
from expectations import expect, expect_equal, note
from images.python_base import serve_python_base
from laptops.commands import shell_image
from laptops.laptop import Laptop, laptop_of, new_environment, pip
from login.people import provider_of
from paths import REPOSITORY
from projects import digits, large_project
from web.server import Client


def from_git(cluster: Cluster) -> None:
    """pip installs the package from a git URL, and its command gives way to the Linux CLI."""
    source = cluster.folder / "repository"
    shutil.copytree(REPOSITORY / "agents/python", source / "agents/python")
    commit = "git init -q && git add . && git -c user.name=test -c user.email= commit -qm test"
    subprocess.run(commit, shell=True, cwd=source, check=True)
    python = new_environment(cluster.folder / "from-git")
    url = f"git+file://localhost{source}#subdirectory=agents/python"
    subprocess.run(pip(python, "install", f"godwit[executor] @ {url}"), check=True)
    expect(list(python.parents[1].glob("lib/*/site-packages/godwit/py.typed")), "the package is not marked as typed")
    for path, is_python in [(python.parent, True), (f"{python.parent}:{cluster.programs}", False)]:
        said = subprocess.check_output([python.with_name("godwit"), "--version"], env={"PATH": str(path)}, text=True)
        expect(("Python" in said) == is_python, said)


def tokens(cluster: Cluster) -> None:
    """An invited person makes tokens and links, renews with a new invitation, and can be shut out."""
    laptop, second = laptop_of(cluster, "kay"), Laptop(cluster, "kay-2")
    second.godwit("login", *second.address, "--token-file", "-", text=laptop.godwit("token", "create").split()[0])
    second.godwit("job", "list")
    browser = Client(f"{laptop.server.url}/", trusted=laptop.server.ca).signed_in(laptop.godwit("web").split()[0])
    expect_equal("the browser's user", browser.ask("GET", "session")["user"], "kay")
    laptop.godwit("logout", "--force")
    second.godwit("job", "list", status=6)
    laptop.godwit("join", text=cluster.admin("user", "invite", "kay", "--existing"))
    laptop.godwit("job", "list")
    cluster.admin("user", "disable", "kay")
    laptop.godwit("job", "list", status=6)


def device_login(cluster: Cluster) -> None:
    """A member of a mapped group logs in at the provider with a code, and nobody else does."""
    provider = provider_of(cluster)
    for name, group, status, wanted in [("ida", "physics", 0, "user ida-lab"), ("eve", "other", 6, "none of your")]:
        provider.set_user(name, group)
        laptop = Laptop(cluster, name)
        with laptop.start("godwit", "login", *laptop.address) as process:
            provider.confirm(name, next(line for line in process.stderr or [] if line.startswith("https://")).strip())
            said = "".join(laptop.finish(process, status=status))
        expect(wanted in said, said)
        laptop.godwit("job", "list", status=min(status, 1))
    cluster.admin("access", "login", "set", "lab", "--no-device-flow")
    laptop.server.restart()
    expect("--token-file" in laptop.godwit("login", *laptop.address, status=1), "no other way is named")


def followed_log(cluster: Cluster) -> None:
    """A run prints each line once, and fetches its result, although the web server restarts and the job migrates."""
    laptop = laptop_of(cluster)
    folder = laptop.project("counting", {"count": "for i in $(seq 100); do echo $i; sleep 0.2; done; echo $i >last"})
    image = laptop.copy_of(shell_image(cluster))
    words = ["--project", ".", "--name", "counting", "--fetch", "last", image, "--", "sh", "count"]
    with laptop.start("godwit", "run", *words) as process:
        lines = []
        for line in process.stdout or []:
            lines.append(line.strip())
            if line == "5\n":
                laptop.server.restart()
            if line == "20\n":
                laptop.python("import godwit; godwit.Client().request('POST', '/jobs/counting/migrate')")
        laptop.finish(process)
    expect_equal("the lines", lines, [str(number) for number in range(1, 101)])
    expect_equal("the result", (folder / "last").read_text(), "100\n")


def files(cluster: Cluster) -> None:
    """Datasets and volumes give back what was stored, and a repeated submission makes one job."""
    (cluster.folder / "storage").mkdir()
    cluster.admin(
        "volume", "storage", "set", "shared", cluster.folder / "storage", "--site", "north", "--user-limit", "1GiB"
    )
    laptop = laptop_of(cluster)
    laptop.project("files", {f"scans/{index % 7}/ä #{index}+%.txt": str(index) for index in range(500)})
    laptop.python(
        """
        import filecmp, os, pathlib, sys, unittest, godwit
        client = godwit.Client()
        pathlib.Path("scans/large").write_bytes(os.urandom(70 << 20))
        pathlib.Path("scans/empty").touch(0o755)
        os.symlink("0", "scans/link")
        scans = client.dataset("scans")
        assert scans.upload("scans", exclude=["6/"]) == scans.upload("scans", exclude=["6/"]) == 1
        written = scans.fetch("copy")
        assert len(written) == 500 - 71 + 3, len(written)
        assert all(filecmp.cmp(f"scans/{path}", f"copy/{path}", False) for path in written if path != "link")
        assert os.access("copy/empty", os.X_OK) and os.readlink("copy/link") == "0"
        assert scans.read("1/ä #1+%.txt") == b"1" and len(scans.entries("1")) == 72

        client.request("POST", "/volumes", {"name": "work", "quotaBytes": 1 << 26})
        volume = client.volume("work")
        volume.put("in/a b", b"words")
        with unittest.TestCase().assertRaisesRegex(godwit.APIError, "already"):
            volume.put("in/a b", bytes(20 << 20))
        keys = {"name": "upper", "image": "./shell.tar", "volumes": [{"name": "work", "to": "/v"}]}
        keys["command"] = ["/bin/sh", "-c", "tr a-z A-Z <'/v/in/a b' >/v/out"]
        jobs = [client.submit(keys, attachments={"shell.tar": sys.argv[1]}, idempotency_key="once") for _ in "ab"]
        assert jobs[0].id == jobs[1].id
        jobs[0].wait()
        volume.get("out", "out")
        assert open("out").read() == "WORDS" and [entry["path"] for entry in volume.entries()] == ["in", "out"]
        """,
        laptop.copy_of(shell_image(cluster)),
    )


def function_call(cluster: Cluster) -> None:
    """A function's results come back by name, and its failure is an exception."""
    script = 'read word <"$INPUT_FILE_PATH" && echo "$word $END" >"$TMP_OUTPUT_DIR/a b"'
    document = (
        f"function: echo\nimage: {shell_image(cluster)}\ncommand: [/bin/sh, -c, '{script}']\nretries: {{limit: 0}}\n"
    )
    cluster.godwit("function", "apply", "-", text=document + "parameters: [{name: END, type: text}]\ncallers: ['*']")
    laptop_of(cluster).python(
        """
        import godwit, unittest
        client = godwit.Client()
        assert client.call("echo", b"one\\n", parameters={"END": "two"}) == {"a b": b"one two\\n"}
        with unittest.TestCase().assertRaises(godwit.JobFailed):
            client.call("echo", b"no newline", parameters={"END": "two"})
        """
    )


def executor(cluster: Cluster) -> None:
    """Futures have the results and exceptions of functions and lambdas, use retries, and cancel their jobs."""
    serve_python_base(cluster)
    laptop = laptop_of(cluster)
    module = "import os\ndef place(n): return n, os.getcwd()\n"
    laptop.project("tasks", {"tasks.py": module, "local.py": "def only_here(): pass", ".gitignore": "local.py"})
    laptop.python(
        """
        import os, time, unittest, godwit, local, tasks
        client, raises = godwit.Client(), unittest.TestCase().assertRaisesRegex
        with godwit.Executor(project=".") as executor:
            assert list(executor.map(tasks.place, range(4))) == [(n, "/project") for n in range(4)]
            futures = [executor.submit(*call) for call in [(lambda: 1 / 0,), (local.only_here,), (os._exit, 9)]]
            with raises(ZeroDivisionError, "division"):
                futures[0].result()
            with raises(godwit.TaskError, "No module named 'local'"):
                futures[1].result()
            with raises(godwit.JobFailed, "9"):
                futures[2].result()
            sleeper = executor.submit(time.sleep, 600)
            while not sleeper.running():
                time.sleep(0.1)
            assert sleeper.cancel()
        job = client.job(next(client.jobs(name="sleep"))["id"])
        assert job.wait(60, check=False)["state"] == "cancelled"
        with godwit.Executor({"image": "python:3.12-slim"}) as executor:
            assert executor.submit(bytes, 5 << 20).result() == bytes(5 << 20)
        attempt = "import os; n = int(os.environ.get('GODWIT_RESTART_COUNT', 0)); assert n >= failures, f'attempt {n}'"
        for name, keys, project in [("in-image", {"image": "python:3.12-slim"}, None), ("in-project", {}, ".")]:
            with godwit.Executor({"name": name, "retries": {"limit": 1}, **keys}, project=project) as executor:
                futures = [executor.submit(exec, attempt, {"failures": count}) for count in (1, 2)]
                assert futures[0].result() is None
                with raises(AssertionError, "attempt 1"):
                    futures[1].result()
            ends = sorted((job["state"], job["retries"]) for job in client.jobs(name=name))
            assert ends == [("completed", 1), ("failed", 1)], ends
        """
    )


def builds(laptop: Laptop) -> list[str]:
    """The jobs that have built the image of the present project."""
    names = laptop.godwit("job", "list", "--all", "-o", "name").split()
    return [name for name in names if name.startswith(f"build-{laptop.folder.name}-")]


def scikit_learn(cluster: Cluster) -> None:
    """A model is trained with scikit-learn from local wheels, and comes back."""
    serve_python_base(cluster)
    laptop = laptop_of(cluster)
    folder = laptop.project("digits", {".venv/pyvenv.cfg": ""})
    digits.write(folder)
    for run in ("the first run, with its build", "the second run"):
        began = time.monotonic()
        laptop.godwit("run", "--project", ".", "--deadline", "2h", "--fetch", "results", "--", "python", "train.py")
        note(f"{run}: {time.monotonic() - began:.1f} s")
        digits.expect_results(folder)
        shutil.rmtree(folder / "results")
    expect_equal("the number of builds", len(builds(laptop)), 1)


def changed_line(cluster: Cluster) -> None:
    """After a change of one line among 1,000 files, the program soon starts, without a build."""
    serve_python_base(cluster)
    laptop = laptop_of(cluster)
    large_project.time_starts(laptop.project("large", large_project.FILES) / "main.py", laptop.godwit)
    expect_equal("the number of builds", len(builds(laptop)), 1)


def repeated_run(cluster: Cluster) -> None:
    """A run that is sent again with its idempotency key is the first job, before and after its build has ended."""
    serve_python_base(cluster)
    laptop = laptop_of(cluster)
    laptop.project("again", {"Dockerfile": "FROM python:3.12-slim\nRUN sleep 3\n"})
    laptop.python(
        """
        import godwit, unittest
        client = godwit.Client()
        project = client.upload_project(".", fetch=["out"])
        def run(seconds="3"):
            keys = {"command": ["sh", "-c", f"sleep {seconds}; touch out"], "objective": {"deadline": "1h"}}
            return client.submit(keys, project=project, idempotency_key="again")
        first = run()
        for awaited in (first.builds[0], first):
            assert run().id == first.id
            awaited.wait()
        assert run().id == first.id
        with unittest.TestCase().assertRaisesRegex(godwit.APIError, "another specification"):
            run("4")
        """
    )
    expect_equal("the number of builds", len(builds(laptop)), 1)


CHECKS = [
    *(from_git, tokens, device_login, followed_log, files, function_call),
    *(executor, scikit_learn, changed_line, repeated_run),
]
