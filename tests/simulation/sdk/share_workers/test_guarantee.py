"""Runs real `ShareService` workers under troubles, and checks what becomes of every job."""

import pytest
from simulation.sdk.share_workers.scenario import TROUBLES, run_workers

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize("trouble", TROUBLES)
def test_every_job_is_handled_or_dead_lettered(trouble: str) -> None:
    assert run_workers(0, [trouble]).violations == []


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(2))
def test_the_guarantee_holds_when_troubles_coincide(seed: int) -> None:
    troubles = ["crashing job", "kills", "outage", "leaders", "errors"]
    assert run_workers(seed, troubles).violations == []
