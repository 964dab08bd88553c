# A tag such as v0.1.0 makes a release: programs that need no installation, their checksums, and Python wheels.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  linux:
    strategy:
      fail-fast: false
      matrix:
        include:
          - target: x86_64-unknown-linux-gnu
            runner: ubuntu-24.04
          - target: aarch64-unknown-linux-gnu
            runner: ubuntu-24.04-arm
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - name: Make the archive and the wheel
        run: .ci/package ${{ matrix.target }}
      - name: Run a test with them
        run: |
          python3 -m venv "$RUNNER_TEMP/empty"
          "$RUNNER_TEMP/empty/bin/pip" install --no-index --find-links dist perjury
          cd "$RUNNER_TEMP"
          empty/bin/perjury test --nemesis partition --time-limit 10s
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.target }}
          path: dist
          if-no-files-found: error
  release:
    if: github.ref_type == 'tag'
    needs: linux
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          pattern: "*-linux-*"
          path: dist
          merge-multiple: true
      - name: Publish the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes dist/*
  # Nobody has run the program on macOS yet, so the release does not wait for it.
  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - name: Make the archive and the wheel
        run: .ci/package aarch64-apple-darwin
      - name: Run a test with them
        run: |
          python3 -m venv "$RUNNER_TEMP/empty"
          "$RUNNER_TEMP/empty/bin/pip" install --no-index --find-links dist perjury
          cd "$RUNNER_TEMP"
          empty/bin/perjury test --nemesis partition --time-limit 10s
      - uses: actions/upload-artifact@v7
        with:
          name: aarch64-apple-darwin
          path: dist
          if-no-files-found: error
  # This fails if the repository has immutable releases.
  release-macos:
    needs: [release, macos]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: aarch64-apple-darwin
          path: dist
      - name: Add to the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release upload "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" dist/*
