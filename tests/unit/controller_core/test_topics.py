"""Tests CreateTopics and DeleteTopics against the error codes and messages of Kafka 4.3.0."""

from typing import Any
from uuid import UUID

import pytest
from harness.work import CountedText, calls_of

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreatableTopicConfig,
    CreatableTopicResult,
    CreateTopicsRequest,
)
from minikafka.protocol.messages.delete_topics import (
    DeletableTopicResult,
    DeleteTopicsRequest,
    DeleteTopicState,
)
from minikafka.protocol.types import ZERO_UUID


def topic(
    name: str,
    partitions: int = 1,
    replication_factor: int = 1,
    *,
    configs: dict[str, str | None] | None = None,
    assignments: list[tuple[int, list[int]]] | None = None,
) -> CreatableTopic:
    return CreatableTopic(
        name=name,
        num_partitions=partitions,
        replication_factor=replication_factor,
        configs=[CreatableTopicConfig(name=k, value=v) for k, v in (configs or {}).items()],
        assignments=[
            CreatableReplicaAssignment(partition_index=index, broker_ids=ids)
            for index, ids in assignments or []
        ],
    )


def create(bench: Any, *topics: CreatableTopic, **fields: Any) -> list[CreatableTopicResult]:
    request = CreateTopicsRequest(topics=list(topics), **fields)
    return bench.take(bench.decide(request)).topics  # type: ignore[no-any-return]


def delete(bench: Any, *topics: DeleteTopicState, version: int = 6) -> list[DeletableTopicResult]:
    request = DeleteTopicsRequest(topics=list(topics))
    return bench.take(  # type: ignore[no-any-return]
        bench.decide(request, version)
    ).responses


def test_creation_writes_topic_config_and_partition_records(bench: Any) -> None:
    before = len(bench.log)
    (result,) = create(bench, topic("orders", 3, configs={"retention.ms": "1000"}))
    assert (result.error_code, result.error_message) == (ErrorCode.NONE, None)
    assert (result.num_partitions, result.replication_factor) == (3, 1)
    assert [type(record).__name__ for record in bench.log[before:]] == [
        "TopicRecord",
        "ConfigRecord",
        *["PartitionRecord"] * 3,
    ]
    image = bench.image.topics["orders"]
    assert image.topic_id == result.topic_id != ZERO_UUID
    assert bench.image.topic_configs("orders") == {"retention.ms": "1000"}
    partition = bench.partition("orders", 2)
    assert (partition.replicas, partition.isr, partition.leader) == ([1], [1], 1)
    assert (partition.leader_epoch, partition.partition_epoch) == (0, 0)
    assert partition.directories == [UUID(int=1001)]


def test_response_lists_every_config_with_its_source(bench: Any) -> None:
    (result,) = create(bench, topic("orders", configs={"retention.ms": "1000"}))
    configs = {config.name: config for config in result.configs or []}
    assert len(configs) == 37
    assert (configs["retention.ms"].value, configs["retention.ms"].config_source) == ("1000", 1)
    assert configs["cleanup.policy"].config_source == 5
    # Formatting with eligible leader replicas made the minimum a cluster-wide config.
    assert configs["min.insync.replicas"].config_source == 3


def test_response_keeps_given_values_and_detects_static_synonyms(
    make_bench: Any,
) -> None:
    bench = make_bench(log_retention_hours="168")
    bench.activate()
    bench.up(1)
    (result,) = create(bench, topic("orders", configs={"segment.ms": " +5 "}))
    configs = {config.name: config for config in result.configs or []}
    assert (configs["segment.ms"].value, configs["segment.ms"].config_source) == (" +5 ", 1)
    retention = configs["retention.ms"]
    assert (retention.value, retention.config_source) == ("604800000", 4)


def test_setting_min_isr_writes_a_clear_elr_record(bench: Any) -> None:
    create(bench, topic("strict", configs={"min.insync.replicas": "2"}))
    names = [type(record).__name__ for record in bench.log[-4:]]
    assert names == ["TopicRecord", "ConfigRecord", "ClearElrRecord", "PartitionRecord"]


