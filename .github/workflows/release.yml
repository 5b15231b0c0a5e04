# Publishes the npm packages when a tag such as `v0.2.0` is pushed; see "Releases" in CONTRIBUTING.md.
# There is no token: npm trusts this workflow, and records from which commit each package was built.
# A run that is started by hand builds and tests, and publishes nothing.
name: release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    # Only a Mac can build for all platforms.
    runs-on: macos-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
      - name: Compare the tag with the version
        if: github.event_name == 'push'
        run: test "v$(jq -r .version package.json)" = "$GITHUB_REF_NAME"
      - run: npm test -- --merge size
      - run: npm run gate -- api
      - run: brew install cargo-zigbuild dpkg mingw-w64
      - run: npm run release
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: release
          path: release

  start-relay:
    needs: build
    strategy:
      matrix:
        os: [ubuntu-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 10
    steps:
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          name: release
      - name: Start the relay from its packages
        run: |
          platform=$(node -p "process.platform + '-' + process.arch")
          npm install --ignore-scripts --prefix . ./npm/gossipstore-relay-[0-9]*.tgz ./npm/gossipstore-relay-"$platform"-*.tgz
          node_modules/.bin/gossipstore-relay --listen-ws 127.0.0.1:9091 --data data &
          curl --fail --retry 30 --retry-delay 1 --retry-all-errors http://127.0.0.1:9091/healthz
          kill $!

  publish:
    needs: start-relay
    if: github.event_name == 'push'
    # A maintainer has to approve each run; see CONTRIBUTING.md.
    environment: release
    runs-on: ubuntu-latest
    timeout-minutes: 20
    permissions:
      contents: write
      id-token: write
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
      - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
        with:
          node-version: 26
          registry-url: https://registry.npmjs.org
      - uses: actions/download-artifact@634f93cb2916e3fdff6788551b99b062d0335ce0 # v5.0.0
        with:
          name: release
          path: release
      - run: node scripts/publish.mjs "$(npm config get registry)" --provenance
      - name: Make the release on GitHub, or complete it
        run: |
          gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" --draft --notes "See CHANGELOG.md."
          gh release upload "$GITHUB_REF_NAME" release/programs/* --clobber
          gh release edit "$GITHUB_REF_NAME" --draft=false
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
