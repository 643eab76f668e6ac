# A tag such as v0.11.0 publishes a release on GitHub, once the tagged commit has passed the gate of .ci/run,
# govulncheck and a trial release.
# "Make a release" in docs/internals/design.md has the steps before and after.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  quick:
    uses: ./.github/workflows/steps.yml
    with:
      pattern: quick

  vulnerabilities:
    uses: ./.github/workflows/steps.yml
    with:
      pattern: govulncheck

  trial:
    uses: ./.github/workflows/steps.yml
    with:
      pattern: goreleaser
      install-goreleaser: true

  publish:
    needs: [quick, vulnerabilities, trial]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write # to create the release
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # Go and GoReleaser take the version from the tags
          persist-credentials: false
      - name: Check that the clients have the tag's version
        # A suffix such as -rc1 marks a prerelease, and is not part of the clients' version.
        run: |
          version=${GITHUB_REF_NAME#v}
          grep -F "__version__ = \"${version%%-*}\"" openapi/clients/python/src/oncelog/__init__.py
          grep -F "\"version\": \"${version%%-*}\"" openapi/clients/typescript/package.json
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false # a release reuses nothing that another run has built
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - uses: goreleaser/goreleaser-action@v7
        with:
          version: v2.17.0 # as in .ci/release.mod
          args: release --clean
        env:
          GITHUB_TOKEN: ${{ secrets.GITHUB_TOKEN }}
          # A commit can have the tags of both a prerelease and the release, and GoReleaser would choose the first.
          GORELEASER_CURRENT_TAG: ${{ github.ref_name }}
