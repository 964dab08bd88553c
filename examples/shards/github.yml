# A hunt in 16 jobs. Copy it to .github/workflows/. Outside Perjury's repository, replace ./ with OWNER/REPOSITORY@REF.
name: sharded hunt
on: workflow_dispatch
permissions:
  contents: read
jobs:
  shard:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16]
    steps:
      - uses: actions/checkout@v7
      - uses: ./
        with:
          command: hunt
          # Each workflow run gets its own range of a million seeds.
          arguments: --runs 100000 --seed ${{ github.run_number }}000000 --shard ${{ matrix.shard }}/${{ strategy.job-total }}
          artifact: shard-${{ matrix.shard }}-attempt-${{ github.run_attempt }}
  merge:
    needs: shard
    if: ${{ !cancelled() }}
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v7
        with:
          pattern: shard-*
          path: shards
      - uses: ./
        with:
          command: merge
          arguments: shards
          artifact: merged-attempt-${{ github.run_attempt }}
