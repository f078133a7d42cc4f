"""Two apps in turn, and one that fails."""

import parsl
from configuration import provider
from parsl.jobs.states import JobState


@parsl.python_app
def double(number: int) -> int:
    return 2 * number


@parsl.bash_app
def broken() -> str:
    return "exit 3"


assert double(double(5)).result(120) == 20
assert broken().exception(60).exitcode == 3
assert [status.state for status in provider.status(list(provider.resources))] == [JobState.RUNNING]
parsl.dfk().cleanup()
