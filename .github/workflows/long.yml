name: long
on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  long:
    # Every part of .ci/long. Those that share a build share a job.
    strategy:
      fail-fast: false
      matrix:
        parts:
          - tests
          - disk rates conformance systems engines hosts unprivileged overloaded
          - sweep responses relay images
          - simulated agreement
          - manual builds
          - package
          - libraries
    runs-on: ubuntu-24.04
    # The script installs Debian's packages as root, and its tests create namespaces and FUSE mounts.
    container:
      image: rust:1-bookworm
      options: --privileged --init
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v7
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
          micromamba-binary-path: /usr/local/bin/micromamba
      - run: apt-get update && apt-get install -y --no-install-recommends python3-pip python3-venv
      - run: .ci/long ${{ matrix.parts }}
  # On a schedule, because a new advisory should not fail an unrelated pull request.
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - run: cargo install cargo-audit --locked
      - run: cargo audit
