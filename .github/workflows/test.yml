name: test

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    uses: ./.github/workflows/in-debian.yml
    with:
      commands: |
        scripts/checks/deny --fetch
        .ci/run --deadline=none
