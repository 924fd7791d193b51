"""Tests that the indexes of all logs share one memory limit, which changes no result or file."""

import errno
import tracemalloc
from pathlib import Path
from random import Random
from struct import iter_unpack
from typing import Any
from uuid import UUID

import pytest
from unit.log.making import (
    EXPIRATION_MS,
    NOW_MS,
    append,
    batch,
    marker,
    open_log,
    record_at,
    settings,
)

from minikafka.runtime.slices import in_slices, run_to_completion
from minikafka.server.log.damage.marked_segments import damage_of
from minikafka.server.log.directories.directory import LogDirectory
from minikafka.server.log.formats.checkpoints import MetaProperties
from minikafka.server.log.formats.transaction_index import ENTRY_BYTES
from minikafka.server.log.index_memory import IndexMemory
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.reading.requests import ReadRequest
from minikafka.server.log.segments import index_file, transaction_index
from minikafka.sim.disk import SimDisk
from minikafka.sim.inode import FileNode

SMALL_BYTES = 16 << 10
FIRST = f"/d/t-0/{0:020}"
BATCH_BYTES = len(batch())


class Node:
    """A log directory on a simulated disk. Each batch but a segment's first has index entries."""

    def __init__(self, limit_bytes: int = SMALL_BYTES, count: int = 1, **overrides: Any) -> None:
        self.device, self.limit_bytes = SimDisk(), limit_bytes
        self.options: dict[str, Any] = {
            "settings": settings(**{"index_interval_bytes": 0} | overrides),
            "wall_ms": NOW_MS,
            "producer_expiration_ms": EXPIRATION_MS,
        }
        LogDirectory.write_meta(
            self.device.mount(), "/d", MetaProperties(1, "c", UUID(int=7 << 80))
        )
        self.device.mount().fsync_dir_now("/")
        self._open_directory()
        create = self.directory.create_log
        self.logs = [create("t", at, UUID(int=5 << 80), **self.options) for at in range(count)]

    def _open_directory(self) -> None:
        self.disk: Any = self.device.mount()
        self.directory = LogDirectory.open(self.disk, "/d", node_id=1)
        self.memory = self.directory.index_memory = IndexMemory(self.limit_bytes)

    @property
    def log(self) -> PartitionLog:
        return self.logs[0]

    def write(self, count: int) -> None:
        for _ in range(count):
            for log in self.logs:
                append(log, batch(timestamp=NOW_MS + log.log_end_offset))

    async def snapshot(self) -> None:
        await self.log.snapshotter.take()
        await self.directory.checkpoints.write_recovery_points()

    async def restart(self, how: str) -> None:
        if how == "clean":
            await self.directory.close(clean=True)
        self.device.crash(power=how == "power")
        self._open_directory()
        self.logs = [
            self.directory.open_log("t", at, **self.options) for at in range(len(self.logs))
        ]

    def entries_in_memory(self) -> int:
        segments = [segment for log in self.logs for segment in log.segments.all]
        indexes = [each for one in segments for each in (one.indexes.offsets, one.indexes.times)]
        return sum(
            len(window.entries)
            for index in indexes
            if index is not None
            for window in (index.newest, *index._windows)
        )

    def index_files(self) -> dict[str, bytes]:
        names = [name for name in self.disk.listdir("/d/t-0") if "index" in name]
        return {name: self.disk.read_bytes(f"/d/t-0/{name}") for name in names}


def locate(log: PartitionLog, offset: int, size: int = 1) -> Any:
    return log.reader.locate(ReadRequest(offset, size, log.log_end_offset, True))


def assert_finds(log: PartitionLog, offsets: range) -> None:
    for offset in offsets:
        found = run_to_completion(locate(log, offset))
        assert found.position == (offset - found.segment.base_offset) * BATCH_BYTES
        assert record_at(log, NOW_MS + offset).offset == offset
    assert not damage_of(log)


def assert_dense(node: Node, restart_count: int = 0) -> None:
    """Check that the first segment's files have the entries that Kafka writes for `Node.write`.

    As in Kafka, the interval begins again after a truncation or restart, which skips one entry.
    """
    numbers = range(1, node.log.log_end_offset)
    for suffix, layout, expected in (
        (".index", ">ii", {(at, at * BATCH_BYTES) for at in numbers}),
        (".timeindex", ">qi", {(NOW_MS + at, at) for at in numbers}),
    ):
        entries = list(iter_unpack(layout, node.disk.read_bytes(FIRST + suffix)))
        assert entries == sorted(expected.intersection(entries))
        assert len(entries) >= len(expected) - restart_count


