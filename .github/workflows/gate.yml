name: Gate
on:
  push:
    branches: [main]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  gate:
    runs-on: [self-hosted, linux]
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/cache@v4
        with:
          path: target/released/*/systole.xz
          key: released-${{ hashFiles('.ci/released', 'tests/released/*/state/*') }}
      - run: .ci/released
      - run: .ci/run
