#!/usr/bin/env bash
#SBATCH --job-name=urgent
#SBATCH --mem=256M
#SBATCH --output=urgent.out
#GODWIT objective.cpuTime=20s objective.deadline=3m
set -euo pipefail
seq 1000000 | awk '{ sum += $1 } END { printf "%.0f\n", sum }'
