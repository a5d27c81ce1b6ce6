name: promises

# The long checks that guard a promise of contributing/testing.md. contributing/releasing.md lists them too.
on:
  workflow_dispatch:
  schedule:
    - cron: "17 3 * * 4"

permissions:
  contents: read

concurrency:
  group: promises
  cancel-in-progress: false

jobs:
  check:
    name: ${{ matrix.check }}
    strategy:
      fail-fast: false
      # Pushes and pull requests need runners too.
      max-parallel: 6
      matrix:
        # Each limit allows an hour for the tools and for a build without the cache.
        include:
          - {check: simulation 500, minutes: 180}
          - {check: disasters 2000, minutes: 120}
          - {check: healing 500, minutes: 240}
          - {check: chaos 30, minutes: 120}
          - {check: revocation 50000, minutes: 240}
          - {check: recovery recoveries 20, minutes: 180}
          - {check: recovery setbacks 20, minutes: 120}
          - {check: recovery damages 20, minutes: 120}
          - {check: recovery rotations 20, minutes: 120}
          - {check: restores 30, minutes: 180}
          - {check: site-losses 50, minutes: 180}
          - {check: ten-years, minutes: 300}
          - {check: doubted-health, minutes: 120}
          - {check: models, minutes: 60}
          # Ten minutes for each of twelve targets.
          - {check: fuzz 10, minutes: 240}
          - {check: erasure, minutes: 120}
          - {check: canaries, minutes: 180}
          - {check: transit, minutes: 240}
          - {check: kmip, minutes: 240}
          - {check: intrusions 140, minutes: 240}
          - {check: audit-under-kill, minutes: 120}
          # It builds the program three times.
          - {check: simulation-catches, minutes: 180}
          - {check: revocation-caught, minutes: 120}
          - {check: intrusions-caught, minutes: 180}
          - {check: syscalls-no-fsync, minutes: 120}
    uses: ./.github/workflows/in-debian.yml
    with:
      commands: scripts/long ${{ matrix.check }}
      minutes: ${{ matrix.minutes }}
      saves-cache: false
