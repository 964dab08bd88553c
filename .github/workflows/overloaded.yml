# Correct systems must not fail on an overloaded machine. This takes every processor, so it is not part of .ci/run.
name: overloaded
on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  overloaded:
    runs-on: ubuntu-24.04
    container:
      image: rust:1-bookworm
      options: --privileged --init
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends etcd-server postgresql
      - run: cargo build --locked --profile optimized
      - run: .ci/overloaded target/optimized/perjury
