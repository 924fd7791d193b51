import pytest
from harness.brokers.replicated import run_scenario
from scenarios.replication import (
    deletion_scenarios,
    isr_scenarios,
    replication_scenarios,
    session_scenarios,
    stale_follower_scenarios,
    throttle_scenarios,
)

SCENARIOS = [
    *replication_scenarios.SCENARIOS,
    *isr_scenarios.SCENARIOS,
    *deletion_scenarios.SCENARIOS,
    *session_scenarios.SCENARIOS,
    *stale_follower_scenarios.SCENARIOS,
]


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.__name__)
@pytest.mark.parametrize("seed", range(3))
def test_replication_scenario(scenario: object, seed: int) -> None:
    run_scenario(scenario, seed)


@pytest.mark.parametrize(
    "scenario", throttle_scenarios.SCENARIOS, ids=lambda scenario: scenario.__name__
)
def test_throttle_scenario(scenario: object) -> None:
    run_scenario(scenario, 7, replica_fetch_max_bytes="6000")
