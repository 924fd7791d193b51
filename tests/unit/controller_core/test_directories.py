"""Tests AssignReplicasToDirs, in which brokers report the log directories of their replicas."""

from typing import Any
from uuid import UUID

import pytest
from unit.controller_core.test_elections import UNCLEAN, create, elect

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    AssignReplicasToDirsRequestDirectoryData,
    AssignReplicasToDirsRequestPartitionData,
    AssignReplicasToDirsRequestTopicData,
)
from minikafka.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from minikafka.server.metadata.directory_ids import LOST, MIGRATING

FIRST, SECOND, FAILED = UUID(int=2001), UUID(int=2002), UUID(int=2003)
UNKNOWN = UUID(int=99)


@pytest.fixture
def bench(make_bench: Any) -> Any:
    """Return two brokers, the second with two directories, and three partitions on both."""
    made = make_bench()
    made.activate()
    made.up(1)
    made.register(2, log_dirs=[FIRST, SECOND])
    made.heartbeat(2)
    topic = CreatableTopic(name="orders", num_partitions=3, replication_factor=2)
    made.take(made.decide(CreateTopicsRequest(topics=[topic])))
    return made


def assign(bench: Any, placed: dict[UUID, list[int]], broker_id: int = 2, **fields: Any) -> Any:
    topic_id = fields.pop("topic_id", bench.image.topics["orders"].topic_id)
    directories = [
        AssignReplicasToDirsRequestDirectoryData(
            id=directory,
            topics=[
                AssignReplicasToDirsRequestTopicData(
                    topic_id=topic_id,
                    partitions=[
                        AssignReplicasToDirsRequestPartitionData(partition_index=i) for i in indexes
                    ],
                )
            ],
        )
        for directory, indexes in placed.items()
    ]
    request = AssignReplicasToDirsRequest(
        broker_id=broker_id,
        broker_epoch=fields.pop("epoch", bench.image.brokers[broker_id].epoch),
        directories=directories,
    )
    answered = bench.take(bench.decide(request, 0)).directories
    assert [answer.id for answer in answered] == list(placed)
    return [
        partition.error_code
        for answer in answered
        for topic in answer.topics
        for partition in topic.partitions
    ]


def directory(bench: Any, index: int) -> Any:
    return bench.partition("orders", index).directory_of(2)


def test_assignment_changes_only_the_directories(bench: Any) -> None:
    before = bench.partition("orders", 0)
    assert assign(bench, {FIRST: [0, 1], SECOND: [2]}) == [
        ErrorCode.NONE,
        ErrorCode.NONE,
        ErrorCode.NONE,
    ]
    assert [directory(bench, index) for index in range(3)] == [FIRST, FIRST, SECOND]
    assert bench.partition("orders", 0).isr == before.isr
    assert bench.partition("orders", 0).leader_epoch == before.leader_epoch
    said = len(bench.log)
    assert assign(bench, {FIRST: [0, 1], SECOND: [2]}) == [
        ErrorCode.NONE,
        ErrorCode.NONE,
        ErrorCode.NONE,
    ]
    assert len(bench.log) == said


def test_replica_in_a_failed_directory_leaves_the_isr(bench: Any) -> None:
    assert assign(bench, {FAILED: [0, 1, 2]}) == [ErrorCode.NONE, ErrorCode.NONE, ErrorCode.NONE]
    for index in range(3):
        partition = bench.partition("orders", index)
        assert (partition.isr, partition.leader) == ([1], 1)
        assert directory(bench, index) == FAILED


def test_lost_replica_leaves_the_elr(bench: Any) -> None:
    create(bench, "paired", 1, 2, min_insync_replicas="2")
    topic_id = bench.image.topics["paired"].topic_id
    assert assign(bench, {FAILED: [0]}, topic_id=topic_id) == [ErrorCode.NONE]
    assert bench.partition("paired").elr == [2]
    assert assign(bench, {LOST: [0]}, topic_id=topic_id) == [ErrorCode.NONE]
    assert bench.partition("paired").directory_of(2) == LOST
    assert bench.partition("paired").elr == []


def test_only_an_explicit_unclean_election_abandons_lost_data(bench: Any) -> None:
    create(bench, "lone", 2, unclean_leader_election_enable="true")
    topic_id = bench.image.topics["lone"].topic_id
    assert assign(bench, {FAILED: [0]}, topic_id=topic_id) == [ErrorCode.NONE]
    bench.heartbeat(2)
    bench.periodic()
    assert bench.partition("lone").leader == -1, "the setting alone must not abandon data"
    assert elect(bench, UNCLEAN, ("lone", 0)) == [("lone", 0, ErrorCode.NONE)]
    partition = bench.partition("lone")
    assert (partition.leader, partition.isr, partition.directories) == (2, [2], [MIGRATING])
    assert partition.leader_recovery_state == 1, "the log and the metrics go by this mark"


def test_unknown_partitions_and_replicas_are_rejected(bench: Any) -> None:
    assert assign(bench, {FIRST: [7]}) == [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]
    assert assign(bench, {FIRST: [0]}, topic_id=UNKNOWN) == [ErrorCode.UNKNOWN_TOPIC_ID]
    bench.up(3)
    assert assign(bench, {UUID(int=1003): [0]}, broker_id=3) == [ErrorCode.NOT_LEADER_OR_FOLLOWER]


def test_stale_broker_epoch_is_rejected(bench: Any) -> None:
    with pytest.raises(KafkaError) as refused:
        assign(bench, {FIRST: [0]}, epoch=0)
    assert refused.value.code is ErrorCode.STALE_BROKER_EPOCH
