"""The simulation of `ShareService` workers finds the faults that are planted in the SDK."""

import pytest
from mutants.share_worker_mutants import MUTANTS
from simulation.sdk.share_workers.scenario import run_workers

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTANTS)
def test_planted_fault_is_found(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    plant, trouble, symptom = MUTANTS[name]
    plant(monkeypatch)
    violations = (each for seed in range(20) for each in run_workers(seed, [trouble]).violations)
    assert any(symptom in each for each in violations)
