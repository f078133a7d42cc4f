"""Fits a line to doses.csv, and writes it to results/fit.txt."""

import csv
from pathlib import Path
from statistics import linear_regression

from tabulate import tabulate

rows = list(csv.DictReader(Path("doses.csv").read_text().splitlines()))
line = linear_regression([float(row["dose"]) for row in rows], [float(row["response"]) for row in rows])
table = tabulate([("slope", line.slope), ("intercept", line.intercept)], floatfmt=".2f", tablefmt="plain")
Path("results").mkdir(exist_ok=True)
Path("results/fit.txt").write_text(f"{table}\n")