@pytest.mark.parametrize(
    ("wanted", "code", "text"),
    [
        (
            topic(""),
            ErrorCode.INVALID_TOPIC_EXCEPTION,
            "Topic name is invalid: the empty string is not allowed",
        ),
        (
            topic("."),
            ErrorCode.INVALID_TOPIC_EXCEPTION,
            "Topic name is invalid: '.' is not allowed",
        ),
        (
            topic(".."),
            ErrorCode.INVALID_TOPIC_EXCEPTION,
            "Topic name is invalid: '..' is not allowed",
        ),
        (
            topic("a b"),
            ErrorCode.INVALID_TOPIC_EXCEPTION,
            "Topic name is invalid: 'a b' contains one or more characters other than ASCII "
            "alphanumerics, '.', '_' and '-'",
        ),
        (topic("orders"), ErrorCode.TOPIC_ALREADY_EXISTS, "Topic 'orders' already exists."),
        (
            topic("a_b"),
            ErrorCode.INVALID_TOPIC_EXCEPTION,
            "Topic 'a_b' collides with existing topic: a.b",
        ),
        (
            topic("__cluster_metadata"),
            ErrorCode.INVALID_REQUEST,
            "Creation of internal topic __cluster_metadata is prohibited.",
        ),
        (
            topic("z", 0),
            ErrorCode.INVALID_PARTITIONS,
            "Number of partitions was set to an invalid non-positive value.",
        ),
        (
            topic("z", -2),
            ErrorCode.INVALID_PARTITIONS,
            "Number of partitions was set to an invalid non-positive value.",
        ),
        (
            topic("z", 1, 0),
            ErrorCode.INVALID_REPLICATION_FACTOR,
            "Replication factor must be larger than 0, or -1 to use the default value.",
        ),
        (
            topic("z", 1, 2),
            ErrorCode.INVALID_REPLICATION_FACTOR,
            "Unable to replicate the partition 2 time(s): The target replication factor of 2 "
            "cannot be reached because only 1 broker(s) are registered or some brokers have all "
            "their log directories cordoned.",
        ),
        (
            topic("z", 2, -1, assignments=[(0, [1])]),
            ErrorCode.INVALID_REQUEST,
            "A manual partition assignment was specified, but numPartitions was not set to -1.",
        ),
        (
            topic("z", 1, 1, assignments=[(0, [1])]),
            ErrorCode.INVALID_REQUEST,
            "A manual partition assignment was specified, but replication factor was not set "
            "to -1.",
        ),
        (
            topic("z", -1, -1, assignments=[(0, [1, 1])]),
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            "The manual partition assignment includes the broker 1 more than once.",
        ),
        (
            topic("z", -1, -1, assignments=[(0, [7])]),
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            "The manual partition assignment includes broker 7, but no such broker is registered.",
        ),
        (
            topic("z", -1, -1, assignments=[(0, [1]), (2, [1])]),
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            "partitions should be a consecutive 0-based integer sequence",
        ),
        (
            topic("z", -1, -1, assignments=[(0, [1]), (0, [1])]),
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            "Found multiple manual partition assignments for partition 0",
        ),
        (
            topic("z", -1, -1, assignments=[(0, [])]),
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            "The manual partition assignment includes an empty replica list.",
        ),
        (
            topic("z", configs={"foo": "bar"}),
            ErrorCode.INVALID_CONFIG,
            "Unknown topic config name: foo",
        ),
        (
            topic("z", configs={"retention.ms": "abc"}),
            ErrorCode.INVALID_CONFIG,
            "Invalid value abc for configuration retention.ms: Not a number of type LONG",
        ),
        (
            topic("z", configs={"retention.ms": None, "foo": None}),
            ErrorCode.INVALID_CONFIG,
            "Null value not supported for topic configs: retention.ms,foo",
        ),
        (
            topic("z", configs={"segment.bytes": "10"}),
            ErrorCode.INVALID_CONFIG,
            "Invalid value 10 for configuration segment.bytes: Value must be at least 1048576",
        ),
        (
            topic("z", -7, configs={"foo": "x"}),
            ErrorCode.INVALID_CONFIG,
            "Unknown topic config name: foo",
        ),
        (
            topic("orders", -7, 0, configs={"foo": "x"}),
            ErrorCode.TOPIC_ALREADY_EXISTS,
            "Topic 'orders' already exists.",
        ),
    ],
)
def test_invalid_topic_is_rejected(
    bench: Any, wanted: CreatableTopic, code: int, text: str
) -> None:
    create(bench, topic("orders"), topic("a.b"))
    before = len(bench.log)
    (result,) = create(bench, wanted)
    assert (result.error_code, result.error_message) == (code, text)
    assert (result.num_partitions, result.replication_factor) == (-1, -1)
    assert (result.topic_id, result.configs) == (ZERO_UUID, [])
    assert len(bench.log) == before


