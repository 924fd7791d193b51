"""Runs one seed of every workload, so that `make test` also covers a new one."""

import pytest

from minikafka.sim.search import WORKLOADS

SEED = 1000
"""The tests of the single workloads use the lowest seeds."""


@pytest.mark.usefixtures("quiet")
@pytest.mark.parametrize("name", WORKLOADS)
def test_a_seed_violates_no_guarantee(name: str) -> None:
    outcome = WORKLOADS[name].run(SEED, topology="3")
    assert outcome.violations == [], f"--workload {name} --nodes 3 --seed {SEED}"
    assert outcome.reached
