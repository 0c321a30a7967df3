name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  make:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        target: # each night has other seeds; the job's name shows them
          - acceptance
          - bench
          - bench-fleet
          - cluster FAULTS=1000 SEED=${{ github.run_number }}
          - compat
          - failover
          - fleet
          - fuzz INPUTS=2000000
          - install-check cross-build
          - model STATES=100000000
          - mutants
          - network
          - ordinary
          - payments SEED=${{ github.run_number }}
          - releases
          - replace
          - rolling RTT=70ms
          - service
          - sim DURATION=1h SEED=${{ github.run_number }}000000
          - soak DURATION=1h SEED=${{ github.run_number }}
          - test-containers
          - test-race
          - test-servers
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/make
        with:
          target: ${{ matrix.target }}
          cache: nightly-${{ strategy.job-index }}
      - name: Keep histories and failing inputs
        if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: evidence-${{ strategy.job-index }}
          if-no-files-found: ignore
          path: |
            soak-*
            **/testdata/fuzz
