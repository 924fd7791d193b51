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
      - if: matrix.stage == 'foreign'
        uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: 25
      - if: matrix.stage == 'foreign'
        uses: actions/setup-go@v5
        with:
          go-version: "1.27"
          cache: false
      # The Makefile installs these only when it runs as root. The runner already has Chromium.
      - if: matrix.stage == 'foreign'
        run: sudo apt-get update && sudo apt-get install --yes kcat zsh fish
      - run: .ci/run ${{ matrix.stage }}

  older-pythons:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.12", "3.13", "3.14"]
        targets: [test test-rest, test-slow sdk-pythons]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python }}
      - run: make --keep-going ${{ matrix.targets }}

  # The jobs for macOS and Windows have not run yet.
  macos:
    runs-on: macos-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.15"]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python }}
      - run: make --keep-going test test-rest test-slow

  # The Makefile needs a POSIX system, so this job calls pip and pytest directly.
  windows:
    runs-on: windows-latest
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        python: ["3.11", "3.15"]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: ${{ matrix.python }}
      - run: python -m pip install -c tests/constraints.txt ".[test]"
      - run: python -m pytest tests/platforms tests/scenarios tests/testing
