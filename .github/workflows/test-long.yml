# Runs the long form of the tests every night, each kind in a job of its own.
name: test-long

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        kinds: [rust, wasm, e2e, firefox, deployment, consumers webkit]
    runs-on: ubuntu-latest
    # Debian has the browsers as packages, and network namespaces need the privileges.
    container:
      image: rust:1-bookworm
      options: --privileged
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - run: npm run test:long -- ${{ matrix.kinds }}
