# Pull requests get the quick steps of .ci/run: the README's tests, the linters and the checks of compatibility.
# Main gets every step, in parallel jobs. .ci/workflow checks that each step belongs to exactly one job.
name: CI

on:
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  quick:
    uses: ./.github/workflows/steps.yml
    with:
      pattern: quick

  main:
    if: github.event_name == 'push'
    name: ${{ matrix.name }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: full size
            steps: "full size"
          - name: race detector
            steps: "race detector"
          - name: longer tests
            steps: "longer tests|under overload"
          - name: Kafka and buckets
            steps: "Kafka cluster|logins and rights|MinIO|emulators"
          - name: clients
            steps: "^clients|eventsource|Durable Streams"
          - name: workers
            steps: "scenarios"
          - name: recipes
            steps: "senders|guide to testing|databases|schemathesis"
          - name: release
            steps: "govulncheck|goreleaser|systemd unit"
    uses: ./.github/workflows/steps.yml
    with:
      pattern: Debian packages|${{ matrix.steps }}
