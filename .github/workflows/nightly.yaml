name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  # The CI workflow calls it for a release's tag.
  workflow_call:
    inputs:
      parts:
        description: Parts of tests/parts.toml to run in place of tonight's
        type: string
        required: true

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-24.04
    # With an empty cache, more than half of this goes to Go builds.
    timeout-minutes: 300
    # The kubelet's tests need Debian's packages, root and namespaces of their own.
    container:
      image: golang:1.27-bookworm
      options: --privileged
    steps:
      - run: apt-get update -qq && apt-get install -qq --yes bzip2 buildah debootstrap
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
          key: nightly-programs-${{ hashFiles('tools/**/go.sum', 'tools/kube*.py') }}
      - run: .ci/install
      - run: make nightly
        if: ${{ !inputs.parts }}
      - run: make slow-checks ARGS="$PARTS"
        if: ${{ inputs.parts }}
        env:
          PARTS: ${{ inputs.parts }}
