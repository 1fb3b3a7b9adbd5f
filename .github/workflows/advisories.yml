name: Advisories
on:
  schedule:
    - cron: "43 4 * * *"
  pull_request:
    paths: [Cargo.lock]
permissions:
  contents: read
jobs:
  advisories:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: .ci/tier advisories
