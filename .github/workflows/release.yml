name: Release
on: workflow_dispatch
permissions:
  contents: read
jobs:
  test:
    runs-on: [self-hosted, linux]
    timeout-minutes: 1200
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/cache@v4
        with:
          path: target/released/*/systole.xz
          key: released-${{ hashFiles('.ci/released', 'tests/released/*/state/*') }}
      - run: .ci/released
      - run: .ci/tier
      - uses: actions/upload-artifact@v4
        with:
          name: results
          path: target/results
  build:
    needs: test
    runs-on: ubuntu-latest
    container: rust:1.100-bookworm
    environment: release
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: results
          path: target/results
      - run: git config --global safe.directory "$PWD" && printenv KEY | gpg --batch --import
        env:
          KEY: ${{ secrets.SIGNING_KEY }}
      - run: .ci/release "$DEBEMAIL"
        env:
          DEBFULLNAME: ${{ vars.DEBFULLNAME }}
          DEBEMAIL: ${{ vars.DEBEMAIL }}
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: target/dist
