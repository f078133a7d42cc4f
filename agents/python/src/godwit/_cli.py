"""The command line, spelled as that of the Linux CLI."""

import argparse
import io
import json
import logging
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NoReturn

from . import __version__, _login, _run, _ssh
from ._client import Client
from ._console import discard_output, local_time, print_log, print_table, say
from ._errors import APIError, Error, Unreachable, printable

OPEN_STATES = "queued starting restoring running checkpointing migrating suspended stopping"
EXIT_CODES = {401: 6, 403: 6, 404: 3, 502: 5, 503: 5, 504: 7}


class _Parser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        # The server's messages may advise a command that this package lacks.
        if message.startswith("argument COMMAND: invalid choice"):
            message += ". The Linux CLI and the web page have the other commands"
        super().error(message)


def _client(options: argparse.Namespace) -> Client:
    return Client(options.url, ca_file=options.ca_file)


def _list(options: argparse.Namespace) -> None:
    states = options.state or ([] if options.all else OPEN_STATES.split())
    jobs = list(_client(options).jobs(states=states, user=options.user, sort="submitted"))
    if options.output != "json":
        # Services and functions have a record with counts, which `job cancel` would remove.
        jobs = [job for job in jobs if job.get("kind") not in ("service", "function") or job.get("counts") is None]
    if options.output == "json":
        print(json.dumps({"jobs": jobs}, indent=2))
    elif options.output == "name":
        print("".join(f"{printable(job['name'])}\n" for job in jobs), end="")
    elif not jobs:
        say("no jobs" if options.all or options.state else "no jobs; --all lists the ended ones too")
    else:
        rows = [
            [job.get(key, "") for key in ("number", "name", "user", "state")]
            + [local_time(job.get("submittedUnixSeconds", 0)), job.get("message", "")]
            for job in jobs
        ]
        print_table([["NUMBER", "NAME", "USER", "STATE", "SUBMITTED", "MESSAGE"], *rows])


def _logs(options: argparse.Namespace) -> None:
    print_log(_client(options).job(options.job).logs(follow=options.follow, tail=options.tail), raw=options.raw)


def _cancel(options: argparse.Namespace) -> None:
    client = _client(options)
    # All names are looked up first, so that a mistyped one cancels nothing.
    for job in [client.job(name) for name in options.jobs]:
        job.cancel()
        print(printable(f"cancelled {job.name}"))


