name: Tiers
on:
  schedule:
    - cron: "17 1 * * 6"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  tier:
    strategy:
      fail-fast: false
      matrix:
        tier: [explore, stacks, faults, operations, matrix, machines]
    runs-on: [self-hosted, linux]
    steps:
      - uses: actions/checkout@v4
      - run: .ci/tier ${{ matrix.tier }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.tier }}
          path: |
            target/fault-scripts
            target/matrix
