"""FunctionsInAWS: north3 sends calls to an emulated AWS on its loopback, in which their images run under runc."""

import functools
import json
import subprocess
import sys
from collections.abc import Callable
from typing import Any

from aws.account import AWS, INSTALLED, shell_root
from cluster import USER, Cluster
from expectations import eventually, expect, expect_equal, note
from images.layouts import write_layout
from triggers.oscar import pack_shell

RELAY = "north3"
# Only the emulated sandboxes have the supervisor.
WHERE = "if test -e /.godwit/supervisor; then test $(id -u) = 0 && echo batch || echo lambda; else echo cluster; fi"
SCAR_FILE = """\
functions:
  aws:
  - lambda:
      name: upper
      init_script: upper.sh
      memory: 256
      container: {image_file: shell.tar, environment: {Variables: {SUFFIX: out}}}
      input: [{storage_provider: s3, path: scans/in}]
      output: [{storage_provider: s3, path: scans/done}]
"""
SCAR_SCRIPT = 'tr a-z A-Z < "$INPUT_FILE_PATH" > "$TMP_OUTPUT_DIR/$(basename "$INPUT_FILE_PATH").$SUFFIX"\n'
accounts: list[AWS] = []


def restart(cluster: Cluster, *settings: str) -> None:
    cluster.nodes[RELAY].kill()
    cluster.nodes[RELAY].start(*settings)


def with_aws(check: Callable[[Cluster, AWS], None]) -> Callable[[Cluster], None]:
    """Runs a check beside an empty account. The first one gives the relay its settings."""

    @functools.wraps(check)
    def run(cluster: Cluster) -> None:
        if not INSTALLED.exists():
            return note("not tried: run integration/scenarios/python/aws/install")
        aws = AWS(RELAY, cluster.folder / f"aws-{check.__name__}")
        if not accounts:
            shell_root(cluster.folder / "shell")
            (cluster.folder / "input.txt").write_text("hello")
            restart(cluster, "aws.monthBudget=1", *(f"aws.{key}={value}" for key, value in aws.settings.items()))
            eventually("the relay's offer", lambda: Function(cluster, "first", "true", runOn=["lambda"]))
        accounts.append(aws)
        with aws.running():
            check(cluster, aws)
            eventually("an empty bucket", lambda: not aws.objects())
        return None

    return run


class Function:
    def __init__(self, cluster: Cluster, name: str, script: str, **keys: Any) -> None:
        self.cluster, self.name = cluster, name
        document = {"function": name, "image": cluster.image(cluster.folder / "shell"), "timeLimit": "60s"}
        document |= {"command": ["sh", "-c", script], "runOn": ["cluster", "lambda", "batch"], "retries": {"limit": 0}}
        cluster.godwit("function", "apply", "-", text=json.dumps(document | {"resources": {"memory": "128MiB"}} | keys))

    def call(self, *words: str, status: int = 0) -> str:
        path = self.cluster.folder / "input.txt"
        return self.cluster.godwit("function", "call", self.name, path, *words, status=status)

    def begin(self, *words: str) -> str:
        return self.call("--detach", *words).strip()


@with_aws
def same_everywhere(cluster: Cluster, aws: AWS) -> None:
    """The caller chooses the place. Results, logs, failures and usage look the same in each."""
    cluster.godwit("secret", "set", "word", text="hunter2")
    script = f'echo logged; echo $(cat "$INPUT_FILE_PATH" /run/word) $({WHERE}) >"$TMP_OUTPUT_DIR/a"; exit $CODE'
    parameters = [{"name": "CODE", "type": "integer", "default": 0}]
    function = Function(cluster, "same", script, secrets=[{"name": "word", "to": "/run/word"}], parameters=parameters)
    for place in ("cluster", "lambda", "batch"):
        call = function.begin("--on", place)
        expect_equal("the result", cluster.godwit("function", "fetch", call), f"hellohunter2 {place}\n")
        expect_equal("the log", cluster.godwit("job", "logs", call), "logged\n")
        expect_equal("the place", cluster.ask("function", "fetch", call)["call"]["place"], place)
        said = function.call("--on", place, "--set", "CODE=3", status=1)
        expect("exit code 3" in said, said)
    expect("its caller chose" in cluster.godwit("job", "explain", call), "the history lacks the reason")
    expect_equal("the requests", (aws.requests("invocations"), aws.requests("submitjob")), (2, 2))
    usage = cluster.ask("usage", "--site", "aws")["total"]
    expect(usage["jobs"] == 4 and 0 < usage["cost"]["USD"] < 0.01, f"the usage is {usage}")


