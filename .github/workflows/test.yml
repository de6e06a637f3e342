# Runs the tests for each change, and before each release. See Docs/Internals/Releasing.md.
name: test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 240
    container:
      image: swift:6.3.1-bookworm
      # The tests of faults make network namespaces and mount disks.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests compile earlier releases.
          fetch-depth: 0
          persist-credentials: false
      # For the tools that Debian lacks.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # The build takes a file for changed if its time differs, and a checkout gives all a new one.
      - name: Give each file the time of its last commit
        run: |
          apt-get -q update
          apt-get -q -y install --no-install-recommends git-restore-mtime zstd
          git restore-mtime
      - id: cache
        uses: actions/cache/restore@v5
        with:
          path: .build
          key: build-${{ runner.arch }}-${{ hashFiles('.swift-version') }}-${{ github.sha }}
          restore-keys: build-${{ runner.arch }}-${{ hashFiles('.swift-version') }}-
      - run: Tests/run
      - run: .ci/run
      - run: Tests/run --all
      # Only main saves, so that pull requests do not push its builds out of the cache.
      - if: ${{ !cancelled() && github.ref == 'refs/heads/main' }}
        uses: actions/cache/save@v5
        with:
          path: .build
          key: ${{ steps.cache.outputs.cache-primary-key }}
