# Runs .ci/scheduled, which finds the faults that appear without a commit. GitHub tells whoever last changed the
# schedule of a failure, and switches the schedule of a public repository off after 60 days without activity.
name: Scheduled

on:
  schedule:
    - cron: "17 4 * * 3"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # some tests build earlier releases
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: stable
          cache: false # Go would reuse the results of tests, because the code has not changed
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: bash .ci/scheduled 30s
      - name: Print the inputs that the fuzz targets have failed with
        if: failure()
        run: git ls-files --others -z -- '*/testdata/fuzz/*' | xargs -0 -r tail -v -n +1
