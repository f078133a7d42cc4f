"""The commands of the Python package, as a person without the Linux CLI uses them."""

import json
import signal
import tarfile
import time
from pathlib import Path

from cluster import Cluster
from expectations import eventually, expect, expect_equal
from laptops.laptop import Laptop, laptop_of
from web.server import Client


def shell_image(cluster: Cluster) -> Path:
    if not (path := cluster.folder / "shell.tar").exists():
        with tarfile.open(path, "w") as archive:
            archive.add("/bin/busybox", "bin/sh")
    return path


def invitation(cluster: Cluster) -> None:
    """An invitation gives one token for a year, again to who has lost the reply, and to nobody else."""
    laptop, line = Laptop(cluster, "lin"), cluster.admin("user", "invite", "lin")
    expect("--ca-file" in laptop.godwit("join", "--url", laptop.server.url, text=line, status=1), "no CA is needed")
    saved = laptop.home / ".config/godwit/web-login.json"
    body = {"invitation": line, "retrySecret": json.loads(saved.read_text())["retry_secret"]}
    stranger = Client(f"{laptop.server.url}/", trusted=laptop.server.ca)
    lost = stranger.ask("POST", "join", body)
    stranger.ask("POST", "join", {"invitation": line}, status=409)
    stranger.ask("POST", "join", {"invitation": cluster.admin("node", "invite")}, status=400)
    expect("you are user lin" in laptop.godwit("join", *laptop.address, text=line), "it does not name the user")
    expect(json.loads(saved.read_text())["token"] == lost["secret"], "the retry got another token")
    expect(lost["token"]["expiresUnixSeconds"] > time.time() + 360 * 86400, "the token ends early")
    stranger.with_token(lost["secret"]).ask("GET", "users", status=403)


def project(cluster: Cluster) -> None:
    """A project runs without its secrets, also a failed run's results come back, and an edited result is kept."""
    laptop = laptop_of(cluster)
    script = '#!/bin/sh\nls -A; mkdir results; echo "$WORD" >results/word; exit 42\n'
    files = {"run": script, ".env": "secret", ".gitignore": "*.log", "old.log": ""}
    folder = laptop.project("My Project", files)
    (folder / "run").chmod(0o755)
    options = ["--name", "first", "--fetch", "results", "-e", "WORD=é", laptop.copy_of(shell_image(cluster))]
    said = laptop.godwit("run", "--project", ".", *options, "--", "./run", status=42)
    expect(said.startswith(".gitignore\nrun\n"), said)
    expect_equal("the result", (folder / "results/word").read_text(), "é\n")
    (folder / "results/word").write_text("edited")
    expect("results/word" in laptop.godwit("job", "fetch", "first", status=1), "the conflict is not named")
    expect_equal("the edited result", (folder / "results/word").read_text(), "edited")


def interrupt(cluster: Cluster) -> None:
    """Ctrl-C cancels a run, and a closed pipe does not."""
    laptop = laptop_of(cluster)
    laptop.project("waiting", {"a": ""})
    shell = (laptop.copy_of(shell_image(cluster)), "--", "sh", "-c")
    words = ["--project", ".", "--name", "waiting", *shell, "echo up; sleep 100 & wait"]
    with laptop.start("godwit", "run", *words) as process:
        expect_equal("the first line", process.stdout and process.stdout.readline(), "up\n")
        process.send_signal(signal.SIGINT)
        laptop.finish(process, status=130)
    eventually("its end", lambda: laptop.godwit("job", "list", "--state", "cancelled", "-o", "name") == "waiting\n")
    words = ["--project", ".", "--name", "piped", *shell, "echo up; sleep 1"]
    with laptop.start("godwit", "run", *words) as process:
        assert process.stdout
        process.stdout.close()
        expect_equal("the status after a closed pipe", process.wait(60), 1)
    laptop.python("import godwit; godwit.Client().job('piped').wait()")


CHECKS = [invitation, project, interrupt]
