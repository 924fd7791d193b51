# These checks are too long for each push, or can start to fail without a change to the code.
# This workflow has not run yet. A release does not rely on it, and runs all of the long runs itself:
# see RELEASING.md#the-long-runs.
name: Scheduled

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  # All targets but the last draw new seeds. Each prints how to repeat a failure.
  long-runs:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        target:
          - simulate MINUTES=30
          - search MINUTES=15
          - seeded-operator
          - sdk-programs
          - sdk-deployments
          - test-weekly
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.15"
      - run: make ${{ matrix.target }}

  # The tests that mount a small disk need root, so this job skips them.
  upgrades-and-guides:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The earlier releases come from the history.
      - uses: actions/setup-python@v5
        with:
          python-version: "3.15"
      - uses: ./.github/actions/foreign-tools
      - run: make operating

  # Unlike `make image`, this uses Docker and the default base image.
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v4
      - run: docker build --pull --tag minikafka .
      - name: Write a record, and read it after a restart
        timeout-minutes: 5
        run: |
          docker run --detach --name kafka --env KAFKA_LISTENERS=PLAINTEXT://localhost:9092 minikafka
          until docker exec kafka minikafka-health; do sleep 1; done
          echo coffee | docker exec --interactive kafka minikafka produce orders
          docker restart kafka
          until docker exec kafka minikafka-health; do sleep 1; done
          test "$(docker exec kafka minikafka consume orders -e)" = coffee
      - if: failure()
        run: docker logs kafka

  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-python@v5
        with:
          python-version: "3.15"
      - run: python -m pip install pip-audit uv
      - name: Audit the versions that a new installation gets
        run: |
          uv pip compile --quiet --extra all pyproject.toml --output-file newest.txt
          pip-audit --strict --disable-pip --no-deps --requirement newest.txt
      - name: Audit the versions that the tests use
        if: ${{ !cancelled() }}
        run: pip-audit --strict --disable-pip --no-deps --requirement tests/constraints.txt
