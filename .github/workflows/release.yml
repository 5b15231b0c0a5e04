# Publishes the npm packages when a tag such as `v0.2.0` is pushed; see "Releases" in CONTRIBUTING.md.
# There is no token: npm trusts this workflow, and records from which commit each package was built.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write
  id-token: write

jobs:
  publish:
    # Only a Mac can build for all platforms.
    runs-on: macos-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v6
      - uses: actions/setup-node@v6
        with:
          node-version: 24
          registry-url: https://registry.npmjs.org
      - name: Compare the tag with the versions of the packages
        run: |
          for manifest in wasm/package.json relay/npm/package.json packages/inspector/package.json packages/create/package.json; do
            test "v$(jq -r .version "$manifest")" = "$GITHUB_REF_NAME"
          done
      - run: npm run build -- package inspector
      - run: npm test -- --published
      - run: brew install cargo-zigbuild dpkg mingw-w64
      - run: npm run release
      # The launcher of the relay depends on the packages with the programs.
      - run: |
          for package in relay/npm/dist/relay-* relay/npm/dist/relay wasm/dist inspector create; do
            npm publish "./$package" --provenance --access public
          done
      - run: gh release create "$GITHUB_REF_NAME" relay/dist/* --notes "See CHANGELOG.md."
        env:
          GH_TOKEN: ${{ github.token }}
