"""Tests a partition's leader checks, high watermark, appends and record deletion."""

import asyncio
import uuid
from pathlib import Path
from typing import Any

import pytest
from unit.log.making import NOW_MS, batch, marker, open_log, settings

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.records.batch import read_header
from minikafka.server.metadata.topic_image import PartitionImage
from minikafka.server.replication.appended import Appended
from minikafka.server.replication.appending import RecordAppender
from minikafka.server.replication.delayed_produce import DelayedProduce
from minikafka.server.replication.fetch.reading import diverging_epoch
from minikafka.server.replication.partition import Partition
from minikafka.server.replication.purgatory import Purgatory

TOPIC_ID = uuid.UUID(int=5 << 90)


def image(**fields: Any) -> PartitionImage:
    """Return metadata with ISR 1, 2, 3 and leader 1 in epoch 4, overridden by `fields`."""
    defaults: dict[str, Any] = {"replicas": [1, 2, 3], "isr": [1, 2, 3]}
    return PartitionImage(**(defaults | {"leader": 1, "leader_epoch": 4} | fields))


@pytest.fixture
def make(tmp_path: Path) -> Any:
    made = []

    def make(overrides: dict[str, Any] | None = None, **fields: Any) -> Partition:
        log = open_log(tmp_path / str(len(made)), **(overrides or {}))
        partition = Partition(1, "orders", TOPIC_ID, 0, log)
        partition.flush_soon = lambda _: None
        partition.apply(image(**fields))
        made.append(log)
        return partition

    yield make
    for log in made:
        log.close(clean=False)


def append(partition: Partition, count: int = 1, *, acks: int = 1, **fields: Any) -> Any:
    records = batch(count, **fields)
    return partition.append(records, read_header(records), acks=acks, wall_ms=NOW_MS)


def refusal(call: Any, *arguments: Any, **named: Any) -> ErrorCode:
    with pytest.raises(KafkaError) as refused:
        call(*arguments, **named)
    return refused.value.code


def test_a_replica_that_nothing_has_connected_refuses_to_work(tmp_path: Path) -> None:
    log = open_log(tmp_path / "log", flush_messages=1)
    partition = Partition(1, "orders", TOPIC_ID, 0, log)
    partition.apply(image())
    with pytest.raises(AssertionError, match="orders-0 must have a log flusher"):
        append(partition)
    with pytest.raises(AttributeError, match="is_eligible"):
        partition.is_eligible(2, -1)
    log.close(clean=False)


@pytest.mark.parametrize(
    ("epoch", "code"),
    [
        (-1, None),
        (4, None),
        (-7, ErrorCode.FENCED_LEADER_EPOCH),
        (3, ErrorCode.FENCED_LEADER_EPOCH),
        (5, ErrorCode.UNKNOWN_LEADER_EPOCH),
    ],
)
def test_the_leader_checks_the_clients_epoch(make: Any, epoch: int, code: ErrorCode | None) -> None:
    partition = make()
    if code is None:
        partition.check_leader(epoch)
    else:
        assert refusal(partition.check_leader, epoch) == code


def test_follower_checks_the_epoch_before_rejecting_leader_requests(make: Any) -> None:
    partition = make(leader=2)
    assert refusal(partition.check_leader) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert refusal(partition.check_leader, 4) == ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert refusal(partition.check_leader, 3) == ErrorCode.FENCED_LEADER_EPOCH
    partition.apply(image(leader=1, leader_epoch=5))
    partition.check_leader(5)
    partition.retire()
    assert refusal(partition.check_leader) == ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_only_other_replicas_are_followers(make: Any) -> None:
    partition = make()
    assert list(partition.followers) == [2, 3]