def test_a_name_has_at_most_249_characters(bench: Any) -> None:
    (fits,) = create(bench, topic("x" * 249))
    (long,) = create(bench, topic("x" * 250))
    assert fits.error_code == ErrorCode.NONE
    assert long.error_code == ErrorCode.INVALID_TOPIC_EXCEPTION
    assert "is longer than the max allowed length 249" in (long.error_message or "")


def test_errors_are_per_topic_and_duplicates_come_last(bench: Any) -> None:
    results = create(bench, topic("dup"), topic("bad", 0), topic("dup", 2), topic("good", 2))
    assert [(r.name, r.error_code) for r in results] == [
        ("bad", ErrorCode.INVALID_PARTITIONS),
        ("good", ErrorCode.NONE),
        ("dup", ErrorCode.INVALID_REQUEST),
    ]
    assert results[2].error_message == "Duplicate topic name."
    assert list(bench.image.topics) == ["good"]


def test_names_that_collide_only_with_each_other_pass_as_in_kafka(bench: Any) -> None:
    assert [r.error_code for r in create(bench, topic("q.r"), topic("q_r"))] == [
        ErrorCode.NONE,
        ErrorCode.NONE,
    ]


def test_colliding_name_is_available_after_deletion(bench: Any) -> None:
    create(bench, topic("q.r"))
    delete(bench, DeleteTopicState(name="q.r"))
    assert create(bench, topic("q_r"))[0].error_code == ErrorCode.NONE


def test_minus_one_means_the_cluster_defaults(make_bench: Any) -> None:
    bench = make_bench(num_partitions="4")
    bench.activate()
    bench.up(1)
    (result,) = create(bench, topic("orders", -1, -1))
    assert (result.num_partitions, result.replication_factor) == (4, 1)


def test_manual_assignments_in_any_order(bench: Any) -> None:
    bench.up(2)
    (result,) = create(bench, topic("m", -1, -1, assignments=[(1, [2, 1]), (0, [1, 2])]))
    assert (result.num_partitions, result.replication_factor) == (2, 2)
    assert bench.partition("m", 0).leader == 1
    assert bench.partition("m", 1).leader == 2


def test_validate_only_writes_nothing(bench: Any) -> None:
    before = len(bench.log)
    (result,) = create(bench, topic("orders", 3), validate_only=True)
    assert (result.error_code, result.num_partitions) == (ErrorCode.NONE, 3)
    assert result.topic_id != ZERO_UUID
    assert len(bench.log) == before


def test_offline_replicas_are_assigned_but_not_in_sync(bench: Any) -> None:
    bench.register(2)
    create(bench, topic("half", -1, -1, assignments=[(0, [2, 1])]))
    partition = bench.partition("half")
    assert (partition.replicas, partition.isr, partition.leader) == ([2, 1], [1], 1)


def test_creation_fails_without_an_active_broker(bench: Any) -> None:
    bench.register(2)
    bench.heartbeat(1, want_fence=True)
    (placed,) = create(bench, topic("a"))
    (assigned,) = create(bench, topic("b", -1, -1, assignments=[(0, [2])]))
    assert placed.error_code == ErrorCode.INVALID_REPLICATION_FACTOR
    assert assigned.error_code == ErrorCode.INVALID_REPLICA_ASSIGNMENT
    assert assigned.error_message == (
        "All brokers specified in the manual partition assignment for partition 0 are fenced or "
        "in controlled shutdown."
    )


@pytest.mark.parametrize(
    ("counts", "text"),
    [
        ((9_998, 1), "Unable to perform excessively large batch operation."),
        ((9_998, 3), "Excessively large number of partitions per request."),
        ((2**31 - 1, 1), "Excessively large number of partitions per request."),
    ],
)
def test_more_than_ten_thousand_records_fail_the_whole_request(
    bench: Any, counts: tuple[int, int], text: str
) -> None:
    results = create(bench, topic("a", counts[0]), topic("b", counts[1]))
    refusal = (ErrorCode.POLICY_VIOLATION, text)
    assert [(r.error_code, r.error_message) for r in results] == [refusal, refusal]
    assert not bench.image.topics


def test_ten_thousand_records_are_accepted(bench: Any) -> None:
    (result,) = create(bench, topic("a", 9_999))
    assert (result.error_code, result.num_partitions) == (ErrorCode.NONE, 9_999)


def test_deletion_removes_partitions_and_configs(bench: Any) -> None:
    (made,) = create(bench, topic("orders", 2, configs={"retention.ms": "1"}))
    (result,) = delete(bench, DeleteTopicState(name="orders"))
    assert (result.error_code, result.name, result.topic_id) == (
        ErrorCode.NONE,
        "orders",
        made.topic_id,
    )
    assert bench.image.topics == bench.image.topics_by_id == {}
    assert bench.image.topic_configs("orders") == {}


