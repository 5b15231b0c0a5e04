# Runs the long form of the tests every night, each kind in a job of its own.
name: test-long

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-latest
    outputs:
      kinds: ${{ steps.list.outputs.kinds }}
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - id: list
        run: |
          kinds=$(node -e "import('./scripts/test-kinds.mjs').then(({ KINDS }) => console.log('%j', Object.keys(KINDS)))")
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
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v6
        with:
          # A test builds the package of an earlier commit.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
      # It installs the S3 server.
      - if: matrix.kind == 's3' || matrix.kind == 'release'
        uses: mamba-org/setup-micromamba@v2
      - if: matrix.kind == 'release'
        run: apt-get update && apt-get install -y python3-pip && pip install --break-system-packages cargo-zigbuild ziglang
      - run: npm run test:long -- ${{ matrix.kind }}
