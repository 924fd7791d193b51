"""Tests a compaction pass that meets retention, a change of policy or a move, at every pause."""

from contextlib import suppress
from functools import partial
from itertools import count
from random import Random

import pytest
from unit.log.compacting import NeverPausing, clean, end_transaction, put, shape, texts
from unit.log.compaction_world import PATH, RETENTION_MS, World
from unit.log.making import NOW_MS, settings

from minikafka.server.log.directories.future_log import copy_next_batches
from minikafka.server.log.errors import LogChangedError


class Interrupting(NeverPausing):
    """Calls `action` at the pause with the given number."""

    def __init__(self, number, action):
        super().__init__()
        self.number, self.action = number, action

    def is_over(self, moved_bytes):
        self.steps += 1
        return self.steps == self.number

    async def rest(self):
        self.action()


def overwritten():
    """Return a world whose log has one segment for each of the offsets 0 to 7."""
    world = World(Random(0))
    log = world.log
    log.settings.segment_bytes = 300
    put(log, ("a", "aborted"), producer=(7, 0, 0), transactional=True)
    put(log, ("a", "old"))
    end_transaction(log, 7, 0, committed=False)
    put(log, ("b", "committed"), producer=(7, 0, 1), transactional=True)
    end_transaction(log, 7, 0, committed=True)
    for value in "123":
        put(log, ("a", value))
    return world


@pytest.mark.parametrize("start", [1, 3, 5, 8])
async def test_retention_and_the_pass_both_finish(start):
    for number in count(1):
        world = overwritten()

        def delete(log=world.log):
            log.advance_log_start(start)
            log.delete_old_segments(NOW_MS, 8)

        pace = Interrupting(number, delete)
        first_dirty = await clean(world.mount, world.log, pace=pace)
        if pace.steps < number:
            break
        assert max(first_dirty, start) == 8
        assert texts(world.log) == ["3 b=committed"] * (start <= 3) + ["7 a=3"] * (start <= 7)
        assert not [name for name in world.mount.listdir(PATH) if ".cleaned" in name]
    assert number > 20


async def test_no_record_is_removed_once_the_policy_lacks_compact():
    for number in count(1):
        world, left = overwritten(), []

        def undo(log=world.log, left=left):
            log.settings = settings()
            left += texts(log)

        try:
            await clean(world.mount, world.log, pace=Interrupting(number, undo))
        except LogChangedError:
            assert texts(world.log) == left
        else:
            assert not left
            break
    assert number > 20


async def test_a_stalled_copy_delays_only_the_expiry_of_what_it_lacks():
    world, copy = World(Random(0)), World(Random(0)).log
    log = world.log
    log.settings.segment_bytes = 1 << 20

    async def catch_up_and_then_clean(*writes):
        while copy_next_batches(log, copy, NOW_MS):
            pass
        for write in writes:
            write()
        for _ in range(3):
            world.wall_ms += RETENTION_MS
            await clean(world.mount, log, wall_ms=world.wall_ms, copy=copy)

    put(log, ("copied", None), ("erased", "secret"))
    put(log, ("a", "aborted"), producer=(7, 0, 0), transactional=True)
    await catch_up_and_then_clean(
        lambda: end_transaction(log, 7, 0, committed=False),
        lambda: put(log, ("erased", None)),
        lambda: put(log, ("a", "1"), producer=(7, 0, 1)),
    )
    assert shape(log) == [(3, 3, 1), (4, 4, 1), (5, 5, 1)]
    await catch_up_and_then_clean()
    assert shape(log) == [(5, 5, 1)]
    assert "4 erased=-" in texts(copy)
    assert len(copy.reader.aborted_transactions(0, 6)) == 1


async def test_a_copy_that_begins_during_a_pass_misses_no_tombstone():
    """A follower can hold a value together with a tombstone that is about to expire."""
    for number in count(1):
        leader, world, copy = World(Random(0)), World(Random(0)), World(Random(0)).log
        leader.log.settings.segment_bytes = world.log.settings.segment_bytes = 100
        for pair in (("erased", "secret"), ("erased", None), ("a", "1")):
            put(leader.log, pair)
            await clean(leader.mount, leader.log)
            copy_next_batches(leader.log, world.log, NOW_MS)
            world.log.roll(NOW_MS)
        pace = Interrupting(number, partial(copy_next_batches, world.log, copy, NOW_MS))
        with suppress(LogChangedError):
            await clean(world.mount, world.log, wall_ms=NOW_MS + RETENTION_MS, pace=pace, copy=copy)
        while copy_next_batches(world.log, copy, NOW_MS):
            pass
        assert texts(copy) != ["0 erased=secret", "2 a=1"]
        if pace.steps < number:
            break
    assert texts(copy) == ["2 a=1"]