def test_the_high_watermark_is_the_smallest_end_of_the_isr(make: Any) -> None:
    partition = make()
    assert append(partition, 5).required_offset == 5
    assert partition.high_watermark == 0
    assert not partition.follower_fetched(2, 5)
    assert partition.follower_fetched(3, 3)
    assert partition.high_watermark == 3
    assert not partition.advance_high_watermark()
    assert not partition.follower_fetched(3, 1)  # The high watermark never moves back.
    assert partition.high_watermark == 3
    partition.apply(image(isr=[1, 2]))
    assert partition.high_watermark == 5


def test_new_leader_epoch_resets_follower_offsets(make: Any) -> None:
    partition = make()
    append(partition, 2)
    partition.follower_fetched(2, 2)
    partition.follower_fetched(3, 2)
    partition.apply(image(isr=[1, 2]))
    assert [follower.log_end_offset for follower in partition.followers.values()] == [2, 2]
    partition.apply(image(leader_epoch=5))
    assert [follower.log_end_offset for follower in partition.followers.values()] == [-1, -1]
    assert append(partition).base_offset == 2
    assert partition.log.leader_epochs.at(2) == 5


def test_single_replica_commits_immediately(make: Any) -> None:
    partition = make(replicas=[1], isr=[1])
    append(partition, 2)
    assert partition.high_watermark == 2


def test_acks_all_needs_the_minimum_of_replicas(make: Any) -> None:
    partition = make({"min_insync_replicas": 2}, isr=[1])
    assert refusal(append, partition, acks=-1) == ErrorCode.NOT_ENOUGH_REPLICAS
    assert partition.log.log_end_offset == 0
    assert append(partition, acks=1).base_offset == 0
    partition.apply(image(isr=[1, 3]))
    assert append(partition, acks=-1).base_offset == 1


def test_min_isr_is_capped_at_the_replica_count(make: Any) -> None:
    partition = make({"min_insync_replicas": 5}, isr=[1, 2, 3])
    assert append(partition, acks=-1).base_offset == 0
    alone = make({"min_insync_replicas": 5}, replicas=[1], isr=[1])
    assert append(alone, acks=-1).base_offset == 0


def test_duplicate_returns_the_offsets_of_the_original_batch(make: Any) -> None:
    partition = make(isr=[1])
    append(partition, 3, producer=(7, 0, 0), timestamp=NOW_MS)
    append(partition, 2, producer=(7, 0, 3))
    again = append(partition, 3, producer=(7, 0, 0), timestamp=NOW_MS)
    assert again == Appended(0, NOW_MS + 2, 0, 3)
    assert partition.log.log_end_offset == 5
    code = refusal(append, partition, producer=(7, 0, 9))
    assert code == ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER


def test_append_time_is_returned_only_for_log_append_time_topics(make: Any) -> None:
    stamps = make({"message_timestamp_type": "LogAppendTime"}, isr=[1])
    assert append(stamps, timestamp=55).log_append_time == 55
    keeps = make(isr=[1])
    assert append(keeps, timestamp=55).log_append_time == -1


def test_records_are_deleted_up_to_the_high_watermark(make: Any) -> None:
    partition = make()
    append(partition, 5)
    partition.follower_fetched(2, 3)
    partition.follower_fetched(3, 3)
    for offset in (4, -2):
        assert refusal(partition.delete_records, offset) == ErrorCode.OFFSET_OUT_OF_RANGE
    assert partition.delete_records(2) == 2
    assert partition.delete_records(1) == 2
    assert partition.delete_records(-1) == 3
    partition.apply(image(leader=2))
    assert refusal(partition.delete_records, 3) == ErrorCode.NOT_LEADER_OR_FOLLOWER


