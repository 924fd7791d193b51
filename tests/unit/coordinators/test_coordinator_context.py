"""A shard on a real partition log: responses wait for the replicas, failed appends harm nobody."""

from pathlib import Path
from typing import Any, cast

import pytest
from unit.coordinators.shards import ME, OTHER, Asked, Room, commit, committed, fetch, join

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.init_producer_id import InitProducerIdRequest
from minikafka.protocol.records.group.offset_commit_value import OffsetCommitValue
from minikafka.records.batch import read_header
from minikafka.server.coordinators.group.records import offset_commit
from minikafka.server.coordinators.runtime.coordinator_context import CoordinatorContext
from minikafka.server.coordinators.runtime.partition_writer import build_batches
from minikafka.server.coordinators.transaction.coordinator_shard import TransactionCoordinatorShard
from minikafka.server.coordinators.transaction.initialization import init_producer_id
from minikafka.server.coordinators.transaction.state import TransactionRules
from minikafka.server.replication.partition import Partition


@pytest.fixture
async def room(tmp_path: Path) -> Any:
    made = Room(tmp_path)
    yield made
    made.log.close(clean=False)


async def test_a_new_shard_knows_what_an_old_one_wrote(room: Room) -> None:
    assert commit(room.shard(), 5).response is not None
    assert committed(fetch(room.shard())) == [5]


async def test_a_long_log_is_loaded_in_pieces_and_refused_meanwhile(room: Room) -> None:
    writer = room.shard()
    for offset in range(40):
        commit(writer, offset, partitions=100, metadata="x" * 200)
    reader = room.shard()
    assert fetch(reader).error is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    while not reader.load_piece():
        assert fetch(reader).error is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert committed(fetch(reader)) == [39] * 100


async def test_a_marker_that_comes_while_the_log_is_loaded_counts(room: Room) -> None:
    """Its transaction is in what is being loaded, it is not."""
    writer = room.shard()
    value = OffsetCommitValue(offset=5, commit_timestamp=1)
    record = offset_commit("g", "t", 0, value)
    ((_, batch),) = build_batches([record], 1, codec=0, max_bytes=10_000, producer=(7, 0))
    room.log.append(batch, read_header(batch), 0, 1)
    for offset in range(40):
        commit(writer, offset, partitions=100, metadata="x" * 200, group_id="other")
    reader = room.shard()
    reader.end_transaction(7, committed=True)
    while not reader.load_piece():
        pass
    assert committed(fetch(reader)) == [5]


async def test_answers_wait_for_the_high_watermark_also_those_without_records(room: Room) -> None:
    shard = room.shard()
    room.lead([ME, OTHER], epoch=1)
    written, read = commit(shard, 5), fetch(shard)
    assert written.response is None
    assert read.response is None
    room.partition.follower_fetched(OTHER, room.log.log_end_offset)
    room.purgatory.changed(room.partition)
    await read.wait()
    assert written.response is not None
    assert committed(read) == [5]
    assert not room.partition.waiting_produces
    assert len(room.purgatory) == 0


async def test_what_is_not_replicated_in_time_is_told(room: Room) -> None:
    shard = room.shard()
    room.lead([ME, OTHER], epoch=1)
    written = commit(shard, 5)
    await written.wait()
    assert written.error is ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert not room.partition.waiting_produces


async def test_only_who_asked_notices_a_failed_append(room: Room) -> None:
    shard = room.shard()
    commit(shard, 5)
    neighbour = join(shard, "neighbour")
    shard.replica = room.partition = cast("Partition", Failing(room.partition))
    assert commit(shard, 6).error is ErrorCode.COORDINATOR_NOT_AVAILABLE
    assert committed(fetch(shard)) == [5]
    assert neighbour.error is None
    room.partition.append = room.partition.partition.append  # type: ignore[attr-defined, method-assign]
    assert commit(shard, 7).response is not None
    assert committed(fetch(shard)) == [7]
    shard.close()
    assert neighbour.error is ErrorCode.NOT_COORDINATOR


async def test_a_deleted_topic_is_forgotten_as_soon_as_the_log_takes_it(room: Room) -> None:
    shard = room.shard()
    commit(shard, 5)
    shard.replica = cast("Partition", Failing(room.partition))
    shard.on_topics_deleted(["t"])
    list(shard.remove_deleted_topics())
    assert committed(fetch(shard)) == [5]
    shard.replica = room.partition
    list(shard.remove_expired())
    assert committed(fetch(shard)) == []


class Failing:
    """A partition that takes no records."""

    def __init__(self, partition: Partition) -> None:
        self.partition = partition

    def append(self, *arguments: Any, **options: Any) -> Any:
        raise KafkaError(ErrorCode.NOT_ENOUGH_REPLICAS)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.partition, name)


async def test_a_large_decision_goes_into_several_batches(room: Room) -> None:
    shard = room.shard()
    assert commit(shard, 9, partitions=3000, metadata="x" * 1000).response is not None
    loaded = room.shard()
    while not loaded.load_piece():
        pass
    assert committed(fetch(loaded)) == [9] * 3000


async def test_who_is_parked_when_leadership_goes_is_sent_away(room: Room) -> None:
    shard = room.shard()
    room.lead([ME, OTHER], epoch=1)
    written = commit(shard, 5)
    shard.close()
    assert written.error is ErrorCode.NOT_COORDINATOR
    assert commit(shard, 6).error is ErrorCode.NOT_COORDINATOR
    assert len(room.purgatory) == 0


async def test_it_runs_any_coordinator(room: Room) -> None:
    """Transactions: another machine with records of its own, and a second shard that goes on."""
    rules = TransactionRules(
        max_timeout_ms=60_000,
        expiration_ms=60_000,
        timeout_check_interval_ms=10_000,
        transaction_version=lambda: 2,
        new_producer_id=lambda: 1000,
        markers=Asked(),
    )
    request = InitProducerIdRequest(transactional_id="t", transaction_timeout_ms=1000)
    for epoch in (0, 1):
        coordinator = CoordinatorContext(
            "test",
            room.partition,
            lambda: TransactionCoordinatorShard(rules),
            room.broker,
            room.config,
        )
        coordinator.load_piece()
        asked = Asked()
        coordinator.write(
            asked,
            lambda shard, decision, now, asked=asked: init_producer_id(
                shard.state, request, asked, decision, now
            ),
        )
        assert (asked.response.producer_id, asked.response.producer_epoch) == (1000, epoch)
        coordinator.close()


@pytest.mark.parametrize(("letter", "most"), [("x", 4096), ("ü", 4096), ("𝄞", 2048)])
async def test_metadata_is_measured_in_characters(room: Room, letter: str, most: int) -> None:
    """Those that Java keeps as two count as two."""
    codes = [
        commit(room.shard(), 5, metadata=letter * count).response.topics[0].partitions[0].error_code
        for count in (most, most + 1)
    ]
    assert codes == [0, ErrorCode.OFFSET_METADATA_TOO_LARGE]
