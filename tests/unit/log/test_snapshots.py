"""Recovery and truncation start at a recent snapshot, and do long work in short steps."""

import asyncio
import uuid

import pytest
from unit.log.making import (
    EXPIRATION_MS,
    NOW_MS,
    append,
    batch,
    marker,
    record_at,
    settings,
    stored,
)

from minikafka.runtime.slices import run_to_completion, slices_of
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats import batches, blocks
from minikafka.server.log.formats.checkpoints import MetaProperties
from minikafka.server.log.producers.snapshots import decode_snapshot
from minikafka.server.log.segments.indexing import load_offset_index
from minikafka.sim.disk import SimDisk

COUNT = 1500
SEGMENT = f"/d/t-0/{0:020}"


class Node:
    """A log directory with one log. `headers_read` counts the batch headers that are parsed."""

    def __init__(self):
        self.headers_read = 0
        self.device = SimDisk()
        self.disk = self.device.mount()
        self.options = {
            "settings": settings(index_interval_bytes=500),
            "wall_ms": NOW_MS,
            "producer_expiration_ms": EXPIRATION_MS,
        }
        LogDirectory.write_meta(self.disk, "/d", MetaProperties(1, "c", uuid.UUID(int=7 << 80)))
        self.directory = LogDirectory.open(self.disk, "/d", node_id=1)
        self.log = self.directory.create_log("t", 0, uuid.UUID(int=5 << 80), **self.options)

    def write(self, count=COUNT, producer_id=1, step_ms=1):
        """Append one-record batches whose sequence numbers equal their offsets."""
        for at in range(self.log.log_end_offset, self.log.log_end_offset + count):
            append(self.log, batch(timestamp=NOW_MS + at * step_ms, producer=(producer_id, 0, at)))

    def transact(self, *, committed):
        append(self.log, batch(producer=(2, 0, 0), transactional=True))
        append(self.log, marker(2, 0, committed=committed))

    async def snapshot(self):
        await self.log.snapshotter.take()
        await self.directory.checkpoints.write_recovery_points()

    def snapshots(self):
        return [int(name[:20]) for name in self.disk.listdir("/d/t-0") if "snapshot" in name]

    def damage(self, path, change):
        if change is None:
            self.disk.unlink(path)
        else:
            self.disk.replace(path, change(self.disk.read_bytes(path)))

    def crash(self):
        """Recover the log, and return the number of headers that each step has read."""
        self.device.crash(power=False)
        self.disk = self.device.mount()
        self.directory = LogDirectory.open(self.disk, "/d", node_id=1)
        self.take_count()
        steps = self.directory.open_log_in_steps("t", 0, **self.options)
        counts = [self.take_count() for _ in steps]
        self.log = self.directory.logs["t", 0]
        return [*counts, self.take_count()]

    async def truncate(self, offset, is_wanted=lambda: True):
        """Truncate the log, and return the number of headers read in each event loop iteration."""
        self.take_count()
        counts = []
        with slices_of(0):
            task = asyncio.ensure_future(self.directory.truncate_log("t", 0, offset, is_wanted))
        while not task.done():
            await asyncio.sleep(0)
            counts.append(self.take_count())
        await task
        return counts

    def take_count(self):
        count, self.headers_read = self.headers_read, 0
        return count

    def offset_index(self):
        index, data = run_to_completion(load_offset_index(self.log.segments.active)), b""
        while (count := len(data) // 8) < len(index):
            data += run_to_completion(index.entries_from(count)).encode()
        return data

    def state(self):
        log, active = self.log, self.log.segments.active
        return (
            log.log_end_offset,
            {key: entry.last_sequence for key, entry in log.producers.entries.items()},
            log.reader.aborted_transactions(0, 2**62),
            (
                self.offset_index(),
                active.indexes.first_timestamp,
                active.indexes.largest,
            ),
            [record_at(log, NOW_MS + at) for at in range(0, COUNT, 300)],
        )


@pytest.fixture
def node(monkeypatch):
    made, read_header = Node(), batches.read_header

    def counting(*arguments):
        made.headers_read += 1
        return read_header(*arguments)

    monkeypatch.setattr(batches, "read_header", counting)
    monkeypatch.setattr(blocks, "read_header", counting)
    return made


@pytest.mark.parametrize("step_ms", [1, 0, -1], ids=["rising", "equal", "falling timestamps"])
async def test_recovery_reads_only_the_batches_after_the_snapshot(node, step_ms):
    node.transact(committed=False)
    node.write(step_ms=step_ms)
    await node.snapshot()
    node.transact(committed=False)
    before = node.state()
    for _ in range(2):  # The first recovery must keep what the second one needs.
        assert sum(node.crash()) < 100
        node.log.reader.aborted_transactions(0, COUNT)
        assert node.take_count() == 0
        assert node.state() == before


@pytest.mark.parametrize(
    "path",
    [
        *(SEGMENT + suffix for suffix in (".index", ".timeindex", ".txnindex", ".txncrc")),
        f"/d/t-0/{COUNT + 4:020}.snapshot",
        "/d/t-0/leader-epoch-checkpoint",
    ],
)
@pytest.mark.parametrize(
    "change",
    [
        lambda data: b"",
        lambda data: data[: len(data) // 2],
        lambda data: data[:24] + bytes(48) + data[72:],
        lambda data: data + bytes(4099),
        None,
    ],
    ids=["empty", "short", "hole", "trailing zeros", "missing"],
)
async def test_recovery_does_not_depend_on_a_torn_file(node, path, change):
    node.transact(committed=False)
    node.write()
    node.transact(committed=False)
    await node.snapshot()
    node.transact(committed=False)
    before = node.state()
    node.damage(path, change)
    assert max(node.crash()) < 500
    assert node.state() == before


@pytest.mark.parametrize("is_checkpointed", [False, True])
@pytest.mark.parametrize("start", [5, COUNT, COUNT + 5, COUNT + 10])
async def test_deleting_records_does_not_prolong_recovery(node, caplog, start, is_checkpointed):
    node.write()
    await node.snapshot()
    node.write(10)
    epoch = node.log.leader_epochs.latest
    node.log.advance_log_start(start)
    if is_checkpointed:
        await node.directory.checkpoints.write_log_start_offsets()
    assert sum(node.crash()) < 100
    assert node.log.leader_epochs.entries() == [(epoch, start if is_checkpointed else 0)]
    assert not caplog.messages


async def test_corruption_before_the_snapshot_is_found_by_the_first_read(node):
    node.write()
    await node.snapshot()
    node.damage(SEGMENT + ".log", lambda data: data[:70] + b"x" + data[71:])
    node.crash()
    assert node.log.log_end_offset == COUNT
    with pytest.raises(CorruptLogError):
        stored(node.log)


async def test_a_snapshot_above_the_recovery_point_is_not_trusted(node):
    node.write()
    await node.snapshot()
    node.write(10)
    await node.log.snapshotter.take()
    node.damage(SEGMENT + ".log", lambda data: data[:-1] + b"x")
    node.crash()
    assert (node.log.log_end_offset, node.snapshots()) == (COUNT + 9, [COUNT])


async def test_lost_flushed_data_keeps_its_offsets(node):
    node.write()
    await node.snapshot()
    node.damage(SEGMENT + ".log", lambda data: data[:-1])
    node.crash()
    assert node.directory.checkpoints.recovery_points.durable == {("t", 0): COUNT}
    assert (node.log.log_end_offset, node.snapshots()) == (COUNT, [COUNT])
    assert "extends past the end of the file" in damage_of(node.log)


def test_recovery_without_a_snapshot_takes_short_steps_and_little_memory(node):
    for _ in range(COUNT):
        node.transact(committed=True)
    counts = node.crash()
    assert sum(counts) >= 2 * COUNT
    assert max(counts) < 500
    assert len(node.log.producers.transactions.ended) < 300
    assert node.log.snapshotter.is_due


async def test_a_truncation_below_the_newest_snapshot_uses_the_previous_one(node):
    for count in (COUNT, 10, 10):
        node.write(count)
        await node.snapshot()
    assert node.snapshots() == [COUNT + 10, COUNT + 20]
    assert sum(await node.truncate(COUNT + 15)) < 50
    assert node.log.producers.entries[1].last_sequence == COUNT + 14
    assert sum(node.crash()) < 100
    assert node.log.producers.entries[1].last_sequence == COUNT + 14


@pytest.mark.parametrize("removed", [COUNT + 10, COUNT + 20])
async def test_a_truncation_tolerates_a_snapshot_that_was_removed_from_an_open_log(node, removed):
    for count in (COUNT, 10, 10):
        node.write(count)
        await node.snapshot()
    node.disk.unlink(f"/d/t-0/{removed:020}.snapshot")
    await node.truncate(COUNT + 15)
    assert node.log.producers.entries[1].last_sequence == COUNT + 14


async def test_a_truncation_without_a_snapshot_takes_short_steps(node):
    node.write()
    assert max(await node.truncate(COUNT - 1)) < 500
    assert node.log.producers.entries[1].last_sequence == COUNT - 2


async def test_an_abandoned_truncation_changes_nothing(node):
    node.write()
    before, answers = node.state(), iter([True] * 4)
    await node.truncate(COUNT - 1, lambda: next(answers, False))
    assert node.state() == before


async def test_retention_may_delete_the_segment_that_a_truncation_replays(node):
    node.write()
    node.log.roll(NOW_MS)
    node.write(10)
    node.damage(f"/d/t-0/{COUNT:020}.snapshot", lambda data: b"")

    def delete_during_the_replay():
        if node.headers_read > 50:
            node.log.advance_log_start(COUNT)
            node.log.delete_old_segments(NOW_MS, COUNT)
        return True

    await node.directory.truncate_log("t", 0, COUNT + 5, delete_during_the_replay)
    assert node.log.segments.base_offsets == [COUNT]
    assert node.log.producers.entries[1].last_sequence == COUNT + 4


def test_truncating_batches_without_producers_replays_nothing(node):
    """The metadata log relies on this, because it truncates without yielding."""
    node.write(producer_id=-1)
    node.log.truncate_to(COUNT - 1)
    assert node.headers_read < 50


async def test_a_deleted_marker_still_ends_a_transaction_of_the_snapshot(node):
    node.write()
    append(node.log, batch(producer=(2, 0, 0), transactional=True))
    await node.snapshot()
    append(node.log, marker(2, 0, committed=True))
    node.write(5)
    node.log.advance_log_start(COUNT + 3)
    await node.truncate(COUNT + 5)
    assert node.log.last_stable_offset(COUNT + 5) == COUNT + 5


async def test_a_roll_with_many_producers_leaves_its_snapshot_to_the_flush(node):
    for producer_id in range(COUNT):
        node.write(1, producer_id)
    node.log.roll(NOW_MS)
    assert node.snapshots() == []
    node.write(1, COUNT - 1)
    node.write(1, COUNT)
    await node.log.flush()
    entries = decode_snapshot(node.disk.read_bytes(f"/d/t-0/{COUNT:020}.snapshot"))
    assert [entry.last_offset for entry in entries] == list(range(COUNT))
    assert node.log.producers.entries[COUNT - 1].last_offset == COUNT


def test_producers_expire_in_steps_unless_they_write_in_between(node):
    for producer_id in range(COUNT):
        node.write(1, producer_id, step_ms=0)
    steps = node.log.producers.expire(NOW_MS + EXPIRATION_MS, NOW_MS)
    next(steps)
    assert 0 < len(node.log.producers) < COUNT
    node.write(1, COUNT - 1)
    run_to_completion(steps)
    assert list(node.log.producers.entries) == [COUNT - 1]


async def test_lost_abort_is_found_after_its_producer_expired_and_the_log_was_truncated(node):
    node.transact(committed=False)
    node.write()
    (aborted,) = node.log.reader.aborted_transactions(0, 10)
    del node.log.producers.entries[aborted.producer_id]
    await node.snapshot()
    node.write(2)
    node.damage(SEGMENT + ".txnindex", None)
    assert sum(node.crash()) < 100
    await node.truncate(node.log.log_end_offset - 1)
    assert node.log.reader.aborted_transactions(0, 10) == [aborted]


@pytest.mark.parametrize("has_snapshot", [False, True])
async def test_truncation_does_not_duplicate_the_unchanged_producers(node, has_snapshot):
    for producer_id in range(10, 1010):
        node.write(1, producer_id)
    if has_snapshot:
        await node.snapshot()
    node.write(1, producer_id=10)
    before = dict(node.log.producers.entries)
    await node.truncate(1000)
    after = node.log.producers.entries
    assert [key for key, entry in after.items() if entry is not before[key]] == [10]
    assert (before[10].last_offset, after[10].last_offset) == (1000, 0)


def test_replay_for_a_truncation_leaves_the_current_producers_unchanged(node):
    # Offset commits have no sequence numbers, so each marker leads to the same producer state.
    for _ in range(2):
        append(node.log, batch(producer=(2, 0, -1), transactional=True))
        append(node.log, marker(2, 0, committed=True))
    replayed = run_to_completion(node.log.producers_after_truncation(3))
    assert replayed.entries[2].transaction_first_offset == 2
    assert node.log.producers.entries[2].transaction_first_offset == -1
