name: release

# contributing/releasing.md names the variable and the secrets that the repository needs.
on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/in-debian.yml
    with:
      commands: |
        scripts/checks/deny --fetch
        .ci/run --deadline=none

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # The image gets the packages of the system that builds it. No cache is restored into a release.
    container: rust:1.100-bookworm
    steps:
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with: {micromamba-binary-path: /usr/local/bin/micromamba, init-shell: none}
      - uses: actions/setup-go@40f1582b2485089dde7abd97c1529aa768e1baff # v5.6.0
        with:
          go-version: stable
          cache: false
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install Python, which is too old in Debian
        run: |
          micromamba create --yes --override-channels --channel conda-forge --prefix /opt/python \
            "python=$(cat .python-version)"
          ln --symbolic /opt/python/bin/python3 /usr/local/bin
      - name: Build the packages and the chart
        run: |
          git config --global --add safe.directory "$PWD"
          scripts/release build dist --debs /tmp/debs
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with: {name: dist, path: dist}
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with: {name: debs, path: /tmp/debs}

  test-packages:
    needs: build
    uses: ./.github/workflows/in-debian.yml
    with:
      with-packages: true
      commands: scripts/build-release && scripts/release test dist

  publish:
    needs: [test, test-packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    environment: release
    permissions:
      contents: write
      packages: write
    env:
      REGISTRY: ${{ vars.REGISTRY }}
    steps:
      - uses: actions/checkout@34e114876b0b11c390a56381ad16ebd13914f8d5 # v4.3.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with: {name: dist, path: dist}
      - name: Sign
        env:
          SIGNING_KEY: ${{ secrets.SIGNING_KEY }}
        run: |
          gpg --batch --import <<<"$SIGNING_KEY"
          scripts/release sign dist "$(gpg --list-secret-keys --with-colons | awk -F: '$1 == "fpr" { print $10; exit }')"
      - name: Push the images and the chart
        env:
          REGISTRY_USER: ${{ secrets.REGISTRY_USER || github.actor }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD || github.token }}
        run: |
          : "${REGISTRY:?set the variable REGISTRY of the repository}"
          docker login "${REGISTRY%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_PASSWORD"
          scripts/release push dist "$REGISTRY"
      - name: Publish the files
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." dist/*