@with_aws
def only_when_late(cluster: Cluster, aws: AWS) -> None:
    """A burst stays in the cluster under a long deadline, and partly goes to Lambda under a short one."""
    script = f'sleep 4; {WHERE} >"$TMP_OUTPUT_DIR/where"'
    cluster.admin("account", "set", "serial", "--add-member", USER, "--jobs", 1)
    for deadline, count, wanted in (("10m", 3, {"cluster"}), ("20s", 8, {"cluster", "lambda"})):
        keys = {"account": "serial", "objective": {"cpuTime": "4s", "deadline": deadline}}
        function = Function(cluster, f"burst{count}", script, **keys)
        calls = [function.begin() for _ in range(count)]
        places = [cluster.godwit("function", "fetch", call).strip() for call in calls]
        expect_equal(f"the places with a deadline of {deadline}", set(places), wanted)
        expect_equal("the invocations", aws.requests("invocations"), places.count("lambda"))
    cluster.admin("account", "set", "serial", "--jobs", "none")


@with_aws
def time_limit(cluster: Cluster, aws: AWS) -> None:
    """A call that is too long for Lambda starts again in Batch without a retry, and fails if Batch is not its place."""
    script = f'sleep 4; {WHERE} >"$TMP_OUTPUT_DIR/where"'
    function = Function(cluster, "long", script, runOn=["lambda", "batch"], lambdaTimeLimit="1s")
    expect_equal("the place", function.call(), "batch\n")
    said = function.call("--on", "lambda", status=1)
    expect("time limit" in said, said)
    expect_equal("the requests", (aws.requests("invocations"), aws.requests("submitjob")), (2, 1))


@with_aws
def cancellation(cluster: Cluster, aws: AWS) -> None:
    """The log can be read while a call runs in AWS, and cancelling the call kills its program."""
    function = Function(cluster, "endless", "echo running; sleep 776")
    for place in ("lambda", "batch"):
        call = function.begin("--on", place)
        eventually("the first line", lambda call=call: cluster.godwit("job", "logs", call) and aws.programs("776"))
        cluster.godwit("job", "cancel", call)
        eventually("the end of the program", lambda: not aws.programs("776"), 20)
        said = cluster.godwit("function", "fetch", call, status=1)
        expect("cancelled" in said.lower(), said)


@with_aws
def agent_restart(cluster: Cluster, aws: AWS) -> None:
    """A call runs once and gives its result, although the agent that relays it is killed."""
    function = Function(cluster, "once", 'echo one; sleep 5; echo two; echo done >"$TMP_OUTPUT_DIR/a"')
    for place, action in (("lambda", "invocations"), ("batch", "submitjob")):
        call = function.begin("--on", place)
        eventually("the first line", functools.partial(cluster.godwit, "job", "logs", call))
        restart(cluster)
        result = eventually("the result", functools.partial(cluster.godwit, "function", "fetch", call))
        expect_equal("the result", result, "done\n")
        expect_equal("the log", cluster.godwit("job", "logs", call), "one\ntwo\n")
        expect_equal(f"the number of {action}", aws.requests(action), 1)
    eventually("the removal of the folders", lambda: not list((cluster.nodes[RELAY].folder / "state/aws").glob("*-*")))


