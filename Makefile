# Each target does all of its own set-up: `make run` and `make test` work on a fresh machine with
# Python ≥ 3.11 and make. The environment is made once and again when pyproject.toml changes.
PYTHON ?= $(firstword $(foreach name,python3 python3.13 python3.12 python3.11 python3.14,\
	$(shell $(name) -c 'import sys; print("$(name)" if sys.version_info >= (3, 11) else "")' 2>/dev/null)))
VENV := .venv
BIN := $(VENV)/bin
INSTALL := $(BIN)/python -m pip install --quiet --disable-pip-version-check $(PIP_ARGS)
PYTEST := $(BIN)/python -m pytest --quiet

# Every test process reads what the first of them has compiled.
unexport PYTHONDONTWRITEBYTECODE

.NOTPARALLEL:
.PHONY: help run test check format sdk-pythons foreign interop browser console robustness trials sdk-failovers soak cluster-kills exactly-once mixed operating security setting-effects tools metrics test-kit bench answers clean

##@ Every day

help:  ## what there is to make
	@sed -n -e 's/^##@ \(.*\)/\1:/p' -e 's/^\([a-z-]*\):.*## /  \1\t/p' Makefile | expand -t 20

run: $(VENV)/.run  ## a broker on 127.0.0.1:9092 with its data in ./data
	@exec $(BIN)/minikafka-broker --banner --override log.dirs=./data \
		--override listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:0

test: $(VENV)/.test  ## unit, property, scenario, conformance tests and the Python clients
	$(PYTEST) -p no:anyio -n 4 --dist loadfile --no-loadscope-reorder $(PYTEST_ARGS)

check: $(VENV)/.check  ## format, lint, types, layering, tidiness
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/mypy
	MYPYPATH=tests:. $(BIN)/mypy -p bench -p harness -m test_tidy \
		$(addprefix -p long_runs.,robustness sdk_trials sdk_endurance cluster_kills tool_comparison metrics)
	PYTHONPATH=tests $(BIN)/python -m harness.typed_examples
	PYTHONPATH=tests $(BIN)/python -m harness.page_checks
	$(BIN)/lint-imports
	$(PYTEST) tests/test_tidy.py

format: $(VENV)/.check  ## lay out the code and apply safe fixes
	$(BIN)/ruff check --fix --exit-zero --quiet .
	$(BIN)/ruff format .
	PYTHONPATH=tests $(BIN)/python -m harness.page_checks --write

clean:  ## everything that was made, but not ./data
	rm -rf $(VENV) .mypy_cache .ruff_cache .pytest_cache .hypothesis .import_linter_cache
	rm -rf bench/results build dist
	find . -name __pycache__ -type d -prune -exec rm -rf {} +

##@ Before a merge (with check and test, this is .ci/run)

sdk-pythons: $(VENV)/.test  ## the SDK's quick tests on the oldest and the newest Python found, on each loop
	PYTHONPATH=tests $(BIN)/python -m long_runs.sdk_pythons $(SDK_PYTHONS_ARGS)

foreign: $(VENV)/.test  ## install the foreign clients and Apache Kafka
	PYTHONPATH=tests $(BIN)/python -m harness.foreign

interop: foreign  ## foreign clients and Apache Kafka's own tools; what is absent is a failure
	$(PYTEST) -m 'interop and not mixed and not kills and not secured' -n 3 --dist loadfile --no-loadscope-reorder \
		tests/interop $(PYTEST_ARGS)
	MINIKAFKA_INTEROP_TARGET=kafka $(PYTEST) -m 'not own_broker' tests/cluster/test_sdk_*.py

browser: $(VENV)/.browser  ## every page of the console and one scene, in Chromium
	PYTHONPATH=tests $(BIN)/python -m long_runs.console.chromium
	$(PYTEST) tests/browser $(PYTEST_ARGS)

##@ Long runs, minutes to half an hour each (see tests/README.md)

robustness: $(VENV)/.test  ## 100,000 bad requests over all APIs
	PYTHONPATH=tests $(BIN)/python -m long_runs.robustness --frames 100000 $(ROBUSTNESS_ARGS)

trials: $(VENV)/.test  ## every await of the SDK while its broker is killed, stopped or unreachable, 67 times each
	PYTHONPATH=tests $(BIN)/python -m long_runs.sdk_trials --trials 67 $(TRIALS_ARGS)

sdk-failovers: $(VENV)/.test  ## 30 nodes killed under the SDK's clients; every record is counted
	PYTHONPATH=tests $(BIN)/python -m long_runs.sdk_endurance.failovers $(FAILOVERS_ARGS)

