"""Compares log compaction with a dict, with a crash at any file operation of a cleaner pass.

`unit/log/compaction_world.py` describes the steps and the invariants.
"""

import asyncio
import logging
from collections.abc import Iterator
from itertools import count
from random import Random

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from unit.log.compacting import clean, end_transaction, put
from unit.log.compaction_world import World, story

from minikafka.sim.disk import CrashTiming
from minikafka.sim.errors import ProcessGone

PASSES = 6


@pytest.fixture(autouse=True)
def without_log_lines() -> Iterator[None]:
    """Silence the log, because hundreds of recoveries would report their repairs."""
    log = logging.getLogger("minikafka.log")
    log.disabled = True
    yield
    log.disabled = False


@pytest.mark.slow
@settings(max_examples=80, suppress_health_check=list(HealthCheck))
@given(st.randoms(use_true_random=False))
def test_readers_see_the_newest_of_each_key_whatever_happens(random: Random) -> None:
    asyncio.run(story(random))


@pytest.mark.slow
@pytest.mark.parametrize("power", [False, True], ids=["kill", "power"])
@pytest.mark.parametrize("moment", ["before", "within", "after"])
def test_a_crash_at_every_file_operation_of_a_pass(power: bool, moment: CrashTiming) -> None:
    operations = 0
    with asyncio.Runner() as runner:
        for seed in range(PASSES):
            for operation in count(1):
                life = story(Random(seed), rounds=2, crash=(operation, power, moment))
                if not runner.run(life).crashes:
                    break  # The pass has no more operations.
                operations += 1
    assert operations >= 8 * PASSES


async def test_an_interrupted_swap_keeps_the_transaction_index() -> None:
    for operation in count(1):
        world = World(Random(0))
        put(world.log, ("a", "x"), producer=(7, 0, 0), transactional=True, roll=False)
        end_transaction(world.log, 7, 0, committed=False)
        recovery_point = await world.log.flush()
        world.disk.crash_at(operation, power=False, moment="after")
        try:
            await clean(world.mount, world.log)
            break
        except ProcessGone:
            world.restart(recovery_point)
        assert len(world.log.reader.aborted_transactions(0, 2)) == 1, operation
    assert operation > 10
