"""The `files` workload finds bugs that are planted in the handling of Windows' open files."""

import pytest

from minikafka.runtime.disk.held_files import HeldFiles
from minikafka.sim.combined.windows import NO_REFUSAL
from minikafka.sim.combined.workload import run_files


@pytest.mark.weekly
@pytest.mark.parametrize("bug", ["descriptors stay open", "flushes keep running"])
def test_simulation_finds_a_disk_that_ignores_the_rules(bug: str, monkeypatch) -> None:
    def let_go(held: HeldFiles, paths) -> None:
        if bug == "descriptors stay open":
            held._finish_flushes()
        else:
            for file in list(held.open):
                file.close_descriptor()

    monkeypatch.setattr(HeldFiles, "_let_go", let_go)
    outcomes = (run_files(seed, topology="1", until_violated=True) for seed in range(30))
    found = next(outcome.violations for outcome in outcomes if outcome.violations)
    assert found[0].startswith(NO_REFUSAL)
