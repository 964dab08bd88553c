name: Perjury
description: Runs a Jepsen-style consistency test and uploads its report. Fails on a violation or an unknown verdict.
inputs:
  command:
    description: The subcommand to run (test, hunt, regress, matrix or merge).
    default: test
  arguments:
    description: The subcommand's options, separated by spaces or line breaks. Quote a value that has spaces. Nothing is expanded.
    default: --nemesis partition,kill --time-limit 30s
  store:
    description: The directory in which runs are stored.
    default: results/runs
  artifact:
    description: The name of the artifact that contains the stored runs.
    default: perjury
outputs:
  exit-code:
    description: The exit code of perjury. 0 valid, 1 violation, 2 unknown, 254 usage error, 255 harness error.
    value: ${{ steps.run.outputs.exit-code }}
runs:
  using: composite
  steps:
    - name: Compute the cache key
      id: program
      shell: bash
      run: |
        cd "$GITHUB_ACTION_PATH"
        # Hash only the crates: with `uses: ./`, this directory also holds downloaded shards and stored runs.
        crates="checker harness nemesis results systems verdict workloads"
        sources=$(find Cargo.toml Cargo.lock $crates -type f ! -name '*.md' \( -name 'Cargo.*' -o -name '*.toml' -o -path '*/src/*' -o -path '*/assets/*' -o -path '*/templates/*' -o -path '*/schemas/*' \) \
          ! -path 'results/runs/*' -print0 | LC_ALL=C sort -z | xargs -0 cat | git hash-object --stdin)
        echo "folder=$RUNNER_TEMP/perjury-$sources" >> "$GITHUB_OUTPUT"
        echo "key=perjury-$RUNNER_OS-$RUNNER_ARCH-$sources" >> "$GITHUB_OUTPUT"
    - name: Restore the binary
      id: cache
      uses: actions/cache/restore@v6
      with:
        path: ${{ steps.program.outputs.folder }}
        key: ${{ steps.program.outputs.key }}
    - name: Download or build the binary
      shell: bash
      env:
        PERJURY_PROGRAM: ${{ steps.program.outputs.folder }}
        PERJURY_RELEASE: ${{ github.action_repository && format('{0}/{1}/releases/download/{2}', github.server_url, github.action_repository, github.action_ref) }}
      run: '"$GITHUB_ACTION_PATH/.ci/program" "$PERJURY_PROGRAM" "$PERJURY_RELEASE"'
    # `actions/cache` would save only at the end of a job that succeeded.
    - name: Save the binary
      if: ${{ steps.cache.outputs.cache-hit != 'true' }}
      uses: actions/cache/save@v6
      with:
        path: ${{ steps.program.outputs.folder }}
        key: ${{ steps.program.outputs.key }}
    - name: Allow user namespaces
      if: ${{ inputs.command != 'merge' && inputs.command != 'matrix' }}
      shell: bash
      run: '"$GITHUB_ACTION_PATH/.ci/namespaces"'
    - name: Run perjury
      id: run
      shell: bash
      env:
        PERJURY_PROGRAM: ${{ steps.program.outputs.folder }}
        PERJURY_COMMAND: ${{ inputs.command }}
        PERJURY_ARGUMENTS: ${{ inputs.arguments }}
        PERJURY_STORE: ${{ inputs.store }}
      run: |
        code=0
        "$GITHUB_ACTION_PATH/.ci/with-arguments" "$PERJURY_ARGUMENTS" "$PERJURY_PROGRAM/perjury" "$PERJURY_COMMAND" || code=$?
        echo "exit-code=$code" >> "$GITHUB_OUTPUT"
        exit "$code"
    - name: Upload the runs
      if: ${{ always() }}
      uses: actions/upload-artifact@v7
      with:
        name: ${{ inputs.artifact }}
        path: ${{ inputs.store }}
        if-no-files-found: ignore
