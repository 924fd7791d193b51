name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  stage:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        stage: [gate, deep, foreign]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.15"
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - if: matrix.stage == 'gate'
        uses: actions/cache@v4
        with:
          path: .mypy_cache
          key: mypy-${{ hashFiles('tests/constraints.txt') }}-${{ github.sha }}
          restore-keys: mypy-${{ hashFiles('tests/constraints.txt') }}-
      # The runner already has Chromium.
      - if: matrix.stage == 'foreign'
        uses: ./.github/actions/foreign-tools
      - run: .ci/run ${{ matrix.stage }}

  # The jobs for macOS and Windows have not run yet.
  macos:
    runs-on: macos-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.15"
      - run: make --keep-going test test-rest test-slow

  # The Makefile needs a POSIX system, so this job calls pip and pytest directly.
  windows:
    runs-on: windows-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.15"
      - run: python -m pip install -c tests/constraints.txt ".[test]"
      - run: python -m pytest tests/platforms tests/scenarios tests/testing
