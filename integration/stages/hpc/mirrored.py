"""Mirrored jobs against a real Slurm: what users do with them."""

import json
import re
import shutil
import subprocess
import sys

from expectations import eventually, expect
from mirror_site import Site
from paths import REPOSITORY, WORKLOADS
from world import HOME, USER, World

site: Site


def prepare(world: World) -> None:
    """Starts Slurm, the node at home, and ada's agent on the login node."""
    global site
    site = Site(world)


def whole_life(world: World) -> None:
    """A script gets two nodes, its files, arguments and a secret; its log is followed, and its output fetched."""
    world.godwit("secret", "set", "word", text="it's secret")
    script = f"""#!/bin/bash
#SBATCH --nodes=2 --job-name=own --error=missing/%j.err
echo "$1 $(cat in/data) $PLAIN"; echo complaint >&2
{site.gate("life")}
mkdir out; srun printenv SLURMD_NODENAME | sort >out/nodes; printf %s "$WORD" >word; printf end
"""
    results, data = world.user_home / "results", world.write("data", "uploaded")
    job = site.submit(
        str(world.write("job.sh", script)),
        arguments=["two words"],
        env={"PLAIN": "$HOME"},
        secrets=[{"name": "word", "env": "WORD"}],
        files=[{"from": str(data), "to": "in/data"}],
        output={"to": str(results), "paths": ["out", "w*"]},
    )
    eventually("the log", lambda: "two words uploaded $HOME" in site.log(job) and "complaint" in site.log(job))
    site.await_state(job, "running")
    expect([each["name"] for each in site.slurm.jobs()] == ["own"], f"Slurm has {site.slurm.jobs()}")
    for verb, *more in (("pause",), ("checkpoint",), ("migrate",), ("resize", "--memory", "1GiB"), ("exec", "true")):
        said = world.godwit("job", verb, job, *more, status=None)
        expect("mirrored job" in said, f"`job {verb}` said: {said}")
    site.open("life")
    site.await_state(job, "completed")
    expect((results / "out/nodes").read_text() == "n1\nn2\n", "it did not run on two nodes")
    expect((results / "word").read_text() == "it's secret", "it did not get its secret")
    expect((results / "stdout").read_text() == "two words uploaded $HOME\nend", "its stored output differs")
    expect("end" in site.log(job), "the log lacks the last line")
    said = world.godwit("job", "show", job) + world.godwit("job", "explain", job)
    expect("idle CPU" not in said and "consumed" not in said, f"it is described as a container: {said}")
    eventually("the removal of its folder", lambda: not site.folders())


def waiting(world: World) -> None:
    """A pending job shows Slurm's reason and estimate, and a cancellation reaches Slurm, as for one that runs."""
    late, running = site.submit("#!/bin/sh\n#SBATCH --begin=now+1hour\n"), site.submit("#!/bin/sh\nsleep 600\n")
    eventually("the reason", lambda: "(BeginTime); estimated start" in site.show(late)["message"])
    expect(site.show(late)["stateReason"]["code"] == "mirrored", f"it is {site.show(late)}")
    site.await_state(running, "running")
    for job in (late, running):
        world.godwit("job", "cancel", job)
        site.await_state(job, "cancelled")
    expect(not site.slurm.jobs(), f"Slurm still has {site.slurm.jobs()}")


def failures(world: World) -> None:
    """Refusals, bad scripts, exit codes and `scancel` end the job with their reason; only failures are retried."""
    refused = site.submit("#!/bin/sh\n#SBATCH --partition=nowhere\n")
    windows = site.submit(str(world.write("windows.sh", "#!/bin/sh\r\ntrue\r\n")))
    failing = site.submit(f"#!/bin/sh\n{site.count('failing')}\nexit 3\n", retries={"limit": 1})
    for job, words in ((refused, "nowhere"), (windows, "dos2unix"), (failing, "exit code 3")):
        message = site.await_state(job, "failed")["message"]
        expect(words in message, f"it failed with: {message}")
    site.expect_runs("failing", 2)
    cancelled = site.submit("#!/bin/sh\nsleep 600\n", retries={"limit": 1})
    site.await_state(cancelled, "running")
    world.login.run("scancel", "--me")
    expect("cancelled in the batch system" in site.await_state(cancelled, "failed")["message"], "another reason")


def signals_and_time_limit(world: World) -> None:
    """A signal for the batch shell reaches the script, and Slurm enforces `timeLimit`."""
    script = "#!/bin/bash\ntrap 'echo warned' USR1\ntrap 'exit 0' TERM\necho ready\nwhile :; do sleep 0.2; done\n"
    job = site.submit(script, timeLimit="30m")
    eventually("the script's start", lambda: "ready" in site.log(job))
    expect(world.login.run("squeue", "--me", "-h", "-o", "%l").strip() == "30:00", "Slurm has another time limit")
    number = site.slurm.jobs()[0]["id"]
    world.login.run("scancel", "--batch", "--signal=USR1", number)
    eventually("the signal", lambda: "warned" in site.log(job))
    site.slurm.administer("update", f"JobId={number}", "EndTime=now")
    expect("time limit" in site.await_state(job, "failed", 120)["message"], "another reason")


