name: test

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ github.event_name == 'schedule' && 300 || 90 }}
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests build the releases from their commits, and compare with them.
          fetch-depth: 0
          persist-credentials: false
      # It installs actionlint and some of the clients.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /home/runner/.local/bin/micromamba
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache/keystead
            ~/.cargo/registry
          key: keystead-${{ hashFiles('rust-toolchain.toml', '**/Cargo.lock', 'tests/**/requirements*.txt') }}
          restore-keys: keystead-
      - name: Fetch the security advisories
        run: scripts/parts/deny --fetch
      - name: Run all parts, with this commit's sample
        if: github.event_name != 'schedule'
        run: .ci/run
      - name: Run the tests that a commit samples
        if: github.event_name == 'schedule'
        run: |
          scripts/build-release
          scripts/long conformance -m 'not slow'
          scripts/long cluster -m 'not slow'
          scripts/long slow
