"""Runs a few seeds of the operator, and tests how it reads the doctor's advice."""

import pytest
from simulation.tools.seeded_operator import advised_commands, run_operator

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize(
    "seed", [0, 1, *(pytest.param(n, marks=pytest.mark.slow) for n in range(2, 8))]
)
def test_commands_and_advice_lose_no_records(seed):
    outcome = run_operator(seed)
    assert outcome.violations == []
    assert outcome.counts["records acknowledged"] > outcome.counts["records lost to faults"]


@pytest.mark.slow
def test_advice_heals_a_cluster_that_has_lost_a_last_leader():
    outcomes = (run_operator(seed, ["last copy", "factor"]) for seed in range(20))
    outcome = next(each for each in outcomes if each.counts["advice for no-leader"])
    assert (outcome.violations, outcome.counts["advice for broker-down"] > 0) == ([], True)


@pytest.mark.parametrize(("gone", "count"), [(set(), 0), ({2}, 1), ({2, 3}, 2)])
def test_advice_is_followed_only_if_its_condition_holds(gone, count):
    remedy = (
        "First start broker 4. If a broker is permanently gone, run `minikafka cluster retire 2`. "
        "If the data of brokers 2 and 3 is permanently gone, run `minikafka partitions elect`. "
        "If you prefer, run `minikafka partitions cancel`."
    )
    lines = advised_commands(remedy, gone, is_calm=True)
    assert lines == ["cluster retire 2", "partitions elect"][:count]
