"""After a crash at any point, the log can be opened and has lost nothing that was flushed.

Each scenario runs on a simulated disk, once for each file operation at which it can crash. The long
version is `PYTHONPATH=tests python -m long_runs.crashes`.
"""

import asyncio

import pytest
from hypothesis import HealthCheck, Phase, example, given, settings
from hypothesis import strategies as st
from long_runs.crashes.scenarios import AROUND_SNAPSHOTS, STEPS, scenario
from long_runs.crashes.trial import every_crash


@pytest.mark.slow
@pytest.mark.parametrize("every_append", [True, False], ids=["fsync", "page cache"])
async def test_a_crash_at_every_file_operation(every_append: bool) -> None:
    cases = 0
    for seed in range(900, 903):
        ran, checks = await every_crash(seed, scenario(seed, 15), every_append=every_append)
        assert checks > 0
        cases += ran
    assert cases > 300


@pytest.mark.slow
async def test_a_crash_around_snapshots() -> None:
    cases, _ = await every_crash(1, AROUND_SNAPSHOTS, every_append=False, stride=2)
    assert cases > 50


async def test_a_crash_while_a_reopened_log_is_emptied_below_its_start() -> None:
    steps = [("append", 0, 0)] * 2 + [
        ("delete_records", 1, 0),
        ("stop", 0, 0),
        ("restart_at", 0, 0),
    ]
    _, checks = await every_crash(0, steps, every_append=False)
    assert checks > 0


_STEPS = st.tuples(st.sampled_from(STEPS), st.integers(0, 999), st.integers(0, 999))


@given(
    seed=st.integers(0, 2**32),
    steps=st.lists(_STEPS, min_size=5, max_size=20),
    every_append=st.booleans(),
    stride=st.integers(5, 13),
)
# Power fails after a full truncation has deleted the last segment, and again during the recovery.
@example(
    seed=500,
    steps=[
        ("flush", 0, 0),
        ("restart_at", 0, 0),
        ("append", 0, 0),
        ("snapshot", 1, 0),
        ("restart_at", 260, 0),
    ],
    every_append=True,
    stride=5,
)
@settings(
    max_examples=15,
    suppress_health_check=list(HealthCheck),
    phases=[Phase.explicit, Phase.reuse, Phase.generate, Phase.shrink],
)
def test_any_steps_survive_a_crash(
    seed: int, steps: list[tuple[str, int, int]], every_append: bool, stride: int
) -> None:
    asyncio.run(every_crash(seed, steps, every_append=every_append, stride=stride))