def test_divergence_is_found_by_epoch_and_offset(make: Any) -> None:
    """Epoch 4 has offsets 0 to 4, and epoch 6 has offsets 5 to 9."""
    partition = make(isr=[1])
    append(partition, 5)
    partition.apply(image(isr=[1], leader_epoch=6))
    append(partition, 5)
    for offset, epoch, expected in (
        (3, -1, None),
        (3, 4, None),
        (5, 4, None),
        (6, 4, (4, 5)),
        (7, 6, None),
        (10, 6, None),
        (11, 6, (6, 10)),
        (3, 5, (4, 5)),  # This log has no records from epoch 5.
    ):
        assert diverging_epoch(partition, offset, epoch) == expected, (offset, epoch)
    assert refusal(diverging_epoch, partition, 3, 7) == ErrorCode.OFFSET_OUT_OF_RANGE
    partition.delete_records(4)
    assert refusal(diverging_epoch, partition, 3, 4) == ErrorCode.OFFSET_OUT_OF_RANGE
    assert diverging_epoch(partition, 4, 4) is None


@pytest.mark.parametrize("leader", [1, 2], ids=["leader", "follower"])
def test_transactions_below_the_high_watermark_are_forgotten(make: Any, leader: int) -> None:
    partition = make(leader=leader, isr=[1, 2])
    for sequence in range(10):
        data = batch(producer=(7, 0, sequence), transactional=True)
        for made in (data, marker(7, 0, committed=True)):
            partition.log.append(made, read_header(made), 4, NOW_MS)
    if partition.is_leader:
        partition.follower_fetched(2, 19)
    else:
        partition.follow_high_watermark(19)
    assert len(partition.log.producers.transactions.ended) == 1
    assert partition.last_stable_offset() == 18


def test_changed_minimum_of_replicas_applies_at_once(make: Any) -> None:
    partition = make(isr=[1, 2])
    partition.configure(settings(min_insync_replicas=3))
    assert refusal(append, partition, acks=-1) == ErrorCode.NOT_ENOUGH_REPLICAS
    partition.configure(settings(min_insync_replicas=2))
    assert append(partition, acks=-1).base_offset == 0
    partition.apply(image())
    partition.configure(settings(min_insync_replicas=5))
    assert append(partition, acks=-1).base_offset == 1


def test_follower_commits_only_what_it_has_and_its_leader_has_committed(make: Any) -> None:
    partition = make(leader=2)
    made = batch(5)
    partition.log.append(made, read_header(made), 4, NOW_MS)
    assert not partition.advance_high_watermark()
    seen = []
    for leader_high_watermark in (3, 1, 9):
        partition.follow_high_watermark(leader_high_watermark)
        seen.append(partition.high_watermark)
    assert seen == [3, 3, 5]


async def test_flush_of_each_message_precedes_its_commit_and_acknowledgement(make: Any) -> None:
    partition = make({"flush_messages": 1}, isr=[1])
    append(partition)
    assert partition.high_watermark == 0
    assert not partition.is_acknowledged(1, acks=1)
    await partition.log.flush()
    assert partition.is_acknowledged(1, acks=1)
    assert partition.advance_high_watermark()


async def test_acks_1_does_not_need_the_minimum_of_replicas_after_a_flush(make: Any) -> None:
    partition = make({"flush_messages": 1, "min_insync_replicas": 2}, isr=[1])
    append(partition)
    results: list[Any] = []
    purgatory = Purgatory(asyncio.get_running_loop())
    waiting = DelayedProduce(purgatory, {partition: 1}, 1, 60_000, results.append)
    await partition.log.flush()
    waiting.try_complete()
    assert results == [{}]


async def test_brokers_own_batch_for_a_fenced_producer_is_rejected(simulated: Any) -> None:
    """The group coordinator writes such a batch for the offsets of a transaction."""
    simulated.create("t")
    partition = simulated.replicas.partition("t", 0)
    append(partition, producer=(7, 1, 0))
    appender = RecordAppender(
        replicas=simulated.replicas,
        purgatory=simulated.purgatory,
        image=simulated.image,
        wall_clock=simulated.wall_clock,
    )
    made = batch(producer=(7, 0, 0), transactional=True)
    code = refusal(appender.append_own_batch, partition, made, read_header(made), NOW_MS)
    assert code == ErrorCode.INVALID_PRODUCER_EPOCH
