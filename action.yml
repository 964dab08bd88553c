name: Perjury
description: Puts a cluster under oath. Runs a test, keeps its report, and fails on a proven violation, or if nothing could be proven.
inputs:
  command:
    description: What to run, test, hunt, matrix or merge.
    default: test
  arguments:
    description: The options of the command, as on a command line without quotes.
    default: --nemesis partition,kill --time-limit 30s
  store:
    description: The folder that runs are kept in.
    default: results/runs
  artifact:
    description: The name of the artifact that the runs are uploaded as.
    default: perjury
outputs:
  exit-code:
    description: The exit code of perjury. 0 valid, 1 a proven violation, 2 unknown, 254 wrong usage, 255 the harness failed.
    value: ${{ steps.run.outputs.exit-code }}
runs:
  using: composite
  steps:
    - name: Name the program
      id: program
      shell: bash
      run: |
        cd "$GITHUB_ACTION_PATH"
        # Only the crates count: with `uses: ./`, this directory also holds downloaded shards and stored runs.
        crates=$(sed -n 's/^members = //p' Cargo.toml | tr -d '[]",')
        sources=$(find Cargo.toml Cargo.lock $crates -type f ! -name '*.md' \( -name 'Cargo.*' -o -path '*/src/*' -o -path '*/assets/*' -o -path '*/templates/*' -o -path '*/schemas/*' \) \
          ! -path 'results/runs/*' -print0 | LC_ALL=C sort -z | xargs -0 cat | git hash-object --stdin)
        echo "folder=$RUNNER_TEMP/perjury-$sources" >> "$GITHUB_OUTPUT"
        echo "key=perjury-$RUNNER_OS-$RUNNER_ARCH-$sources" >> "$GITHUB_OUTPUT"
    - name: Keep the program for later jobs
      uses: actions/cache@v6
      with:
        path: ${{ steps.program.outputs.folder }}
        key: ${{ steps.program.outputs.key }}
    - name: Take the released program, or build it
      shell: bash
      env:
        PERJURY_PROGRAM: ${{ steps.program.outputs.folder }}
        PERJURY_RELEASE: ${{ github.action_repository && format('{0}/{1}/releases/download/{2}', github.server_url, github.action_repository, github.action_ref) }}
      run: '"$GITHUB_ACTION_PATH/.ci/program" "$PERJURY_PROGRAM" "$PERJURY_RELEASE"'
    - name: Run perjury
      id: run
      shell: bash
      env:
        PERJURY_PROGRAM: ${{ steps.program.outputs.folder }}
        PERJURY_COMMAND: ${{ inputs.command }}
        PERJURY_ARGUMENTS: ${{ inputs.arguments }}
        PERJURY_STORE: ${{ inputs.store }}
      run: |
        set -f # the options are split into words, but never taken for patterns of file names
        code=0
        "$PERJURY_PROGRAM/perjury" "$PERJURY_COMMAND" $PERJURY_ARGUMENTS || code=$?
        echo "exit-code=$code" >> "$GITHUB_OUTPUT"
        exit "$code"
    - name: Keep the runs
      if: ${{ always() }}
      uses: actions/upload-artifact@v7
      with:
        name: ${{ inputs.artifact }}
        path: ${{ inputs.store }}
        if-no-files-found: ignore
