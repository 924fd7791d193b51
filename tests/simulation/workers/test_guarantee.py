"""Runs real `ShareService` workers under troubles, and checks what becomes of every job."""

import pytest
from simulation.workers.mutants import MUTANTS
from simulation.workers.scenario import TROUBLES, run_workers

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize("trouble", TROUBLES)
def test_every_job_is_handled_or_dead_lettered(trouble: str) -> None:
    assert run_workers(0, [trouble]).violations == []


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_the_guarantee_holds_when_troubles_coincide(seed: int) -> None:
    troubles = ["crashing job", "kills", "outage", "leaders", "errors"]
    assert run_workers(seed, troubles).violations == []


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTANTS)
def test_planted_fault_is_found(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    plant, trouble, symptom = MUTANTS[name]
    plant(monkeypatch)
    violations = (each for seed in range(20) for each in run_workers(seed, [trouble]).violations)
    assert any(symptom in each for each in violations)
