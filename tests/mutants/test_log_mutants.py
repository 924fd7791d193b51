"""Checks that the log's crash tests and bit flip tests detect deliberately planted bugs."""

import pytest
from long_runs.crashes.scenarios import AROUND_SNAPSHOTS, scenario
from long_runs.crashes.trial import every_crash
from long_runs.crashes.world import Broken, World
from long_runs.flips.run import run
from mutants.log_mutants import CRASHES, FLIPS, REORDERINGS, SNAPSHOTS
from unit.log.making import batch

_NO_CRC = "no CRC check in recovery"
_SEEDS = {
    "index entry before append": 12,
    "epoch cache not truncated": 17,
    "producer snapshot kept at a truncation": 10,
    "torn tail not cut": 9,
    "deletion answered before its checkpoint": 10,
    "truncation leaves the checkpoint above it": 6,
}
"""The first seed to try for each mutant, chosen so that the bug is triggered quickly."""


@pytest.mark.weekly
@pytest.mark.parametrize("name", [name for name in CRASHES if name != _NO_CRC])
async def test_planted_bug_is_found_by_crash_tests(name: str) -> None:
    first = _SEEDS.get(name, 1)
    with CRASHES[name](), pytest.raises(Broken):
        await _crash_all(range(first, first + 12))


@pytest.mark.weekly
@pytest.mark.parametrize("name", SNAPSHOTS)
async def test_planted_bug_is_found_by_crashes_around_snapshots(name: str) -> None:
    with SNAPSHOTS[name](), pytest.raises(Broken):
        await every_crash(1, AROUND_SNAPSHOTS, every_append=False, stride=7)


@pytest.mark.weekly
@pytest.mark.parametrize(
    ("name", "first", "names"),
    [
        ("trimmed segment not flushed", 6, "append roll append append stop"),
        ("emptied log reuses offsets", 2, "append checkpoint" + 4 * " append retain"),
    ],
)
async def test_planted_bug_is_found_by_a_reordering(name: str, first: int, names: str) -> None:
    async def crash_all() -> None:
        steps = [(each, 10, 3) for each in names.split()]
        for seed in range(first, first + 48, 4):  # These seeds preallocate.
            await every_crash(seed, steps, every_append=True)

    with REORDERINGS[name](), pytest.raises(Broken, match="flushed"):
        await crash_all()


@pytest.mark.slow
async def test_recovery_copes_with_a_page_lost_inside_a_batch() -> None:
    await _lose_pages()


@pytest.mark.weekly
async def test_missing_crc_check_is_found_by_a_page_lost_inside_a_batch() -> None:
    with CRASHES[_NO_CRC](), pytest.raises(Broken):
        await _lose_pages()


async def _lose_pages() -> None:
    """The random scenarios rarely need the CRC, because their segments are smaller than a page."""
    for seed in range(60):
        world = World(seed, every_append=False)
        world.log.segments.segment_bytes = 1 << 20
        await world.run([("lead", 0, 0), ("append", 40, 1), ("flush", 0, 0)])
        await world._write(batch(40, size=400))
        world.disk.crash(power=True)
        world.open(world.fresh())
        world.check()


async def _crash_all(seeds: range) -> None:
    for seed in seeds:
        await every_crash(seed, scenario(seed), every_append=seed % 2 == 0, stride=2)


@pytest.mark.weekly
@pytest.mark.parametrize("name", FLIPS)
async def test_a_planted_bug_is_found_by_flipped_bits(name: str) -> None:
    with FLIPS[name]():
        _, bad = await run(3, 600, bad_max=1)
    assert bad


@pytest.mark.slow
async def test_flipped_bits_are_detected_or_harmless() -> None:
    counts, bad = await run(3, 600)
    assert bad == []
    assert sum(counts.values()) == 600