def _parser() -> argparse.ArgumentParser:
    top: argparse.ArgumentParser = _Parser(
        prog="godwit",
        description="The commands of Godwit's Python package, which use the cluster's HTTP API.",
        epilog="The Linux CLI and the web page have all the others. See using/python.md in the manual.",
    )
    top.add_argument("--version", action="version", version=f"{__version__} (Python package)")
    commands = top.add_subparsers(required=True, metavar="COMMAND")

    def command(
        group: "argparse._SubParsersAction[argparse.ArgumentParser]",
        name: str,
        action: Callable[[argparse.Namespace], int | None],
        summary: str,
        usage: str | None = None,
    ) -> Callable[..., object]:
        parser = group.add_parser(name, help=summary, description=summary, usage=usage, allow_abbrev=False)
        parser.set_defaults(action=action, parser=parser)
        parser.add_argument("--url", help="the address of the cluster's web page; default: GODWIT_URL, or the last one")
        parser.add_argument("--ca-file", metavar="FILE", help="the CA of that server, if the system does not know it")
        return parser.add_argument

    add = command(commands, "join", _login.join, "Accept an invitation from 'godwit user invite'.")
    add("token", nargs="?", help="the invitation; without it, or with -, it is read from standard input")
    add("--token-file", metavar="FILE", help="read the invitation from this file")
    add("--replace", action="store_true", help="forget the token of an earlier invitation")

    add = command(commands, "login", _login.login, "Log in at your site's identity provider.")
    add("--provider", metavar="NAME", help="the provider, if the cluster has several")
    add("--token-file", metavar="FILE", help="save the API token in this file instead; - for standard input")
    add("--no-open", action="store_true", help="do not open a browser")
    add("--replace", action="store_true", help="forget the token of an earlier invitation")

    logout = commands.add_parser("logout", help="Revoke and forget the saved token.")
    logout.set_defaults(action=_login.logout)
    logout.add_argument("--force", action="store_true", help="also if it came from an invitation")

    add = command(commands, "web", _login.web, "Sign a browser in at the web page.")
    add("--no-open", action="store_true", help="only print the link")

    usage = "godwit run --project FOLDER [OPTION ...] [IMAGE] -- COMMAND ..."
    add = command(commands, "run", _run.run, "Run a command in a copy of a folder, and exit with its code.", usage)
    add("image", nargs="?", help="default: the project's environment, which is built")
    add("--project", required=True, metavar="FOLDER", help="the local folder")
    add("--fetch", action="append", default=[], metavar="PATH", help="a file, folder or pattern to bring back")
    add("--name", help="the job's name; default: the project's, and six digits")
    add("--deadline", metavar="WHEN", help="when it must be done: 2h, 2027-05-01T09:00")
    add("--cpu-time", metavar="DURATION", help="the work that it needs, with --deadline")
    add("--cpus", type=float, metavar="VCPUS", help="the maximum number of vCPUs")
    add("-m", "--memory", type=_run.memory, metavar="AMOUNT", help="the memory limit: 512m, 2g, 2GiB")
    add("--gpus", type=_run.gpus, metavar="COUNT|all", help="whole GPUs; all: those of the node that has the most")
    add("--time-limit", type=_run.duration, metavar="DURATION", help="end the job after it has run this long")
    add("--account", metavar="NAME", help="the account that it runs in")
    add("--entrypoint", metavar="PROGRAM", help="a program that gets the command as its arguments")
    add("-w", "--workdir", metavar="PATH", help="the working directory; default: /project")
    add("--dataset", action="append", default=[], metavar="NAME[@VERSION][:TARGET]", help="mount it, at /data/NAME")
    add("-e", "--env", action="append", default=[], metavar="NAME[=TEXT]", help="set or pass on a variable")
    add("--secret", action="append", default=[], metavar="[VARIABLE=]NAME", help="provide one of your secrets")
    add("-v", "--volume", action="append", default=[], metavar="VOLUME:TARGET[:ro]", help="mount a volume")
    add("-d", "--detach", action="store_true", help="print the job's id and exit")
    add("--raw", action="store_true", help="pass control characters to the terminal")

    jobs = commands.add_parser("job", help="List, follow and cancel jobs, and fetch their results.")
    verbs = jobs.add_subparsers(required=True, metavar="COMMAND")
    add = command(verbs, "list", _list, "List the jobs that have not ended.")
    add("-a", "--all", action="store_true", help="also those that have ended")
    add("--state", action="append", help="only jobs in this state")
    add("--user", help="only this user's jobs")
    add("-o", "--output", choices=["table", "name", "json"])

    add = command(verbs, "logs", _logs, "Print a job's output.")
    add("job", help="its name, number or id")
    add("-f", "--follow", action="store_true", help="keep printing until the job has ended")
    add("-n", "--tail", type=int, default=0, metavar="COUNT", help="only this many lines from the end")
    add("--raw", action="store_true", help="pass control characters to the terminal")

    add = command(verbs, "cancel", _cancel, "Cancel jobs.")
    add("jobs", nargs="+", metavar="job", help="a name, number or id")

    add = command(verbs, "fetch", _run.fetch, "Bring the results of an ended job to this machine.")
    add("job", help="its name, number or id")
    add("folder", nargs="?", default=".", help="the folder to write into, usually the project's")
    add("--replace", action="store_true", help="move files that you have made or edited aside")

    ssh = commands.add_parser("ssh", help="Reach your jobs and workspaces with ssh, scp, rsync and editors.")
    verbs = ssh.add_subparsers(required=True, metavar="COMMAND")
    command(verbs, "config", _ssh.config, "Print the lines for ~/.ssh/config that make 'ssh NAME.godwit' work.")
    add = command(verbs, "proxy", _ssh.proxy, "Connect standard input and output to an ssh server; ssh runs this.")
    add("name", help="a workspace or job")

    tokens = commands.add_parser("token", help="Create API tokens.").add_subparsers(required=True, metavar="COMMAND")
    add = command(tokens, "create", _login.create_token, "Create a token for a script or another computer.")
    add("name", nargs="?", default="", help="what it is for")
    add("--role", default="", help="read, call, submit or admin; default: yours")
    add("--for", dest="lifetime", type=_login.seconds, default=0, metavar="DURATION", help="default: 30d")
    return top


def parse(words: list[str]) -> argparse.Namespace:
    end = words.index("--") if words[:1] == ["run"] and "--" in words else len(words)
    options, rest = _parser().parse_known_args(words[:end])
    parser = getattr(options, "parser", None) or _parser()
    options.command = words[end + 1 :]
    if options.action is _run.run and not options.command:
        parser.error("write the command after --, as in: --project . -- python train.py")
    if rest:
        parser.error(f"unknown argument {rest[0][:24]!r}")
    return options


def main() -> int:
    for stream in (sys.stdout, sys.stderr):
        # A console or a file on Windows may lack characters of a name or a message.
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="backslashreplace")
    logging.basicConfig(format="godwit: %(message)s")
    options = parse(sys.argv[1:])
    try:
        status = options.action(options) or 0
        sys.stdout.flush()
        return status
    except KeyboardInterrupt:
        return 130
    except BrokenPipeError:
        discard_output()
        return 0
    except APIError as error:
        say(_run.naming_flags(str(error)) if options.action is _run.run else error)
        return 4 if error.code == "infeasible" else EXIT_CODES.get(error.status, 1)
    except (Error, OSError, EOFError) as error:
        say(error)
        return 5 if isinstance(error, Unreachable) else 1


def script() -> int:
    """`godwit`. It gives way to the Linux CLI, which pip's folder would otherwise hide in PATH."""
    for folder in os.get_exec_path() if sys.platform == "linux" else []:
        program = Path(folder, "godwit")
        if program.is_absolute() and program.is_file() and os.access(program, os.R_OK | os.X_OK):
            with program.open("rb") as file:
                if file.read(4) == b"\x7fELF":
                    os.execv(program, ["godwit", *sys.argv[1:]])
    return main()