def only_the_owner(world: World) -> None:
    """Another user's script is not submitted with ada's account."""
    job = world.submit({"name": "foreign", "batchScript": f"#!/bin/sh\n{site.count('foreign')}\n"}, user="bob")
    site.await_state(site.submit("#!/bin/sh\n"), "completed")
    shown = world.ask("job", "show", job, user="bob")["job"]
    expect(shown["state"] == "queued" and not shown.get("node"), f"it is {shown}")
    site.expect_runs("foreign", 0)


def array(world: World) -> None:
    """Each task is a batch job with its own index and output folder."""
    results = world.user_home / "tasks"
    site.await_state(site.submit("#!/bin/sh\necho $GODWIT_TASK_INDEX\n", array=8, output=str(results)), "completed", 90)
    for index in range(8):
        expect((results / f"{index}/stdout").read_text() == f"{index}\n", f"task {index} has another output")


def workflow(world: World) -> None:
    """A file goes from a container at home through a mirrored job and back, by way of a stand-in for S3."""
    root, store = world.folder / "image", world.folder / "store"
    for folder in (root, store):
        folder.mkdir(parents=True)
    libraries = re.findall(r"/\S+", world.home.run("ldd", "/bin/sh", root=True))
    subprocess.run(["cp", "--dereference", "--parents", "/bin/sh", *libraries, root], check=True)
    subprocess.run(["tar", "-cf", root.with_suffix(".tar"), "-C", root, "."], check=True)
    server = world.home.start("store", sys.executable, WORKLOADS / "files.py", store, HOME, root=True)
    world.cleanups.append(server.kill)
    eventually("the store", (store / "address").exists)
    address = (store / "address").read_text().strip()
    world.godwit("access", "addresses", "add", address, user="admin")
    login = f"AWS_ACCESS_KEY_ID=KEY\nAWS_SECRET_ACCESS_KEY=S\nAWS_ENDPOINT_URL=http://{address}\n"
    world.godwit("secret", "set", "store", text=login)

    def step(name: str, before: str, **keys: object) -> dict[str, object]:
        keys |= {"name": name, "output": {"to": f"s3://bucket/{name}", "login": "store"}}
        if before:
            keys |= {"after": [before], "files": [{"from": f"s3://bucket/{before}/stdout", "to": "/in", "login": "store"}]}
        return keys

    at_home = {"image": {"rootfsArchive": f"{root}.tar"}, "constraints": {"node": "home"}}
    steps = [
        step("first", "", command=["/bin/sh", "-c", "echo home"], **at_home),
        step("second", "first", batchScript='#!/bin/sh\necho "$(cat in), $SLURM_CLUSTER_NAME"\n'),
        step("third", "second", command=["/bin/sh", "-c", 'read -r line </in; echo "$line, home"'], **at_home),
    ]
    world.godwit("job", "submit", "-", text=json.dumps({"workflow": "trip", "jobs": steps}))
    site.await_state("trip", "completed", 120)
    result = (store / "objects/bucket/third/stdout").read_text()
    expect(result == "home, test, home\n", f"the result is {result!r}")


def function(world: World) -> None:
    """A function's call is a batch job, which reads its input and writes its result."""
    script = '#!/bin/sh\ntr a-z A-Z <"$INPUT_FILE_PATH" >"$TMP_OUTPUT_DIR/loud"\n'
    world.godwit("function", "apply", "-", text=json.dumps({"function": "shout", "batchScript": script}))
    world.cleanups.append(lambda: world.godwit("function", "remove", "shout"))
    said = world.godwit("function", "call", "shout", world.write("quiet", "hello"))
    expect("HELLO" in said, f"the call said: {said}")


def triggered_function(world: World) -> None:
    """A file that arrives in a folder starts a batch job, whose result is stored."""
    inbox, results = world.write("inbox/first", "hello").parent, world.user_home / "loud"
    document = {"function": "relay", "batchScript": '#!/bin/sh\ntr a-z A-Z <"$INPUT_FILE_PATH" >"$TMP_OUTPUT_DIR/loud"\n'}
    document |= {"trigger": {"folder": str(inbox), "interval": "1s", "settle": "0s"}, "output": str(results)}
    world.godwit("function", "apply", "-", text=json.dumps(document))
    world.cleanups.append(lambda: world.godwit("function", "remove", "relay"))
    result = results / "first/loud"
    eventually("the result", lambda: result.exists() or expect(False, world.godwit("function", "show", "relay")), 60)
    expect(result.read_text() == "HELLO", f"the result is {result.read_text()!r}")


