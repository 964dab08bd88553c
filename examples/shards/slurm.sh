#!/usr/bin/env bash
# Submits a campaign as a Slurm array, and its merge as a job that waits for it. Run it in a folder that all nodes share.
# Usage: slurm.sh SHARDS hunt --runs 100000 --seed 1
set -euo pipefail
shards="${1:?give the number of shards, and then the command}"
shift
store="$(mktemp -d perjury-XXXXXX)"

array="$(printf '#!/usr/bin/env bash\nexec perjury %s\n' "$(printf '%q ' "$@" --shard "auto/$shards" --store "$store")" |
  sbatch --parsable --array="1-$shards" --cpus-per-task=2 --output="$store/shard-%a.log")"
# afterany: a shard that finds a violation exits with 1.
printf '#!/usr/bin/env bash\nexec perjury merge --store %q\n' "$store" |
  sbatch --dependency="afterany:${array%%;*}" --output="$store/merge.log"
echo "the summary will be in $store/merge.log"
