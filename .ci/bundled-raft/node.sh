#!/usr/bin/env bash
# Runs a node of the bundled Raft for a system file. Usage: CONFIG=JSON node.sh PERJURY
# The node reads its configuration from standard input, and exits when that ends. A pipe that it holds open itself never does.
set -eu
exec 3<> <(:)
printf '%s\n' "${CONFIG//INCARNATION/$(date +%s%N)}" >&3
exec "$1" node <&3
