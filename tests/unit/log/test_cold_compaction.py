"""Tests that compaction and coordinator loading do not block on data outside the page cache."""

from types import SimpleNamespace

from unit.log.compacting import clean
from unit.log.making import NOW_MS, marker
from unit.log.test_read_work import OldLog

from minikafka.protocol.coordinator_records import GROUP
from minikafka.protocol.records.group.offset_commit_value import OffsetCommitValue
from minikafka.server.coordinators.group.records import offset_commit
from minikafka.server.coordinators.runtime.coordinator_loader import CoordinatorLoader
from minikafka.server.coordinators.runtime.partition_writer import build_batches


def commits():
    """Yield 1.5 MB of offset commits, of which the last is aborted."""
    for offset in range(51):
        value = OffsetCommitValue(offset=offset, metadata="x" * 30_000)
        records, producer = [offset_commit("g", "t", 0, value)], (7, 0) if offset == 50 else None
        yield next(build_batches(records, NOW_MS, codec=0, max_bytes=40_000, producer=producer))[1]
    yield marker(7, 0, committed=False)


async def test_compaction_waits_for_cold_data():
    old = OldLog()
    old.write(list(commits())[:50])
    old.log.settings.cleanup_policy = frozenset({"compact"})
    assert await clean(old.mount, old.log) == 50
    assert old.log.segments.size_bytes < 40_000
    assert old.disk.cache.blocking_reads == 0


async def test_a_loading_coordinator_waits_for_cold_data():
    old, offsets = OldLog(), []
    old.write(commits())
    shard = SimpleNamespace(
        schemas=GROUP, replay=lambda record, _: offsets.append(record.value.offset)
    )
    loader = CoordinatorLoader(old.log, shard)
    while not await old.run(loader.load_piece()):
        pass
    assert offsets == [49]
