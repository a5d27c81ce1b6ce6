name: weekly

on:
  workflow_dispatch:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

# A push does not start this workflow, and a second run waits for the first.
concurrency:
  group: weekly
  cancel-in-progress: false

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests build the releases from their commits, and compare with them.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - name: Build the releases
        id: releases
        run: scripts/build-release
      - name: Run all cases of conformance
        run: scripts/long conformance -m 'not slow'
      - name: Run all cases of cluster
        if: ${{ !cancelled() && steps.releases.outcome == 'success' }}
        run: scripts/long cluster -m 'not slow'
      - name: Run all slow tests
        if: ${{ !cancelled() && steps.releases.outcome == 'success' }}
        run: scripts/long slow

  cost:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    # The job that ends first would save the cache, and this one builds nothing that tests use.
    needs: test
    if: ${{ !cancelled() }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - name: Hold the cost of requests to the budgets
        run: scripts/bench cost
