# Builds that take too long for .ci/run, which has cheaper versions of these checks.
name: builds
on:
  schedule:
    - cron: "17 4 * * 1"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  builds:
    runs-on: ubuntu-24.04
    container: rust:1-bookworm
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - run: .ci/builds
      - run: cp Cargo.lock checker/fuzz/ && cargo build --manifest-path checker/fuzz/Cargo.toml
      - run: cargo test --locked
        working-directory: examples/libraries
