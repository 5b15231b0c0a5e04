# Publishes the npm packages when a tag such as `v0.2.0` is pushed; see "Releases" in CONTRIBUTING.md.
# There is no token: npm trusts this workflow, and records from which commit each package was built.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    # Only a Mac can build for all platforms.
    runs-on: macos-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - name: Compare the tag with the versions of the packages
        run: |
          for manifest in wasm/package.json relay/npm/package.json packages/inspector/package.json packages/create/package.json; do
            test "v$(jq -r .version "$manifest")" = "$GITHUB_REF_NAME"
          done
      - run: npm run build -- package inspector
      - run: CHROMEDRIVER="$CHROMEWEBDRIVER/chromedriver" npm test -- --published
      - run: brew install cargo-zigbuild dpkg mingw-w64
      - run: npm run release
      - name: Pack the packages
        run: |
          mkdir -p release/npm
          mv relay/dist release/programs
          npm pack --pack-destination release/npm ./relay/npm/dist/* ./wasm/dist ./packages/*
      - uses: actions/upload-artifact@v4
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
      - uses: actions/setup-node@v6
        with:
          node-version: 24
      - uses: actions/download-artifact@v5
        with:
          name: release
      - name: Start the relay from its packages
        run: |
          platform=$(node -p "process.platform + '-' + process.arch")
          npm install --prefix . ./npm/gossipstore-relay-[0-9]*.tgz ./npm/gossipstore-relay-"$platform"-*.tgz
          node_modules/.bin/gossipstore-relay --listen-ws 127.0.0.1:9091 --data data &
          curl --fail --retry 30 --retry-delay 1 --retry-all-errors http://127.0.0.1:9091/healthz
          kill $!

  publish:
    needs: start-relay
    runs-on: ubuntu-latest
    timeout-minutes: 20
    permissions:
      contents: write
      id-token: write
    steps:
      - uses: actions/setup-node@v6
        with:
          node-version: 24
          registry-url: https://registry.npmjs.org
      - uses: actions/download-artifact@v5
        with:
          name: release
      # Each package comes after those that it needs.
      - name: Publish the versions that npm does not have
        run: |
          for tarball in ./npm/gossipstore-{relay-[a-z],relay-[0-9],core,inspector}*.tgz ./npm/create-*.tgz; do
            package=$(tar -xOf "$tarball" package/package.json | jq -r '.name + "@" + .version')
            if [ -n "$(npm view "$package" version 2>/dev/null)" ]; then
              echo "$package is already published"
            else
              npm publish "$tarball" --provenance --access public
            fi
          done
      - run: gh release view "$GITHUB_REF_NAME" || gh release create "$GITHUB_REF_NAME" programs/* --notes "See CHANGELOG.md."
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
