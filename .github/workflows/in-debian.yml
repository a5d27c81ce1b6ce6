name: in-debian

# Runs tests for the other workflows. They run in Debian 12, because they install the program that they have built
# in that system, which lacks the glibc of the runner's Ubuntu. They also need Debian's `aws` and Compose.
on:
  workflow_call:
    inputs:
      commands:
        description: A Bash script
        type: string
        required: true
      with-packages:
        description: Downloads the packages of a release first
        type: boolean
        default: false
      minutes:
        description: The time limit, with the builds. GitHub ends every job after 360 minutes
        type: number
        default: 300
      saves-cache:
        description: Off for a job that does not build what the tests use, because the first job to end saves the cache
        type: boolean
        default: true

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: rust:1.100-bookworm
      # The tests make networks and mounts, and start a Docker engine of their own.
      options: --privileged --init --cgroupns=host --shm-size=1g
      volumes:
        # That engine cannot keep its layers on the container's overlay file system.
        - /tmp:/tmp
        - /usr/local/lib/android:/unused/android
        - /usr/local/.ghcup:/unused/haskell
        - /usr/share/dotnet:/unused/dotnet
    defaults:
      run:
        shell: bash
    env:
      # The machines of tests/manual see only the root file system, and the home directory is a mount.
      KEYSTEAD_CACHE: /var/cache/keystead
      # As in .ci/run, so that all workflows can use one cache.
      CARGO_TARGET_DIR: /var/cache/keystead/target
      CARGO_INCREMENTAL: "0"
    steps:
      # GitHub promises only 14 GB. A runner of your own would not get these toolchains back.
      - name: Free the disk of unused toolchains
        if: runner.environment == 'github-hosted'
        run: find /unused -mindepth 2 -delete && df -h /
      - name: Install the tools
        run: |
          apt-get update
          apt-get install --yes --no-install-recommends sudo xxd zstd
          rustup component add clippy rustfmt
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          # The tests build the releases from their commits, and compare with them.
          fetch-depth: 0
          persist-credentials: false
      # Debian's versions of these three are too old.
      - uses: actions/setup-go@40f1582b2485089dde7abd97c1529aa768e1baff # v5.6.0
        with: {go-version: stable, cache: false}
      - uses: actions/setup-node@49933ea5288caeca8642d1e84afbd3f7d6820020 # v4.4.0
        with: {node-version: 26}
      - uses: azure/setup-kubectl@829323503d1be3d00ca8346e5391ca0b07a9ab0d # v5.1.0
      # It installs actionlint and some of the clients.
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
      - name: Install Python, Java, Maven and GCC, which are too old in Debian
        run: |
          micromamba create --yes --override-channels --channel conda-forge --prefix /opt/languages \
            "python=$(<.python-version)" openjdk=25 maven gcc=16
          ln --symbolic /opt/languages/bin/{python3,java,javac,keytool,jarsigner,mvn} /usr/local/bin
          ln --symbolic /opt/languages/bin/gcc /usr/local/bin/gcc-16
      # No older cache is restored: Cargo never removes what it compiled for other dependencies.
      - if: inputs.saves-cache
        uses: actions/cache@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
        with:
          path: |
            ${{ env.KEYSTEAD_CACHE }}
            /usr/local/cargo/registry
          key: debian-${{ hashFiles('rust-toolchain.toml', '.python-version', '**/Cargo.lock', 'tests/**/requirements*.txt') }}
      - if: ${{ !inputs.saves-cache }}
        uses: actions/cache/restore@0057852bfaa89a56745cba8c7296529d2fc39830 # v4.3.0
        with:
          path: |
            ${{ env.KEYSTEAD_CACHE }}
            /usr/local/cargo/registry
          key: debian-${{ hashFiles('rust-toolchain.toml', '.python-version', '**/Cargo.lock', 'tests/**/requirements*.txt') }}
      - name: Install the packages that all tests need
        run: . scripts/lib/common.sh && need "$PROGRAMS_OF_BUILD" "$PROGRAMS_OF_TESTS" "${PROGRAMS_OF[@]}"
      - if: inputs.with-packages
        uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with: {name: dist, path: dist}
      - name: Run the tests
        env:
          COMMANDS: ${{ inputs.commands }}
        run: bash -euo pipefail -c "$COMMANDS"
      - name: Keep the inputs that crashed a fuzz target
        if: failure() && contains(inputs.commands, 'scripts/long fuzz')
        uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: fuzz-crashes
          path: ${{ env.KEYSTEAD_CACHE }}/fuzz/crashes
