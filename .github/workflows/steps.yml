# One job of ci.yml or release.yml: the steps of .ci/run that an argument of that script chooses.
name: Steps of .ci/run

on:
  workflow_call:
    inputs:
      pattern:
        type: string
        required: true
      install-goreleaser:
        description: Without GoReleaser, a trial release builds only the program, and no archives or packages.
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the checks of compatibility build earlier releases
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: mamba-org/setup-micromamba@v3 # for Java 25, Maven 3.10, MinIO, Caddy, actionlint and other versions of Python
      - if: inputs.install-goreleaser
        uses: goreleaser/goreleaser-action@v7
        with:
          version: v2.17.0 # as in .ci/release.mod
          install-only: true
      - name: Run the steps
        # As root, so that the script can install the Debian packages that are missing.
        run: |
          sudo --preserve-env env "PATH=$PATH" bash .ci/run "$PATTERN"
        env:
          PATTERN: ${{ inputs.pattern }}
