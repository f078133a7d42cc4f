"""A project of 1,000 files, with which both clients are timed."""

import statistics
import time
from collections.abc import Callable
from pathlib import Path

from expectations import expect_equal, expect_in_time, note

FILES = {f"package/part{number // 50}/module{number}.py": f"VALUE = {number}\n" * 200 for number in range(997)}
FILES |= {".gitignore": "".join(f"*.output{number}\n" for number in range(50)), "requirements.txt": "", "main.py": ""}


def time_starts(main: Path, godwit: Callable[..., str]) -> None:
    """Changes one line before each run, and notes how long after the command the program reads the clock."""
    delays = []
    for number in range(8):
        main.write_text(f"import time; print({number}, time.time())")
        began = time.time()
        printed, moment = godwit("run", "--project", ".", "--", "python", "main.py").split()[:2]
        expect_equal("the line that ran", printed, str(number))
        delays.append(float(moment) - began)
    # The first run builds the image.
    median = statistics.median(delays[1:])
    note(f"from the command to the program: median {median:.2f} s of {', '.join(f'{one:.2f}' for one in delays[1:])}")
    expect_in_time("the start", median, 10)
