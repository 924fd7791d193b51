"""Tests which logs a round of the journal takes, and when it voids their former entries."""

import asyncio

import pytest
from unit.log.making import batch
from unit.replication.flushing import Broker, acknowledged, all_flushed, produce

from minikafka.protocol.records.metadata import RemoveTopicRecord
from minikafka.runtime.slices import run_to_completion
from minikafka.server.log.directories import journal
from minikafka.server.log.formats.checkpoints import CLEANER_OFFSETS
from minikafka.server.replication.storage import log_flusher
from minikafka.server.replication.storage.topic_configs import TopicConfigs


@pytest.fixture
async def broker():
    started = Broker(**{"log.flush.interval.messages": "1"})
    yield started
    await started.close()


async def store(broker, partition):
    await acknowledged(broker, partition, produce(partition))
    await all_flushed(broker)


async def test_a_round_leaves_the_logs_beyond_its_limit_to_the_next(broker, monkeypatch):
    monkeypatch.setattr(log_flusher, "ROUND_ENTRIES", 2)
    partitions = [broker.topic(name) for name in "abcde"]
    await store(broker, partitions[0])
    broker.fsyncs.clear()
    ends = [produce(each) for each in partitions]
    await all_flushed(broker)
    assert [path[-2:] for path in broker.fsyncs] == ["/0"] * 3
    assert [broker.surely_end(each) for each in partitions] == ends


@pytest.mark.parametrize("unverified", [None, "recovery points", "cleaner offsets"])
async def test_a_compacted_log_survives_a_power_failure_during_a_roll(broker, unverified):
    broker.topic("t", cleanup_policy="compact")
    if unverified != "recovery points":
        await broker.stop()
        if unverified:  # Kafka has compacted the log.
            broker.disk.mount().replace_atomically_now(f"/d/{CLEANER_OFFSETS}", b"0\n1\nt 0 0\n")
        await broker.start()
    partition, segment = broker.replicas.partition("t", 0), f"/d/t-0/{0:020}.log"
    for _ in range(3):
        await store(broker, partition)
    assert broker.flushed_end(partition) == (3 if unverified else 0)
    acknowledged_bytes = broker.disk.mount().read_bytes(segment)
    partition.log.on_flush_due = None
    partition.log.roll(0)
    await broker.crash(power=False)
    broker.disk.mount().replace(segment, broker.disk.surely(segment) or b"")
    await broker.start()
    assert broker.disk.surely(segment) == acknowledged_bytes


async def test_a_compacted_log_uses_the_journal_once_the_checkpoints_have_checksums(broker):
    partition = broker.topic("t", cleanup_policy="compact")
    await store(broker, partition)
    await broker.directory.checkpoints.write_recovery_points()
    await store(broker, partition)
    assert (broker.flushed_end(partition), broker.surely_end(partition)) == (1, 2)


async def test_a_compacted_log_needs_no_checksums_to_void_former_entries(broker):
    partition = broker.topic("t")
    await store(broker, partition)
    broker.commit(RemoveTopicRecord(topic_id=partition.topic_id))
    successor = broker.topic("t", partition.topic_id, cleanup_policy="compact")
    await all_flushed(broker)
    assert (successor.log.has_outdated_entries, broker.surely_end(successor)) == (False, 0)


async def test_a_topic_that_is_recreated_during_the_first_round_stays_empty(broker):
    partition = broker.topic("t")
    produce(partition)
    await asyncio.sleep(0)  # The round begins to create the journal's files.
    broker.commit(RemoveTopicRecord(topic_id=partition.topic_id))
    log = broker.topic("t", partition.topic_id).log
    assert log.has_outdated_entries  # The test kit waits for the end of this.
    await all_flushed(broker)
    await broker.age_clock.advance(log_flusher.RETRY_INTERVAL_MS)
    await all_flushed(broker)
    assert not log.has_outdated_entries
    await broker.crash()
    await broker.start()
    assert broker.replicas.partition("t", 0).log.log_end_offset == 0


async def test_a_flushed_log_that_is_opened_again_can_void_its_entries(broker):
    partition, logs = broker.topic("t"), broker.replicas.log_manager
    await store(broker, partition)
    await partition.log.flush()
    await broker.directory.checkpoints.write_recovery_points()
    logs.abandon_log(("t", 0), RuntimeError("planted"))
    configs = TopicConfigs(broker.settings, broker.image)
    run_to_completion(logs.reopen(("t", 0), broker.image, configs))
    log = broker.directory.logs["t", 0]
    broker.replicas.log_replaced(partition, log, broker.directory)
    await all_flushed(broker)
    assert (log.has_outdated_entries, broker.surely_end(partition)) == (False, 1)


async def test_entries_are_voided_if_an_append_overtakes_the_flush_of_a_truncation(broker):
    partition = broker.topic("t")
    log = partition.log
    log.gaps.are_allowed = True
    await broker.checkpoint()
    for _ in range(5):
        await store(broker, partition)
    broker.disk.flush_s = 0.002
    log.truncate_to(1)
    await asyncio.sleep(0)  # The flush begins.
    log.append_replicated(batch(base_offset=1, leader_epoch=0), 0)
    await all_flushed(broker)
    assert (log.has_outdated_entries, broker.surely_end(partition)) == (False, 2)


async def test_a_load_that_outruns_the_checkpoints_lets_the_periodic_one_end(broker, monkeypatch):
    async def flush_under_load(keys, **options):
        await flush_logs(keys, **options)
        if partition.log.log_end_offset < 20:
            await acknowledged(broker, partition, produce(partition))

    partition, flush_logs = broker.topic("t"), broker.directory.flush_logs
    await store(broker, partition)
    monkeypatch.setattr(journal, "FILE_BYTES", 1)
    monkeypatch.setattr(broker.directory, "flush_logs", flush_under_load)
    await broker.directory.checkpoint_journal(is_periodic=True)
    assert partition.log.log_end_offset == 2
    await store(broker, partition)  # This round starts the checkpoint that has become due.
    assert broker.flushed_end(partition) >= 3
    assert broker.surely_end(partition) == partition.log.log_end_offset
