"""Counts the work of reads in old logs. No step may grow with the segment or wait for the disk."""

import tracemalloc
from collections.abc import Iterable
from itertools import zip_longest
from pathlib import Path
from random import Random
from typing import Any

import pytest
from unit.log.making import NOW_MS, append, batch, marker, open_log

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.transaction_index import ENTRY_BYTES
from minikafka.server.log.reading.requests import ReadRequest
from minikafka.server.log.segments import segment as segment_module
from minikafka.server.log.segments.retention import load_ages
from minikafka.sim.disk import SimDisk
from minikafka.sim.file import SimFile
from minikafka.sim.inode import FileNode

FIRST = f"/t-0/{0:020d}"
COUNT = 2000
STEP_BYTES_MAX = 48 << 10


class OldLog:
    """A log on a simulated disk that counts the bytes read. Its first segment is sealed."""

    def __init__(self) -> None:
        self.disk = SimDisk()
        self.mount: Any = self.disk.mount()
        self.read_bytes = 0

    def write(self, batches: Iterable[memoryview], gap: int = 0, **settings: Any) -> None:
        log = open_log(Path("/t-0"), disk=self.mount, **settings)
        for each in batches:
            append(log, each)
            log.log_end_offset += gap
        log.roll(NOW_MS)
        log.close()
        self.restart()

    def restart(self) -> None:
        self.log = open_log(Path("/t-0"), disk=self.mount, clean=True)
        for node in self.disk.names.walk():
            if isinstance(node, FileNode):
                self.disk.cache.evict(node)
        self.read_bytes = self.disk.cache.blocking_reads = 0

    def locate(self, offset: int, size: int = 1000, *, aborted: bool = False) -> Any:
        request = ReadRequest(offset, size, self.log.log_end_offset, True, with_aborted=aborted)
        return self.log.reader.locate(request)

    async def run(self, steps: Any) -> Any:
        """Return the result of `steps`, and check that each step is short and does not block."""
        while True:
            before = self.read_bytes
            try:
                wait = next(steps)
            except StopIteration as end:
                return end.value
            finally:
                assert self.read_bytes - before <= STEP_BYTES_MAX
                assert self.disk.cache.blocking_reads == 0
            if wait is not None:
                await wait()


@pytest.fixture
def old(monkeypatch: pytest.MonkeyPatch) -> OldLog:
    made, pread = OldLog(), SimFile.pread

    def counted(file: SimFile, size: int, position: int) -> bytes:
        data = pread(file, size, position)
        made.read_bytes += len(data)
        return data

    monkeypatch.setattr(SimFile, "pread", counted)
    monkeypatch.setattr(segment_module, "BLOCK_BYTES", 2048)  # This keeps the test's logs small.
    return made