@pytest.mark.parametrize("restart", ["never", "clean", "kill"])
async def test_logs_share_one_limit_while_writing_starting_and_reading(restart: str) -> None:
    node = Node(32 << 10, count=40, segment_bytes=150 * BATCH_BYTES)
    node.write(180)
    if restart != "never":
        await node.restart(restart)
    fixed_count = 40 * 2 * 2 * (node.memory.step_entries + node.memory.kept_entries)
    for log in node.logs:
        for offset in (3, 80, 153):
            run_to_completion(locate(log, offset))
        assert node.entries_in_memory() <= node.limit_bytes // 10 + fixed_count
    assert 0 < node.memory.unwritten_bytes + node.memory.window_bytes <= node.limit_bytes
    await node.directory.close(clean=False)
    assert node.memory.unwritten_bytes == node.memory.window_bytes == 0


def test_start_does_not_load_a_large_index(tmp_path: Path) -> None:
    log = open_log(tmp_path, index_interval_bytes=0)
    for at in range(10_000):
        append(log, batch(timestamp=NOW_MS + at))
    log.close()
    tracemalloc.start()
    try:
        log = open_log(tmp_path, clean=True, index_interval_bytes=0)
        append(log, batch())
        sizes = tracemalloc.take_snapshot().filter_traces(
            [tracemalloc.Filter(True, "*/indexes.py")]
        )
    finally:
        tracemalloc.stop()
    log.close()
    assert sum(trace.size for trace in sizes.traces) < 4096  # The files have 200 KB.


@pytest.mark.parametrize("limit_bytes", [0, SMALL_BYTES, 2 << 20])
@pytest.mark.parametrize("seed", range(2))
async def test_files_and_searches_do_not_depend_on_the_limit(seed: int, limit_bytes: int) -> None:
    node, random = Node(limit_bytes), Random(seed)
    node.write(900)  # Recovery resumes at a snapshot only in a segment of 64 KiB.
    await node.snapshot()
    for _ in range(12):
        node.write(random.choice((1, 7, 150)))
        end, change = node.log.log_end_offset, random.randrange(6)
        if change < 2:
            await node.directory.truncate_log(
                "t", 0, end - random.choice((1, 20, 60)), lambda: True
            )
        elif change < 4:
            await node.snapshot()
        else:
            await node.restart(random.choice(("clean", "kill", "power")))
        end = node.log.log_end_offset
        assert_finds(node.log, range(random.randrange(50), end, 97))
        assert_finds(node.log, range(max(0, end - 20), end))
    node.write(2)
    node.log.roll(NOW_MS)
    assert_dense(node, restart_count=12)


@pytest.mark.parametrize("restart", ["clean", "kill"])
async def test_segment_rolls_when_its_index_file_is_full(restart: str) -> None:
    node = Node(segment_index_bytes=12 * 201)
    node.write(150)
    await node.restart(restart)
    node.write(300)
    assert len(node.log.segments.all) == 3
    assert [len(data) for data in node.index_files().values()][:4] == 2 * [8 * 200, 12 * 200]


async def test_search_in_a_cold_index_does_not_block(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(index_file, "_PREFETCH_BYTES", 4096)  # The files then have several blocks.
    node = Node()
    node.write(2000)
    for offset in range(0, 2000, 230):
        for each in node.device.names.walk():
            if isinstance(each, FileNode):
                node.device.cache.evict(each)
        assert (await in_slices(locate(node.log, offset, 500))).position == offset * BATCH_BYTES
        found = await in_slices(node.log.reader.search_by_time(NOW_MS + offset))
        assert found is not None
        assert found.offset == offset
    assert node.device.cache.blocking_reads == 0


async def test_readers_near_the_log_end_never_pause() -> None:
    node = Node(2 << 20)
    for end in range(1, 1200):
        node.write(1)
        assert list(locate(node.log, max(0, end - 100), 300)) == []


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EMFILE])
async def test_shortage_in_an_index_write_fails_no_append_and_loses_no_entry(error: int) -> None:
    node = Node()
    node.write(50)
    node.device.fail("append", FIRST + ".timeindex", error=error, times=None)
    node.write(100)
    assert_finds(node.log, range(150))
    with pytest.raises(OSError, match=str(error)):
        node.log.roll(NOW_MS)
    node.device.heal()
    node.log.roll(NOW_MS)
    assert_dense(node)


@pytest.mark.parametrize("appended_count", [0, 100])
@pytest.mark.parametrize("suffix", [".index", ".timeindex"])
async def test_index_that_is_deleted_while_in_use_is_rebuilt(
    suffix: str, appended_count: int
) -> None:
    node = Node(0)
    node.write(1000)
    for _ in range(2):
        node.disk.unlink(FIRST + suffix)
        node.write(appended_count)
        assert_finds(node.log, range(5, node.log.log_end_offset, 50))
        assert node.entries_in_memory() < 10
    assert len(node.index_files()) == 2


