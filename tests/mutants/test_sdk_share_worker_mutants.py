"""The simulation of `ShareService` workers finds the faults that are planted in the SDK."""

import pytest
from mutants.mutant import assert_no_crash
from mutants.share_worker_mutants import MUTANTS
from simulation.sdk.share_workers.scenario import run_workers

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.weekly
@pytest.mark.parametrize("name", MUTANTS)
def test_planted_fault_is_found(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    plant, trouble, symptom = MUTANTS[name]
    plant(monkeypatch)
    for seed in range(20):
        violations = run_workers(seed, [trouble]).violations
        assert_no_crash(violations)
        if any(symptom in each for each in violations):
            return
    pytest.fail("no seed has found the bug")
