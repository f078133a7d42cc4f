"""Writes a random genome, and reads from it with one changed base each."""

import random
from pathlib import Path

draw = random.Random(1)
genome = "".join(draw.choices("ACGT", k=200_000))
Path("genome.fa").write_text(f">genome\n{genome}\n")
with Path("reads.fq").open("w") as reads:
    for number in range(15_000):
        start = draw.randrange(len(genome) - 100)
        reads.write(f"@{number}\n{genome[start : start + 50]}A{genome[start + 51 : start + 100]}\n+\n{'I' * 100}\n")
