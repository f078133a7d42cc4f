"""Grows an HDF5 file, which is locked and open for reading and writing."""

import h5py
import numpy as np

draw = np.random.default_rng(1)
with h5py.File("quantiles.h5", "w") as file:
    rows = file.create_dataset("rows", (0, 500), maxshape=(None, 500), chunks=(1, 500), track_times=False)
    for row in range(200):
        rows.resize(row + 1, 0)
        rows[row] = np.sort(draw.random(35_000))[::70]
        file.flush()
