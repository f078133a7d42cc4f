"""Pickles the executor's calls and outcomes. It is also the program of the executor's jobs.

A job's Python may be older and lack this package, so this file imports only what Python 3.8 has.
"""

from __future__ import annotations

import importlib
import io
import json
import os
import pickle
import sys
import traceback
import types
from typing import Any

PYTHON = f"{sys.implementation.name} {sys.version_info[0]}.{sys.version_info[1]}"
# The exit code of a job whose outcome is an exception or a problem. Python itself never exits with it.
CALL_FAILED = 70


def cloudpickle() -> types.ModuleType | None:
    try:
        return importlib.import_module("cloudpickle")
    except ImportError:
        return None


def dumps(value: object, **facts: str) -> bytes:
    """A line of JSON with the facts, and then the pickle."""
    module = cloudpickle()
    base: Any = (module or pickle).Pickler

    class Pickler(base):  # type: ignore[misc]
        def reducer_override(self, item: object) -> Any:
            if isinstance(item, types.CodeType):
                facts["python"] = PYTHON
            if module:
                return super().reducer_override(item)
            if isinstance(item, (type, types.FunctionType)) and (
                item.__module__ == "__main__" or "<" in item.__qualname__
            ):
                raise pickle.PicklingError(
                    f"a job cannot import {item.__qualname__}; run `pip install cloudpickle`, or move it to the top "
                    "level of a module of the project"
                )
            return NotImplemented

    content = io.BytesIO()
    Pickler(content, protocol=5).dump(value)
    return json.dumps(facts).encode() + b"\n" + content.getvalue()


def facts_of(data: bytes) -> dict[str, str]:
    facts: dict[str, str] = json.loads(data[: data.index(b"\n")])
    return facts


def loads(data: bytes) -> Any:
    python = facts_of(data).get("python", PYTHON)
    # Bytecode of another version can crash the interpreter, or compute something else.
    if python != PYTHON:
        raise pickle.UnpicklingError(
            f"it has code for {python}, which {PYTHON} cannot run; use the same version on both sides, or move the "
            "function or class to a module of the project"
        )
    return pickle.loads(memoryview(data)[data.index(b"\n") + 1 :])


def run(call: bytes) -> bytes:
    """The outcome: a value, an exception with its `traceback`, or a `problem`."""
    try:
        function, arguments, keywords = loads(call)
    except Exception as error:  # noqa: BLE001 (unpickling runs any code)
        remedy = "; add it to the project or to its requirements" if isinstance(error, ImportError) else ""
        problem = f"the job's Python cannot load the function or its arguments: {error}{remedy}"
        print(problem, file=sys.stderr)
        return dumps(None, problem=problem, traceback=traceback.format_exc())
    facts = {}
    try:
        value = function(*arguments, **keywords)
    except BaseException as error:  # noqa: BLE001 (the future raises it)
        traceback.print_exc()
        value, facts = error, {"traceback": traceback.format_exc()}
    try:
        return dumps(value, **facts)
    except Exception as error:  # noqa: BLE001 (pickling runs any code)
        problem = f"the job cannot pickle its {type(value).__name__}: {error}"
        print(problem, file=sys.stderr)
        return dumps(None, problem=problem, **facts)


if __name__ == "__main__":
    # The function may change the working directory.
    source, target = map(os.path.abspath, sys.argv[1:])
    sys.path.insert(1, os.getcwd())
    # The folder is made first, or a killed job would also be blamed for a missing output.
    os.makedirs(os.path.dirname(target), exist_ok=True)
    with open(source, "rb") as call_file:
        outcome = run(call_file.read())
    with open(target, "wb") as outcome_file:
        outcome_file.write(outcome)
    sys.exit(CALL_FAILED if facts_of(outcome).keys() & {"problem", "traceback"} else 0)
