name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  # The tier `merge` in three jobs, each of which compiles other things.
  merge:
    strategy:
      fail-fast: false
      matrix:
        kinds: [lint alerts, scripts rust doctests api demo wasm, size e2e chaos]
    runs-on: ubuntu-latest
    # Debian has the browsers as packages.
    container:
      image: rust:1-bookworm
      options: --init --shm-size=2g
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          # The test of the formats reads the history.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
        with:
          cache: ${{ matrix.kinds }}
      - run: bash .ci/run ${{ matrix.kinds }}

  rust-version:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
      - name: Compile with the oldest Rust that Cargo.toml allows
        run: |
          version=$(sed -n 's/^rust-version = "\(.*\)"$/\1/p' Cargo.toml)
          rustup toolchain install "$version" --profile minimal --target wasm32-unknown-unknown
          cargo "+$version" check --locked --workspace --features gossipstore-relay/cluster
          cargo "+$version" check --locked -p gossipstore-wasm --target wasm32-unknown-unknown
