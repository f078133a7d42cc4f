"""Two worker processes share an array that joblib maps from /dev/shm."""

from pathlib import Path

import joblib
import numpy as np


def quantile(values: np.ndarray, factor: int) -> float:
    return float(np.sort(values * factor)[1000])


if __name__ == "__main__":
    shared = np.random.default_rng(1).random(150_000)
    results = joblib.Parallel(n_jobs=2)(joblib.delayed(quantile)(shared, factor) for factor in range(1, 30))
    Path("quantiles.txt").write_text(repr(results))