@pytest.mark.parametrize("suffix", [".index", ".timeindex"])
@pytest.mark.parametrize("is_deleted", [True, False])
async def test_index_that_has_lost_entries_is_left_missing(suffix: str, is_deleted: bool) -> None:
    node = Node()
    node.write(100)
    if is_deleted:
        node.disk.unlink(FIRST + suffix)
    else:
        node.disk.replace(FIRST + suffix, node.disk.read_bytes(FIRST + suffix)[:240])
    node.write(100)
    node.log.roll(NOW_MS)
    assert not node.disk.exists(FIRST + suffix)
    await node.restart("clean")
    assert_finds(node.log, range(0, 200, 7))


@pytest.mark.parametrize("is_deleted", [True, False])
async def test_duplicate_check_survives_a_fault_of_the_index_in_use(is_deleted: bool) -> None:
    node = Node()
    node.write(200)
    for sequence in range(3):
        append(node.log, batch(producer=(7, 0, sequence)))
    await node.restart("clean")
    if is_deleted:
        node.disk.unlink(FIRST + ".index")
    else:
        data = bytearray(node.disk.read_bytes(FIRST + ".index"))
        data[7::8] = bytes(byte ^ 1 for byte in data[7::8])
        node.disk.replace(FIRST + ".index", bytes(data))
    node.write(100)
    earlier = node.log.reader.earlier_batches(node.log.producers.entries[7])
    assert [each.last_offset for each in earlier] == [200, 201]
    assert not damage_of(node.log)


async def test_abandoned_rebuild_leaves_no_files() -> None:
    node = Node(0)
    node.write(1000)
    node.disk.unlink(FIRST + ".index")
    for _ in locate(node.log, 5):
        if any("rebuilt" in name for name in node.index_files()):
            break
    else:
        pytest.fail("the rebuild kept its entries in memory")
    node.log.segments.active.close()
    assert not any("rebuilt" in name for name in node.index_files())


async def test_zeros_that_kafka_has_preallocated_are_overwritten() -> None:
    node = Node()
    node.write(100)
    await node.directory.close(clean=True)
    for name, data in node.index_files().items():
        node.disk.replace(f"/d/t-0/{name}", data + bytes(24_000))
    await node.restart("kill")
    assert node.directory.was_clean
    assert record_at(node.log, None).offset == 99
    node.write(100)
    node.log.roll(NOW_MS)
    assert_dense(node, restart_count=1)


async def test_truncation_does_not_take_a_wrong_index_entry_for_damage() -> None:
    node = Node()
    node.write(200)
    await node.restart("clean")
    data = bytearray(node.disk.read_bytes(FIRST + ".index"))
    entries = list(iter_unpack(">ii", data))
    # A search for the offset of one entry does not look at the entry before it.
    data[8 * 49 + 7] ^= 1
    node.disk.replace(FIRST + ".index", bytes(data))
    await node.restart("clean")
    node.log.truncate_to(entries[50][0])
    assert not damage_of(node.log)
    assert node.log.log_end_offset == entries[50][0]
    assert_finds(node.log, range(entries[50][0]))


async def test_truncation_does_not_take_its_largest_timestamp_from_a_wrong_entry() -> None:
    largest = []
    for flipped in (0, 1):
        node = Node()
        node.write(30)
        await node.restart("clean")
        data = bytearray(node.disk.read_bytes(FIRST + ".timeindex"))
        data[12 * 13 + 5] ^= flipped
        node.disk.replace(FIRST + ".timeindex", bytes(data))
        await node.restart("clean")
        node.log.truncate_to(15)
        largest.append(node.log.segments.active.indexes.largest)
    assert largest[0] == largest[1]


# -- transaction indexes --------------------------------------------------------------------------


def abort(log: PartitionLog, count: int) -> list[int]:
    """Append aborted transactions of one batch each, and return their first offsets."""
    start = log.log_end_offset
    for _ in range(count):
        producer = log.log_end_offset // 2 % 5, 0, log.log_end_offset // 10
        append(log, batch(producer=producer, transactional=True))
        append(log, marker(producer[0], 0, committed=False))
    return list(range(start, log.log_end_offset, 2))


def aborted(log: PartitionLog, start: int, end: int) -> list[int]:
    return [each.first_offset for each in log.reader.aborted_transactions(start, end)]


