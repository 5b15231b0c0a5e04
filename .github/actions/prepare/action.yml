name: prepare
description: Installs Node in the container, and restores the downloads of Cargo and npm and the compiled tools.

inputs:
  cache:
    description: Names the cache. Each job needs its own, because the first to finish saves it, with only its tools.
    required: true

runs:
  using: composite
  steps:
    # Both folders belong to the runner's user. Git and Firefox refuse to use them as root.
    - shell: bash
      run: |
        chown root "$HOME"
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
    - uses: actions/setup-node@249970729cb0ef3589644e2896645e5dc5ba9c38 # v6.5.0
      with:
        node-version: 26
    # Not Cargo's target folder, which would fill the repository's whole cache.
    - uses: actions/cache@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
      with:
        path: |
          /usr/local/cargo/registry
          ~/.npm
          ~/.cache/gossipstore/tools
        key: ${{ github.workflow }}-${{ inputs.cache }}-tools-${{ hashFiles('Cargo.lock', 'package-lock.json', 'scripts/versions.mjs') }}
        restore-keys: ${{ github.workflow }}-${{ inputs.cache }}-tools-
