"""Adds to a mapped file, whose size never changes."""

import numpy as np

draw = np.random.default_rng(1)
counts = np.lib.format.open_memmap("counts.npy", mode="w+", dtype="i8", shape=(4096,))
for _ in range(300):
    counts += np.histogram(draw.random(60_000), len(counts), (0, 1))[0]
counts.flush()
