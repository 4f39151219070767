name: CI

on:
  pull_request:
  push:
    branches: [main]
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-24.04
    # With an empty cache, half of this goes to Go builds.
    timeout-minutes: 50
    container: golang:1.27-bookworm
    steps:
      - run: apt-get update -qq && apt-get install -qq --yes bzip2
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        id: python
        with:
          init-shell: none
          environment-name: python
          create-args: python=3.14
      - run: echo "$PYTHON_PREFIX/bin" >> "$GITHUB_PATH"
        env:
          PYTHON_PREFIX: ${{ steps.python.outputs.environment-path }}
      - uses: actions/cache@v4
        with:
          path: ~/.cache/springtide
          key: smoke-programs-${{ hashFiles('tools/**/go.sum', 'tools/kubectl.py') }}
      - run: .ci/run

  nightly:
    if: github.ref_type == 'tag'
    uses: ./.github/workflows/nightly.yaml
    with:
      # A last guard. The whole list, with the peers and the benchmarks, runs before the tag is made.
      parts: exhaustive e2e

  build:
    # A release's files are built only if both jobs pass. Without a tag, nightly is skipped.
    needs: [test, nightly]
    if: ${{ !cancelled() && !failure() }}
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: make dist image IMAGE=springtide:ci
      - run: docker run --rm springtide:ci demo
      - run: docker save springtide:ci | gzip > dist/springtide-image.tar.gz
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: dist

  publish:
    needs: build
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    # The arm64 image is built under emulation.
    timeout-minutes: 60
    permissions:
      contents: write # for the release
      packages: write
    env:
      REGISTRY: ghcr.io/${{ github.repository_owner }}
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      # The tools are installed before a step gets the token.
      - run: make check-tag emulator kubectl
      - run: make login publish
        env:
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ github.token }}
          GH_TOKEN: ${{ github.token }}