def test_deleting_thousands_of_topics_is_fast(bench: Any) -> None:
    """Comparing every name with every other name would make this request take 45 s."""
    create(bench, topic("a"))
    names = ["a", *(f"unknown-{n}" for n in range(3000))]
    topics, results = [DeleteTopicState(name=CountedText(name)) for name in names], []
    assert calls_of(lambda: results.extend(delete(bench, *topics))) < 100 * len(names)
    assert [r.error_code for r in results] == [ErrorCode.NONE] + [
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    ] * 3000


def test_deleting_by_id(bench: Any) -> None:
    (made,) = create(bench, topic("orders"))
    (result,) = delete(bench, DeleteTopicState(topic_id=made.topic_id))
    assert (result.error_code, result.name) == (ErrorCode.NONE, "orders")


def test_invalid_deletions_are_rejected(bench: Any) -> None:
    (made,) = create(bench, topic("orders"))
    stranger = UUID(int=99)
    results = delete(
        bench,
        DeleteTopicState(name="nosuch"),
        DeleteTopicState(topic_id=stranger),
        DeleteTopicState(name="orders", topic_id=made.topic_id),
        DeleteTopicState(),
    )
    assert [(r.error_code, r.error_message) for r in results] == [
        (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "This server does not host this topic-partition."),
        (ErrorCode.UNKNOWN_TOPIC_ID, "This server does not host this topic ID."),
        (ErrorCode.INVALID_REQUEST, "You may not specify both topic name and topic id."),
        (ErrorCode.INVALID_REQUEST, "Neither topic name nor id were specified."),
    ]
    assert "orders" in bench.image.topics


def test_duplicate_deletion_gets_one_error(bench: Any) -> None:
    (made,) = create(bench, topic("orders"))
    by_name = delete(bench, *[DeleteTopicState(name="orders")] * 2)
    assert [(r.error_code, r.error_message) for r in by_name] == [
        (ErrorCode.INVALID_REQUEST, "Duplicate topic name.")
    ]
    by_id = delete(bench, *[DeleteTopicState(topic_id=made.topic_id)] * 2)
    assert [(r.error_code, r.error_message) for r in by_id] == [
        (ErrorCode.INVALID_REQUEST, "Duplicate topic id.")
    ]


@pytest.mark.parametrize("name_first", [True, False])
def test_topic_specified_by_both_name_and_id_is_not_deleted(bench: Any, name_first: bool) -> None:
    (made,) = create(bench, topic("orders"))
    asked = [DeleteTopicState(name="orders"), DeleteTopicState(topic_id=made.topic_id)]
    (result,) = delete(bench, *(asked if name_first else reversed(asked)))
    assert (result.name, result.topic_id, result.error_code) == (
        "orders",
        made.topic_id,
        ErrorCode.INVALID_REQUEST,
    )
    assert "orders" in bench.image.topics


def test_invalid_entry_does_not_block_deletion_by_name(bench: Any) -> None:
    (made,) = create(bench, topic("orders"))
    results = delete(
        bench,
        DeleteTopicState(name="orders", topic_id=made.topic_id),
        DeleteTopicState(name="orders"),
    )
    assert [r.error_code for r in results] == [ErrorCode.INVALID_REQUEST, ErrorCode.NONE]


def test_old_versions_delete_by_name_only(bench: Any) -> None:
    create(bench, topic("orders"), topic("twice"))
    request = DeleteTopicsRequest(topic_names=["orders", "twice", "twice", "nosuch"])
    responses = bench.take(bench.decide(request, 5)).responses
    assert [(r.name, r.error_code) for r in responses] == [
        ("orders", ErrorCode.NONE),
        ("twice", ErrorCode.INVALID_REQUEST),
        ("nosuch", ErrorCode.UNKNOWN_TOPIC_OR_PARTITION),
    ]


@pytest.mark.parametrize(
    ("version", "code"), [(2, ErrorCode.INVALID_REQUEST), (6, ErrorCode.TOPIC_DELETION_DISABLED)]
)
def test_deletion_may_be_disabled(make_bench: Any, version: int, code: ErrorCode) -> None:
    bench = make_bench(delete_topic_enable="false")
    bench.activate()
    with pytest.raises(KafkaError) as refused:
        bench.decide(DeleteTopicsRequest(), version)
    assert refused.value.code is code
