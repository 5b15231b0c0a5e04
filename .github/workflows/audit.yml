# Looks for known vulnerabilities in what is published. It is not part of lint, because a new
# advisory must not fail a pull request that has nothing to do with it.
name: audit

on:
  schedule:
    - cron: "43 5 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  crates:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
      - uses: EmbarkStudios/cargo-deny-action@91bf2b620e09e18d6eb78b92e7861937469acedb # v2.0.17
        with:
          command: check advisories

  npm:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
      - run: npm audit --audit-level=high --omit=dev -w wasm -w packages/inspector -w packages/create
      - name: Audit the package that is bundled, although it is a development dependency
        run: |
          version=$(jq -r '.devDependencies["@scure/bip39"]' wasm/package.json)
          npm install --ignore-scripts --prefix "$RUNNER_TEMP" "@scure/bip39@$version"
          npm audit --audit-level=high --prefix "$RUNNER_TEMP"