@pytest.mark.parametrize("limit_bytes", [0, SMALL_BYTES, 2 << 20])
@pytest.mark.parametrize("seed", [*range(3), 2316792143])
async def test_aborted_transactions_do_not_depend_on_the_limit(
    seed: int, limit_bytes: int, caplog: pytest.LogCaptureFixture
) -> None:
    random, node = Random(seed), Node(limit_bytes, segment_bytes=120 * BATCH_BYTES)
    for _ in range(25):
        abort(node.log, random.randrange(20))
        action = random.choice(["truncate", "truncate", "snapshot", "clean", "kill", "read"])
        if action == "truncate":
            # The directory lowers the recovery point first. Otherwise, a crash looks like a loss.
            offset = max(0, node.log.log_end_offset - 2 * random.randrange(12))
            await node.directory.truncate_log("t", 0, offset)
        elif action == "snapshot":
            await node.snapshot()
        elif action != "read":
            await node.restart(action)
        end = node.log.log_end_offset
        for start in (0, 2 * random.randrange(end // 2 + 1), max(0, end - 2)):
            stop = min(end, start + random.choice([1, 9, 1000]))
            assert aborted(node.log, start, stop) == list(range(start, stop, 2))
        assert node.memory.window_bytes <= limit_bytes // 2
    assert "does not match its checksum" not in caplog.text
    await node.directory.close(clean=False)
    assert node.memory.window_bytes == 0


async def test_transaction_indexes_of_all_logs_share_the_limit() -> None:
    node = Node(SMALL_BYTES, count=10, index_interval_bytes=1 << 20)
    for log in node.logs:
        abort(log, 400)
    tracemalloc.start()
    try:
        for log in node.logs:
            assert aborted(log, 100, 104) == [100, 102]
        kept_bytes = tracemalloc.get_traced_memory()[0]
    finally:
        tracemalloc.stop()
    assert kept_bytes < 2 * SMALL_BYTES < 10 * 400 * ENTRY_BYTES / 4


async def test_replay_of_many_logs_reads_each_large_index_only_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(transaction_index, "_STEP_BYTES", 32 * ENTRY_BYTES)
    node = Node(SMALL_BYTES, count=6)
    for log in node.logs:
        abort(log, 100)
        aborted(log, 0, 2)
    for start in range(0, 160, 16):
        for log in node.logs:
            # The search has a pause before each of its two blocks, and one between them.
            assert len(list(log.reader.aborted_transactions_in_steps(start, start + 16))) <= 3
            run_to_completion(locate(log, start))
    assert node.memory.window_bytes <= SMALL_BYTES // 2


@pytest.mark.parametrize("fault", ["flipped", "shortened", "deleted"])
async def test_block_that_changes_after_the_first_search_is_not_used(
    fault: str, caplog: pytest.LogCaptureFixture
) -> None:
    node, path = Node(), FIRST + ".txnindex"
    firsts = abort(node.log, 30)
    assert aborted(node.log, 58, 60) == [58]
    data = bytearray(intact := node.disk.read_bytes(path))
    data[5 * ENTRY_BYTES + 17] ^= 2
    node.disk.replace(path, bytes(data) if fault == "flipped" else intact[: 5 * ENTRY_BYTES])
    if fault == "deleted":
        node.disk.unlink(path)
    assert aborted(node.log, 0, 60) == firsts
    assert caplog.text.count("does not match its checksum") == 1
    assert node.disk.read_bytes(path) == intact


@pytest.mark.parametrize("limit_bytes", [0, SMALL_BYTES])
async def test_search_finds_every_abort_while_the_index_grows(limit_bytes: int) -> None:
    node = Node(limit_bytes)
    firsts = abort(node.log, 30)
    steps = node.log.reader.aborted_transactions_in_steps(0, 60)
    with pytest.raises(StopIteration) as end:  # noqa: PT012 - the steps end after many pauses
        while True:
            next(steps)
            abort(node.log, 3)
    assert [each.first_offset for each in end.value.value] == firsts


async def test_search_for_new_aborts_never_pauses() -> None:
    node = Node(2 << 20)
    abort(node.log, 1)
    aborted(node.log, 0, 2)
    for _ in range(100):
        [first] = abort(node.log, 1)
        assert not list(node.log.reader.aborted_transactions_in_steps(first, first + 2))


async def test_untrusted_index_keeps_only_its_newest_entries() -> None:
    node = Node()
    abort(node.log, 3)
    await node.directory.close(clean=True)
    node.disk.unlink(FIRST + ".txncrc")
    await node.restart("kill")
    index = node.log.segments.active.transaction_index
    firsts = abort(node.log, 100)
    assert aborted(node.log, firsts[-32], firsts[-1] + 2) == firsts[-32:]
    assert index.needs_rebuild
    assert aborted(node.log, firsts[-33], firsts[-1] + 2) == firsts[-33:]
    assert not index.needs_rebuild
