# Runs the soak every night. Nothing waits for it.
name: soak

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  soak:
    runs-on: ubuntu-latest
    container:
      image: rust:1-bookworm
      options: --init --shm-size=2g
    timeout-minutes: 330
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          # A test builds the package of an earlier commit.
          fetch-depth: 0
      - uses: ./.github/actions/prepare
        with:
          cache: soak
      - run: npm run soak -- --minutes=240
