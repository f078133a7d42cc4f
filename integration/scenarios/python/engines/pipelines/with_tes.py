"""with_tes.py URL [COMMAND]: two tasks pass a directory through the URL, one fails, and one is cancelled.

The first task runs the command between its two writes.
"""

import os
import sys
import time
from typing import Any

import tes
from configuration import client

url, pause = sys.argv[1], "".join(sys.argv[2:])


def submit(script: str, stdout: str | None = None, **fields: Any) -> str:
    executor = tes.Executor(image=os.environ["IMAGE"], command=["sh", "-ec", script], stdout=stdout)
    return client.create_task(tes.Task(executors=[executor], **fields))


def end(task: str, state: str) -> tes.ExecutorLog:
    client.wait(task)
    full = client.get_task(task, "FULL")
    assert full.state == state, full
    return full.logs[0].logs[0]


assert client.get_service_info().name == "Godwit"
first = submit(
    f"cat /word\n{pause}\ntr a-z A-Z </word",
    stdout="/out/deep/two words",
    inputs=[tes.Input(path="/word", content="godwit\n")],
    outputs=[tes.Output(path="/out", url=url, type="DIRECTORY")],
    resources=tes.Resources(cpu_cores=1, ram_gb=0.5, disk_gb=0.1),
)
end(first, "COMPLETE")
inputs = [tes.Input(path="/in", url=url, type="DIRECTORY"), tes.Input(path="/one", url=f"{url}/deep/two words")]
assert end(submit("cat /in/deep/* /one", inputs=inputs), "COMPLETE").stdout == "godwit\nGODWIT\n" * 2
assert end(submit("exit 3"), "EXECUTOR_ERROR").exit_code == 3
slow = submit("sleep 600")
while client.get_task(slow).state != "RUNNING":
    time.sleep(0.5)
client.cancel_task(slow)
end(slow, "CANCELED")
assert client.list_tasks("BASIC").tasks[0].id == slow