def transactions(aborted: set[int]) -> Iterable[memoryview]:
    for number in range(COUNT // 2):
        yield batch(producer=(7, 0, number), transactional=True)
        yield marker(7, 0, committed=number not in aborted)


@pytest.mark.parametrize(("offset", "expected"), [(0, [10]), (COUNT - 2, [])])
async def test_committed_read_does_not_replay_a_segment_with_a_checksum(
    old: OldLog, offset: int, expected: list[int]
) -> None:
    old.write(transactions({5}))
    found = await old.run(old.locate(offset, aborted=True))
    assert [each.first_offset for each in found.aborted] == expected
    assert old.read_bytes < STEP_BYTES_MAX


async def test_lost_abort_is_restored_in_steps(old: OldLog) -> None:
    old.write(transactions({5, 700}))
    old.mount.open(FIRST + ".txnindex").truncate(ENTRY_BYTES)
    found = await old.run(old.locate(1400, aborted=True))
    assert [each.first_offset for each in found.aborted] == [1400]
    assert old.mount.stat(FIRST + ".txnindex").size == 2 * ENTRY_BYTES


async def test_entry_that_starts_too_early_does_not_hide_committed_records(old: OldLog) -> None:
    old.write(transactions({512}))
    old.disk.flip(FIRST + ".txnindex", 16, 4)  # The first offset changes from 1024 to 0.
    assert (await old.run(old.locate(0, aborted=True))).aborted == []


def test_a_paused_verification_holds_no_headers(old: OldLog, monkeypatch) -> None:
    """A wide fetch has many paused reads, and headers take more memory than small batches."""
    old.write(batch() for _ in range(COUNT))
    monkeypatch.setattr(segment_module, "BLOCK_BYTES", 64 << 10)
    segment = old.log.segments.all[0]
    segment.open_file().pread(segment.size, 0)  # This fills the page cache.
    tracemalloc.start()
    try:
        steps = old.log.reader.verifier.intact_size(segment, 0, segment.size)
        held_bytes = [tracemalloc.get_traced_memory()[0] for _ in steps]
    finally:
        tracemalloc.stop()
    assert len(held_bytes) > 1
    assert max(held_bytes) < 50_000


async def test_whole_range_is_prefetched_even_if_it_needs_no_verification(old: OldLog) -> None:
    old.write(batch() for _ in range(COUNT))
    old.log.segments.all[0].verified.preexisting_bytes = 0
    found = await old.run(old.locate(0, 100_000))
    assert len(found.region().read(0, found.size)) == 100_000
    assert old.disk.cache.blocking_reads == 0


def test_no_flipped_bit_in_a_transaction_index_changes_what_a_consumer_sees(old: OldLog) -> None:
    random = Random(1)
    # Each event is (producer, None) for a record, or (producer, is committed) for a marker.
    events = [(random.randrange(4), random.choice([None, None, True, False])) for _ in range(60)]
    events += [(producer, True) for producer in range(4)]
    old.write(
        batch(size=700, producer=(p, 0, 0), transactional=True)
        if committed is None
        else marker(p, 0, committed=committed)
        for p, committed in events
    )
    intact = old.mount.read_bytes(FIRST + ".txnindex")
    low_bytes = [at for at in range(len(intact)) if at % ENTRY_BYTES % 8 == 1]
    for _ in range(400):
        old.mount.replace(FIRST + ".txnindex", intact)
        old.disk.flip(FIRST + ".txnindex", random.choice(low_bytes), 1 << random.randrange(7))
        old.restart()
        start = random.randrange(55)
        listed = old.log.reader.aborted_transactions(start, start + 8)
        dropped: set[int] = set()
        for offset, (producer, committed) in enumerate(events[start : start + 8], start):
            dropped |= {e.producer_id for e in listed if max(e.first_offset, start) == offset}
            if committed is None:
                outcome = next(c for p, c in events[offset:] if p == producer and c is not None)
                assert (producer not in dropped) == outcome
            elif not committed:
                dropped.discard(producer)


@pytest.mark.parametrize("offset", [COUNT + 1, 2 * COUNT - 1])
async def test_read_at_a_removed_offset_verifies_only_its_surroundings(
    old: OldLog, offset: int
) -> None:
    old.write((batch() for _ in range(COUNT)), gap=1)
    append(old.log, batch())
    found = await old.run(old.locate(offset))
    assert int.from_bytes(found.region().read(0, 8)) == offset + 1
    assert old.read_bytes < STEP_BYTES_MAX


async def test_corrupt_offset_is_not_mistaken_for_a_removed_one(old: OldLog) -> None:
    old.write(batch() for _ in range(COUNT))
    old.disk.flip(FIRST + ".log", 1001 * len(batch()) + 7, 1)
    with pytest.raises(CorruptLogError):
        await old.run(old.locate(1001))


async def test_ranges_are_verified_in_steps_and_only_once(old: OldLog) -> None:
    old.write(batch() for _ in range(COUNT))
    for offset in (1200, 0):
        await old.run(old.locate(offset, 60_000))
    assert list(old.locate(1200, 60_000)) == list(old.locate(0, 60_000)) == []
    await old.run(old.locate(0, 1 << 20))
    assert old.log.segments.all[0].verified.bounds == (0, COUNT * len(batch()))


@pytest.mark.parametrize("suffix", [".index", ".timeindex"])
@pytest.mark.parametrize("content", [None, b"", b"\0\0\0\1" * 6])
async def test_search_with_an_unusable_index_runs_in_steps(
    old: OldLog, suffix: str, content: bytes | None
) -> None:
    old.write(batch(timestamp=NOW_MS + (n >= 1900)) for n in range(COUNT))
    old.mount.unlink(FIRST + suffix)
    if content is not None:
        old.mount.replace(FIRST + suffix, content)
    assert (await old.run(old.log.reader.search_by_time(NOW_MS + 1))).offset == 1900


def test_readers_share_one_rebuild(old: OldLog) -> None:
    old.write(batch() for _ in range(COUNT))
    old.mount.unlink(FIRST + ".index")
    list(zip_longest(old.locate(1000), old.locate(1500), old.locate(1900)))
    assert 1 < old.read_bytes / old.log.segments.size_bytes < 2


async def test_retention_reads_its_timestamps_in_advance(old: OldLog) -> None:
    old.write([batch()])
    await old.run(load_ages(old.log.segments, 0, 2 * NOW_MS))
    assert old.log.delete_old_segments(2 * NOW_MS, 1) == 1
    assert old.disk.cache.blocking_reads == 0


async def test_indexes_of_a_sealed_segment_are_freed(old: OldLog) -> None:
    old.write(transactions({5}), index_interval_bytes=0)
    segment = old.log.segments.all[0]

    def loaded() -> list[bool]:
        outline = next(iter(segment.transaction_index._outlines), None)
        indexes = segment.indexes.offsets, segment.indexes.times, outline
        return [each is not None for each in indexes]

    await old.run(old.locate(0, aborted=True))
    assert loaded() == [True, False, True]
    await old.run(old.log.reader.search_by_time(NOW_MS))
    assert all(loaded())
    old.log.reader.release_memory()
    assert not any(loaded())


def test_paused_read_fails_when_its_log_is_closed(old: OldLog) -> None:
    old.write([batch()])
    steps = old.locate(0)
    next(steps)
    old.log.close()
    with pytest.raises(KafkaError) as raised:
        run_to_completion(steps)
    assert raised.value.code == ErrorCode.NOT_LEADER_OR_FOLLOWER


@pytest.mark.parametrize("step_count", [1, 2, 3, 4])
def test_paused_read_learns_of_an_index_that_another_read_repaired(
    old: OldLog, step_count: int
) -> None:
    old.write(transactions({5, 700}))
    old.mount.open(FIRST + ".txnindex").truncate(ENTRY_BYTES)
    reader = old.log.reader
    paused = reader.aborted_transactions_in_steps(1400, 1402)
    for _ in range(step_count):
        next(paused)
    reader.release_memory()
    (restored,) = reader.aborted_transactions(1400, 1402)
    assert run_to_completion(paused) == [restored]


def first_offsets(old: OldLog) -> list[int]:
    return [each.first_offset for each in old.log.reader.aborted_transactions(0, 2 * COUNT)]


def abort(old: OldLog, producer_id: int) -> None:
    append(old.log, batch(producer=(producer_id, 0, 0), transactional=True))
    append(old.log, marker(producer_id, 0, committed=False))


def reopen(old: OldLog) -> None:
    old.log.close()
    old.restart()


@pytest.mark.parametrize("damage", ["flipped", "zeroed", "shortened", "missing"])
@pytest.mark.parametrize("then", ["nothing", "append", "truncate", "roll"])
def test_damaged_transaction_index_never_gets_a_valid_checksum(old, caplog, damage, then):
    old.restart()
    for producer_id in range(3):
        abort(old, producer_id)
    old.log.close()
    data = old.mount.read_bytes(path := FIRST + ".txnindex")
    old.mount.unlink(path)
    if damage != "missing":
        changed = {"flipped": data[:9] + b"\x08" + data[10:], "zeroed": bytes(len(data))}
        old.mount.replace(path, changed.get(damage, data[:ENTRY_BYTES]))
    old.restart()
    if then == "append":
        abort(old, 3)
    elif then == "truncate":
        old.log.truncate_to(4)
    elif then == "roll":
        old.log.roll(NOW_MS)
    reopen(old)
    assert first_offsets(old) == list(range(0, old.log.log_end_offset, 2))
    assert "rebuilding the transaction index" in caplog.text


@pytest.mark.parametrize("change", ["append", "append and lose the entry", "truncate"])
def test_checksum_that_another_broker_has_outdated_is_not_used(old, caplog, change):
    old.restart()
    abort(old, 0)
    abort(old, 1)
    reopen(old)
    kinds = (".txncrc", ".txnindex") if "lose" in change else (".txncrc",)
    outdated = {kind: old.mount.read_bytes(FIRST + kind) for kind in kinds}
    if change == "truncate":
        old.log.truncate_to(2)
    else:
        abort(old, 2)
    old.log.close()
    for kind, data in outdated.items():
        old.mount.replace(FIRST + kind, data)
    old.restart()
    assert first_offsets(old) == list(range(0, old.log.log_end_offset, 2))
    assert ("ERROR" in caplog.text) == ("lose" in change)


def test_segment_without_a_checksum_is_replayed_once_for_all_readers(old, caplog):
    old.write(transactions({5}))
    old.mount.unlink(FIRST + ".txncrc")
    old.restart()
    list(zip_longest(*(old.locate(offset, aborted=True) for offset in (0, 900, 1800))))
    assert 1 < old.read_bytes / old.log.segments.size_bytes < 2
    old.restart()
    assert first_offsets(old) == [10]
    assert old.read_bytes == ENTRY_BYTES
    assert "ERROR" not in caplog.text


@pytest.mark.parametrize("end_offset", [4, COUNT])
def test_rebuild_follows_a_truncation_and_new_aborts(old, end_offset):
    old.write(transactions({1, 5}))
    old.mount.unlink(FIRST + ".txncrc")
    old.mount.unlink(f"/t-0/{COUNT:020d}.log")
    old.restart()
    paused = old.log.reader.aborted_transactions_in_steps(0, 2 * COUNT)
    for _ in range(20):
        next(paused)
    old.log.truncate_to(end_offset)
    abort(old, 8)
    found = [each.first_offset for each in run_to_completion(paused)]
    assert found == [offset for offset in (2, 10) if offset < end_offset] + [end_offset]


@pytest.mark.parametrize("end_offset", [COUNT - 2, COUNT, COUNT + 2])
def test_new_aborts_are_found_without_replaying_a_segment_that_has_no_checksum(old, end_offset):
    old.write(transactions({5, COUNT // 2 - 1}))
    old.mount.unlink(FIRST + ".txncrc")
    old.mount.unlink(f"/t-0/{COUNT:020d}.log")
    old.restart()
    abort(old, 8)
    old.log.truncate_to(end_offset)
    abort(old, 9)
    old.read_bytes = 0
    found = old.log.reader.aborted_transactions(min(end_offset, COUNT), 2 * COUNT)
    assert [each[:2] for each in found] == [(8, COUNT)] * (end_offset > COUNT) + [(9, end_offset)]
    assert old.read_bytes == 0
    assert first_offsets(old) == [10, *range(COUNT - 2, end_offset + 1, 2)]
