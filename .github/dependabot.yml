# One pull request a month for each ecosystem, and one for each major version.
version: 2

updates:
  - package-ecosystem: cargo
    directory: /
    schedule:
      interval: monthly
    # A hijacked release is usually withdrawn within days.
    cooldown:
      default-days: 7
    groups:
      crates:
        update-types: [minor, patch]
    # These versions have to match each other: see Cargo.toml.
    ignore:
      - dependency-name: libp2p*
      - dependency-name: wasm-bindgen*
      - dependency-name: js-sys
      - dependency-name: web-sys

  - package-ecosystem: npm
    directory: /
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    # The ranges of published packages rise only if they exclude the new version.
    versioning-strategy: increase-if-necessary
    groups:
      packages:
        update-types: [minor, patch]
    # Later versions cannot drive Firefox ESR: see tests/e2e/browsers.ts.
    ignore:
      - dependency-name: "*playwright*"

  - package-ecosystem: github-actions
    directories: [/, /.github/actions/prepare]
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      actions:
        patterns: ["*"]