@with_aws
def budget(cluster: Cluster, aws: AWS) -> None:
    """A call that could cost more than the budget has left waits and says why; one with a lower time limit runs."""
    call = Function(cluster, "costly", "true", runOn=["batch"], timeLimit="100h").begin()
    eventually("the reason", lambda: "aws.monthBudget" in " ".join(cluster.godwit("job", "show", call).split()))
    expect_equal("the submissions", aws.requests("submitjob"), 0)
    cluster.godwit("job", "cancel", call)
    Function(cluster, "costly", "true", runOn=["batch"], timeLimit="60s").call()
    expect_equal("the submissions with a lower time limit", aws.requests("submitjob"), 1)


@with_aws
def restricted_image(cluster: Cluster, aws: AWS) -> None:
    """An image that may not leave its site runs in the cluster, and a call or function for AWS alone is refused."""
    cluster.godwit("dataset", "create", "private", write_layout(cluster), "--site", "north")
    image = {"dataset": "private"}
    function = Function(cluster, "private", 'echo here >"$TMP_OUTPUT_DIR/a"', image=image)
    expect_equal("the result", function.call(), "here\n")
    document = {"function": "nowhere", "image": image, "command": ["true"], "runOn": ["lambda"]}
    for said in (
        function.call("--on", "lambda", status=1),
        cluster.godwit("function", "apply", "-", text=json.dumps(document), status=1),
    ):
        expect("may not leave its sites" in said, said)
    expect_equal("the invocations", aws.requests("invocations"), 0)


@with_aws
def withdrawn_image(cluster: Cluster, _: AWS) -> None:
    """Removing a function that ran in AWS warns of the copy there, and withdrawing its image deletes that."""
    cluster.godwit("dataset", "create", "copied", write_layout(cluster))
    Function(cluster, "copied", "true", image={"dataset": "copied"}, runOn=["lambda"]).call()
    done = cluster.attempt("function", "remove", "copied")
    expect(done.returncode == 0 and "its image stays there" in done.stderr, done.stdout + done.stderr)
    cluster.godwit("dataset", "withdraw", "copied@1", "--yes")
    eventually("the end of the withdrawal", lambda: "unfinished" not in cluster.godwit("dataset", "show", "copied"))


@with_aws
def scar(cluster: Cluster, aws: AWS) -> None:
    """SCAR's file and script run unchanged: an object in a bucket is processed in Lambda."""
    folder = cluster.folder / "scar"
    folder.mkdir()
    pack_shell(folder)
    (folder / "upper.yaml").write_text(SCAR_FILE)
    (folder / "upper.sh").write_text(SCAR_SCRIPT)
    aws.curl("/scans", "-X", "PUT")
    aws.allow(cluster)
    cluster.godwit("secret", "set", "s3.default", text=aws.login())
    cluster.godwit("function", "apply", folder / "upper.yaml")
    aws.curl("/scans/in/a.txt", "-X", "PUT", "-H", "Content-Type: text/plain", "--data-binary", "hello")
    expect_equal("the result", eventually("the result", lambda: aws.curl("/scans/done/a.txt.out"), 90), "HELLO")
    expect_equal("the invocations", aws.requests("invocations"), 1)
    cluster.godwit("function", "remove", "upper")


def supervisor(_: Cluster) -> None:
    """The checks of relay.py: odd inputs, long logs, lost answers and wrong settings, without an agent."""
    if not INSTALLED.exists():
        return note("not tried: run integration/scenarios/python/aws/install")
    command = ["unshare", "--net", sys.executable, "-B", "-m", "aws.relay"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return expect(done.returncode == 0, done.stdout + done.stderr)


CHECKS = [same_everywhere, only_when_late, time_limit, cancellation, agent_restart]
CHECKS += [budget, restricted_image, withdrawn_image, scar, supervisor]
