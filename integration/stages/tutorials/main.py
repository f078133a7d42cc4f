"""Runs the commands of tutorials: main.py FOLDER PROGRAMS PAGE ... `run` starts it in new namespaces."""

import re
import sys
import time
from dataclasses import dataclass, field
from pathlib import Path

from expectations import Failure
from lab import USERS, Lab
from paths import REPOSITORY

EXAMPLES = REPOSITORY / "agents/examples"
TIMEOUT_SECONDS = 180


@dataclass
class Step:
    """A block of commands, with the output that the page shows for it."""

    place: str
    machine: str
    commands: str
    expected: list[str] = field(default_factory=list)
    repeats: bool = False

    def missing(self, output: str) -> list[str]:
        """The expected lines that the output lacks. The width of columns does not matter."""
        lines = [" ".join(line.split()) for line in output.splitlines()]

        def is_printed(expected: str) -> bool:
            pattern = ".*".join(re.escape(" ".join(part.split())) for part in expected.split("..."))
            return any(re.fullmatch(pattern, line) for line in lines)

        return [line for line in self.expected if not is_printed(line)]


def steps(page: Path) -> list[Step]:
    """Refuses any other kind of block, so that no command of a tutorial goes untested."""
    text = page.read_text()
    found: list[Step] = []
    for block in re.finditer(r"^```(.*?)\n(.*?)^```$", text, re.MULTILINE | re.DOTALL):
        line = text.count("\n", 0, block.start()) + 1
        match block[1].split():
            case ["sh", machine] if machine in USERS:
                found.append(Step(f"{page}:{line}", machine, block[2]))
            case ["text"] | ["text", "eventually"] as words if found and not found[-1].expected:
                found[-1].expected = block[2].splitlines()
                found[-1].repeats = "eventually" in words
            case ["yaml" | "bash", file]:
                if block[2] != (EXAMPLES / file).read_text():
                    raise Failure(f"{page}:{line}: the block differs from {EXAMPLES / file}")
            case _:
                raise Failure(f"{page}:{line}: a block must be `sh MACHINE`, `text` after such a block, or an example's file")
    if not found:
        raise Failure(f"{page} has no commands")
    return found


def perform(step: Step, lab: Lab, token: str) -> str:
    """Returns what the commands printed."""
    print(f"--- {step.place}, on {step.machine}\n{step.commands}", end="", flush=True)
    start = time.monotonic()
    while True:
        status, output = lab.run(step.machine, step.commands.replace("TOKEN", token), TIMEOUT_SECONDS)
        missing = step.missing(output)
        if (status == 0 and not missing) or not step.repeats or time.monotonic() > start + TIMEOUT_SECONDS:
            break
        time.sleep(0.3)
    print(re.sub(r"(?m)^(?=.)", "    ", output), f"({time.monotonic() - start:.0f} s)", sep="", flush=True)
    if status != 0:
        raise Failure(f"{step.place}: exit status {status}")
    if missing:
        raise Failure(f"{step.place}: the output lacks {missing}")
    return output


def main(folder: str, programs: str, *pages: str) -> None:
    tutorial = [step for page in pages for step in steps(Path(page))]
    lab = Lab(Path(folder), Path(programs).resolve())
    token = "TOKEN"
    try:
        for step in tutorial:
            if invitation := re.search(r"^godwitd? join (godwit\S+)$", perform(step, lab, token), re.MULTILINE):
                token = invitation[1]
    except Failure:
        lab.print_logs()
        raise
    print(f"tutorials: {len(tutorial)} steps passed")


try:
    main(*sys.argv[1:])
except Failure as error:
    sys.exit(f"tutorials: error: {error}")