def schedule(world: World) -> None:
    """Each run of a schedule is a batch job."""
    job = site.submit(f"#!/bin/sh\n{site.count('scheduled')}\n", name="nightly", schedule="@yearly")
    for number in (1, 2):
        world.godwit("job", "trigger", job)
        site.await_state(f"nightly[{number}]", "completed")
    site.expect_runs("scheduled", 2)


def core_hours(world: World) -> None:
    """The cores of the allocation enter the usage report and the pilots' budget, which then holds up the next job."""
    site.restart(f"machines.providers={world.write('providers/slurm.yaml', 'kind: slurm').parent}")
    words = ("--provider", "slurm", "--cpus", 2, "--memory", "1GiB", "--maximum", 0, "--time-limit", "10m")
    eventually("the class", lambda: world.godwit("scale", "set", "ada--pilots", *words, "--month-budget", 0.002))
    world.cleanups.append(lambda: world.godwit("scale", "remove", "ada--pilots"))
    before = world.ask("usage").get("total", {}).get("cpuHours", 0)
    shown = site.await_state(site.submit("#!/bin/sh\n#SBATCH --ntasks=4\nsleep 4\n"), "completed")
    hours = 4 * (shown["endedUnixSeconds"] - shown["startedUnixSeconds"]) / 3600
    used, spent = world.ask("usage")["total"]["cpuHours"] - before, world.ask("scale", "status")["classes"][0]["spentThisMonth"]
    expect(abs(used - hours) < 1e-4 and abs(spent - hours) < 1e-4, f"{hours} h are {used} h of usage, and {spent} spent")
    job = site.submit("#!/bin/sh\n")
    eventually("the reason", lambda: site.show(job).get("waitReason", {}).get("code") == "budgetSpent")
    world.godwit("scale", "set", "ada--pilots", "--month-budget", 1)
    site.await_state(job, "completed")


def unreadable_output(world: World) -> None:
    """Output that cannot be copied stays in the job's folder."""
    output = {"to": str(world.user_home / "never"), "paths": ["result"]}
    message = site.await_state(site.submit("#!/bin/sh\necho kept >result; chmod 0 result\n", output=output), "failed")["message"]
    aside = [folder for folder in site.folders() if str(folder) in message]
    expect(aside and (aside[0] / "result").read_text() == "kept\n", f"it failed with: {message}")
    shutil.rmtree(aside[0])


def without_a_cluster(world: World) -> None:
    """An agent of its own on the login node runs its administrator's mirrored jobs."""
    world.login.run("godwitd", "init", "--cluster", "solo")
    settings = ("batch.mirror=true", "batch.interval=1s", "listen.port=7500", "metrics.enabled=false")
    agent = world.login.start("solo", "godwitd", "run", *(word for each in settings for word in ("--set", each)))
    world.cleanups.append(agent.kill)
    eventually("the agent", lambda: "agent.ready" in agent.log.read_text())
    document = json.dumps({"name": "solo", "batchScript": "#!/bin/sh\nid -un; echo $SLURM_JOB_USER\n"})
    for words, text in ((("submit", "-"), document), (("wait", "solo"), ""), (("logs", "solo"), "")):
        said = world.login.run("godwit", "job", *words, text=text, variables={"GODWIT_AGENT": "127.0.0.1:7500"})
    expect(said.split() == [USER, USER], f"it ran as {said}")


def replaced_commands(world: World) -> None:
    """The example for PBS submits, follows and cancels jobs of a stand-in."""
    shutil.copytree(REPOSITORY / "agents/batch/pbs", world.folder / "pbs")
    for name in ("qsub", "qselect", "qstat", "qdel"):
        shutil.copy(REPOSITORY / "integration/stages/hpc/pbs-stand-in", world.programs / name)
    site.restart(*(f"batch.{verb}={world.folder}/pbs/{verb}" for verb in ("submit", "query", "cancel")))
    world.cleanups.append(site.restart)
    failing, endless = site.submit("#!/bin/sh\necho $PBS_JOBID\nexit 4\n"), site.submit("#!/bin/sh\nexec sleep 600\n")
    expect("exit code 4" in site.await_state(failing, "failed")["message"], "another reason")
    expect(".server" in site.log(failing), "it did not run under the stand-in")
    site.await_state(endless, "running")
    world.godwit("job", "cancel", endless)
    site.await_state(endless, "cancelled")
    expect(not list((world.user_home / "pbs-jobs").iterdir()), "the stand-in still has a job")


CHECKS = [whole_life, waiting, failures, signals_and_time_limit, only_the_owner, array, workflow, function]
CHECKS += [triggered_function, schedule, core_hours, unreadable_output, without_a_cluster, replaced_commands]
