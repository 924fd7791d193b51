"""Tests what `read_committed` gets from compacted logs and from logs with a damaged index."""

import logging
from random import Random

import pytest
from unit.log.compacting import clean, empty_marker, end_transaction, put
from unit.log.compaction_world import PATH, RETENTION_MS, World
from unit.log.making import NOW_MS, append, batch, headers, marker, stored

from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.reading.requests import ReadRequest

FIRST = f"{PATH}/{0:020d}"


async def test_compaction_leaves_no_empty_marker():
    world = World(Random(0))
    log = world.log
    log.settings.segment_bytes = 100
    append(log, empty_marker(6))
    log.roll(NOW_MS)
    end_transaction(log, 7, 0, committed=True)
    put(log, ("a", "1"), producer=(7, 0, 0))
    for number in range(3):
        await clean(world.mount, log, wall_ms=NOW_MS + number * RETENTION_MS)
    kinds = [(each.is_control, each.record_count) for each in headers(stored(log))]
    assert kinds == [(False, 0), (True, 1), (False, 1)]


@pytest.mark.parametrize(
    ("offset", "max_offset", "is_consumer", "expected"),
    [
        (0, 602, True, (0, 1)),
        (1, 602, True, (601, 1)),
        (1, 601, True, (600, 0)),
        (1, 9, True, (8, 0)),
        (1, 602, False, (1, 0)),
    ],
)
@pytest.mark.parametrize("origin", ["replicated", "recovered"])
def test_fetch_avoids_empty_batches(origin, offset, max_offset, is_consumer, expected):
    """Only the offsets 0 and 601 have records. `expected` is a batch's offset and record count."""
    world = World(Random(0))
    world.log.segments.segment_bytes = 20_000
    for made in (batch(), *(empty_marker(7) for _ in range(600)), batch()):
        append(world.log, made)
    if origin == "recovered":
        world.restart()
    else:
        batches, world = stored(world.log), World(Random(0))
        world.log.append_replicated(batches, NOW_MS)
    request = ReadRequest(offset, 1 << 20, max_offset, min_one_batch=True, skips_empty=is_consumer)
    sent = run_to_completion(world.log.reader.locate(request)).for_fetch()
    (header,) = headers(sent if isinstance(sent, bytes) else sent.read(0, sent.size))
    assert (header.base_offset, header.record_count, header.is_control) == (*expected, False)


async def test_recovery_does_not_reopen_a_transaction_whose_marker_has_expired():
    world = World(Random(0))
    log = world.log
    put(log, ("a", "1"), producer=(7, 0, 0), transactional=True)
    end_transaction(log, 7, 0, committed=True)
    put(log, ("a", "2"))
    log.advance_log_start(1)
    log.delete_old_segments(NOW_MS, 3)
    for number in range(2):
        await clean(world.mount, log, wall_ms=NOW_MS + number * RETENTION_MS)
    world.restart()
    assert world.log.last_stable_offset(3) == 3


@pytest.mark.parametrize("seed", range(8))
async def test_an_undamaged_compacted_log_reports_no_damage(seed, caplog):
    random = Random(seed)
    world = World(random)
    for _ in range(4):
        for _ in range(30):
            random.choice((world.put, world.put, world.put, world.end_transaction, world.roll))()
        world.wall_ms += RETENTION_MS
        await world.compact(None)
        world.restart(await world.log.flush())
        end = world.log.log_end_offset
        world.log.reader.aborted_transactions(random.randrange(end), end)
        world.check()
    assert not [each for each in caplog.records if each.levelno >= logging.WARNING]


@pytest.mark.parametrize("max_bytes", [200, 1 << 20])
async def test_no_damaged_byte_of_an_offset_index_exposes_aborted_records(max_bytes):
    world = World(Random(0))
    world.log.segments.segment_bytes, world.log.segments.index_interval_bytes = 1 << 20, 0
    for sequence in range(4):
        append(world.log, batch(producer=(7, 0, sequence), transactional=True))
        append(world.log, marker(7, 0, committed=False))
    world.roll()
    end = await world.log.flush()
    for position in range(7 * 8):
        world.disk.flip(f"{FIRST}.index", position)
        world.restart(end)
        request = ReadRequest(0, max_bytes, end, min_one_batch=True, with_aborted=True)
        found = run_to_completion(world.log.reader.locate(request))
        sent = [each for at, each in found.segment.headers() if at + each.size_bytes <= found.size]
        aborted = {each.first_offset for each in found.aborted}
        assert {each.base_offset for each in sent if not each.is_control} <= aborted, position
        world.disk.flip(f"{FIRST}.index", position)


def test_damage_at_the_log_start_does_not_fail_the_last_stable_offset():
    """Every Fetch response needs that offset, so an error would fail the other partitions too."""
    world = World(Random(0))
    append(world.log, batch(2, producer=(7, 0, 0), transactional=True))
    world.log.advance_log_start(1)
    world.disk.flip(f"{FIRST}.log", 16)
    assert world.log.last_stable_offset(2) == 0
