name: prepare
description: Installs what the tests need, and restores their cache.

runs:
  using: composite
  steps:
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
      shell: bash
