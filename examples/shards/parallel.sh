#!/usr/bin/env bash
# Runs a campaign with GNU parallel, and merges it. With PARALLEL="--sshlogin a,b,c" the shards run on those hosts, which
# need perjury and rsync.
# Usage: parallel.sh SHARDS hunt --runs 100000 --seed 1
set -euo pipefail
shards="${1:?give the number of shards, and then the command}"
shift
store="$(mktemp -d perjury-XXXXXX)"

# A shard that finds a violation exits with 1; the merge gives the verdict, and names shards that are missing.
seq "$shards" | parallel --quote --return "$store/{}/shards" perjury "$@" --jobs 1 --shard "{}/$shards" --store "$store/{}" >&2 || true
perjury merge --store "$store"
