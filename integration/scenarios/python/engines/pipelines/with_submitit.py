"""An array, a function that raises, and a cancellation."""

import operator
import time

import submitit
from configuration import executor


def await_state(job: submitit.Job[None], state: str) -> None:
    while not job.get_info().get("State", "").startswith(state):
        time.sleep(1)


assert executor.cluster == "slurm"
products = executor.map_array(operator.mul, [2, 3], [5, 7])
broken = executor.submit(operator.truediv, 1, 0)
slow = executor.submit(time.sleep, 600)
assert [job.result() for job in products] == [10, 21]
assert "ZeroDivisionError" in str(broken.exception())
await_state(products[1], "COMPLETED")
await_state(broken, "FAILED")
await_state(slow, "RUNNING")
slow.cancel()
await_state(slow, "CANCELLED")
