# Runs the gate before a release, each kind in a job of its own.
name: gate

on:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      kinds: ${{ steps.list.outputs.kinds }}
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
      # The rehearsal needs the files of `release`, so the two share a job.
      - id: list
        run: |
          kinds=$(node -e "import('./scripts/tiers.mjs').then(({ TIERS }) => console.log('%j', Object.keys(TIERS.gate)))" |
            sed 's/"release","rehearsal"/"release rehearsal"/')
          echo "kinds=$kinds" >> "$GITHUB_OUTPUT"

  test:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        kind: ${{ fromJSON(needs.list.outputs.kinds) }}
    runs-on: ubuntu-latest
    # Debian has the browsers as packages, and network namespaces need the privileges.
    container:
      image: rust:1-bookworm
      options: --privileged --init --shm-size=2g
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          # The test of the formats reads the history.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
        with:
          cache: ${{ matrix.kind }}
      # It installs PostgreSQL and the S3 server.
      - if: matrix.kind == 'cluster' || matrix.kind == 'release rehearsal'
        uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
      - if: matrix.kind == 'release rehearsal'
        run: apt-get update && apt-get install -y python3-pip && pip install --break-system-packages cargo-zigbuild ziglang
      - run: npm run gate -- ${{ matrix.kind }}
