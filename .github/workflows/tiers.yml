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
        tier: [static, simulation, namespaces, hosts, machines]
    runs-on: [self-hosted, linux]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - if: matrix.tier == 'namespaces'
        uses: actions/cache@v4
        with:
          path: target/released/*/systole.xz
          key: released-${{ hashFiles('.ci/released', 'tests/released/*/state/*') }}
      - if: matrix.tier == 'namespaces'
        run: .ci/released
      - run: .ci/tier ${{ matrix.tier }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.tier }}
          path: |
            target/fault-scripts
            target/matrix
            target/catalogue