soak: $(VENV)/.test  ## twenty minutes of mixed load on the SDK, looking for leaks
	PYTHONPATH=tests $(BIN)/python -m long_runs.sdk_endurance.soak $(SOAK_ARGS)

mixed: foreign  ## Apache Kafka and minikafka in one cluster; about half an hour
	$(PYTEST) -m mixed tests/interop/mixed $(PYTEST_ARGS)

operating: foreign  ## the steps of docs/operating.md, and the doctor on three nodes; a few minutes
	$(PYTEST) tests/operating $(PYTEST_ARGS)

security: foreign  ## every client over every kind of listener and mechanism; a few minutes
	$(PYTEST) -n 2 -m secured tests/interop $(PYTEST_ARGS)

setting-effects: $(VENV)/.test  ## what settings do, on processes of Apache Kafka and minikafka; ten minutes
	PYTHONPATH=tests $(BIN)/python -c 'from harness import apache; apache.install()'
	$(PYTEST) -n 6 --dist worksteal tests/setting_effects/on_processes.py $(PYTEST_ARGS)

tools: foreign  ## Kafka's tools on a cluster of each kind, line by line; about three minutes
	PYTHONPATH=tests $(BIN)/python -m long_runs.tool_comparison $(TOOLS_ARGS)

metrics: $(VENV)/.test  ## a real Prometheus scrapes three nodes under load; about two minutes
	PYTHONPATH=tests $(BIN)/python -m long_runs.metrics

cluster-kills: $(VENV)/.test  ## three nodes killed 50 times, stopped and cut off under load; as root for the cuts
	PYTHONPATH=tests $(BIN)/python -m long_runs.cluster_kills --faults kills --cycles 50 --records 1000000
	PYTHONPATH=tests $(BIN)/python -m long_runs.cluster_kills --faults pauses
	PYTHONPATH=tests $(BIN)/python -m long_runs.cluster_kills --faults cuts

exactly-once: foreign  ## transactional services and a queue while three nodes are killed in turn; ten minutes
	$(PYTEST) -s -m kills tests/interop $(PYTEST_ARGS)

console: browser foreign  ## all scenes, the console on Apache Kafka and on a huge cluster, its pictures
	$(PYTEST) tests/long_runs/console/scenes.py $(PYTEST_ARGS)
	MINIKAFKA_INTEROP_TARGET=kafka $(PYTEST) tests/cluster/console/test_on_any_broker_*.py $(PYTEST_ARGS)
	PYTHONPATH=tests $(BIN)/python -m long_runs.console.pictures
	PYTHONPATH=tests $(BIN)/python -m long_runs.console.huge

test-kit: $(VENV)/.test  ## the wheel's pytest plugin in empty projects, and 100 runs with eight workers
	PYTHONPATH=tests $(BIN)/python -m long_runs.kit.installations $(KIT_PYTHONS)
	PYTHONPATH=tests $(BIN)/python -m long_runs.kit.parallel_runs

##@ Measurements

bench: $(VENV)/.bench  ## beside Apache Kafka, and the experiments: one HTML page; about 25 minutes
	$(BIN)/python -m bench --report $(BENCH_ARGS)

answers: $(VENV)/.bench  ## renew docs/answers, on a quiet machine; 6 to 14 minutes
	$(BIN)/minikafka bench run $(or $(ANSWERS),all) --full --results docs/answers/runs
	$(BIN)/minikafka bench report --results docs/answers/runs --markdown docs/answers --strict

$(VENV)/.made:
	@test -n "$(PYTHON)" || { echo "minikafka needs Python 3.11 or newer"; exit 1; }
	$(PYTHON) -m venv $(VENV)
	@touch $@

$(VENV)/.run: pyproject.toml | $(VENV)/.made
	$(INSTALL) --editable '.[compression]'
	@touch $@

$(VENV)/.test: pyproject.toml | $(VENV)/.made
	$(INSTALL) --editable '.[compression,test]'
	@touch $@ $(VENV)/.run

$(VENV)/.bench: pyproject.toml | $(VENV)/.made
	@echo "Installing what the benchmark needs; it then prints its plan and how long it takes."
	$(INSTALL) --editable '.[bench,test]'
	@touch $@ $(VENV)/.run

# Types are checked with the clients' own annotations, hence the packages of the tests.
$(VENV)/.check: $(VENV)/.test
	$(INSTALL) 'pip>=25.1'
	$(INSTALL) --group dev
	@touch $@

$(VENV)/.browser: $(VENV)/.test
	$(INSTALL) 'pip>=25.1'
	$(INSTALL) --group browser
	@touch $@
