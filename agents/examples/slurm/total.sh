#!/usr/bin/env bash
#SBATCH --job-name=total
#SBATCH --mem=256M --time=5
#SBATCH --output=total.out
set -euo pipefail
awk '{ sum += $1 } END { print "total", sum }' square-*.out
