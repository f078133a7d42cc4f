#!/usr/bin/env bash
#SBATCH --job-name=square
#SBATCH --array=1-4
#SBATCH --mem=256M --time=5
#SBATCH --output=square-%a.out
set -euo pipefail
echo $((SLURM_ARRAY_TASK_ID * SLURM_ARRAY_TASK_ID))
