"""Tests AlterPartition: valid and invalid ISR changes, and the completion of reassignments."""

from typing import Any
from uuid import UUID

import pytest

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.alter_partition import (
    AlterPartitionRequest,
    AlterPartitionRequestPartitionData,
    AlterPartitionRequestTopicData,
    BrokerState,
)
from minikafka.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from minikafka.protocol.messages.create_topics import (
    CreatableReplicaAssignment,
    CreatableTopic,
    CreateTopicsRequest,
)
from minikafka.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)


def create(bench: Any, *replicas: int, name: str = "orders") -> None:
    topic = CreatableTopic(
        name=name,
        num_partitions=-1,
        replication_factor=-1,
        assignments=[CreatableReplicaAssignment(partition_index=0, broker_ids=list(replicas))],
    )
    (result,) = bench.take(bench.decide(CreateTopicsRequest(topics=[topic]))).topics
    assert result.error_code == ErrorCode.NONE, result.error_message


@pytest.fixture
def bench(make_bench: Any) -> Any:
    """Return four brokers and a topic with three replicas and min.insync.replicas=2."""
    made = make_bench(min_insync_replicas="2")
    made.activate()
    made.up(1, 2, 3, 4)
    create(made, 1, 2, 3)
    return made


def report(bench: Any, isr: list[int], *, version: int = 3, **fields: Any) -> Any:
    """Propose `isr` as the leader, with `fields` overridden, and return the partition's result."""
    partition = bench.partition("orders")
    brokers = bench.image.brokers
    asked = AlterPartitionRequestPartitionData(
        leader_epoch=partition.leader_epoch, partition_epoch=partition.partition_epoch
    )
    if version < 3:
        asked.new_isr = isr
    else:
        asked.new_isr_with_epochs = [
            BrokerState(broker_id=i, broker_epoch=brokers[i].epoch) for i in isr
        ]
    sender = fields.pop("sender", partition.leader)
    topic_id = fields.pop("topic_id", bench.image.topics["orders"].topic_id)
    for name, value in fields.items():
        setattr(asked, name, value)
    request = AlterPartitionRequest(
        broker_id=sender,
        broker_epoch=brokers[sender].epoch,
        topics=[AlterPartitionRequestTopicData(topic_id=topic_id, partitions=[asked])],
    )
    (topic,) = bench.take(bench.decide(request, version)).topics
    (answer,) = topic.partitions
    assert topic.topic_id == topic_id
    return answer


def refusal(bench: Any, isr: list[int], **fields: Any) -> int:
    before = len(bench.log)
    code: int = report(bench, isr, **fields).error_code
    assert len(bench.log) == before
    return code


def reassign(bench: Any, *replicas: int) -> None:
    partition = ReassignablePartition(partition_index=0, replicas=list(replicas))
    topic = ReassignableTopic(name="orders", partitions=[partition])
    response = bench.take(bench.decide(AlterPartitionReassignmentsRequest(topics=[topic]), 1))
    assert response.responses[0].partitions[0].error_code == ErrorCode.NONE


@pytest.mark.parametrize("version", [2, 3])
def test_isr_shrinks_and_expands_without_a_new_leader_epoch(bench: Any, version: int) -> None:
    shrunk = report(bench, [1, 3], version=version)
    assert (shrunk.error_code, shrunk.isr, shrunk.leader_id) == (ErrorCode.NONE, [1, 3], 1)
    assert (shrunk.leader_epoch, shrunk.partition_epoch) == (0, 1)
    assert bench.partition("orders").elr == []
    grown = report(bench, [1, 3, 2], version=version)
    assert (grown.isr, grown.leader_epoch, grown.partition_epoch) == ([1, 3, 2], 0, 2)
    assert bench.partition("orders").isr == [1, 3, 2]


def test_replica_that_leaves_below_min_isr_stays_eligible(bench: Any) -> None:
    report(bench, [1, 2])
    report(bench, [1])
    assert (bench.partition("orders").isr, bench.partition("orders").elr) == ([1], [2])
    report(bench, [1, 3])
    assert bench.partition("orders").elr == []


def test_unchanged_isr_writes_no_record(bench: Any) -> None:
    assert refusal(bench, [1, 2, 3]) == ErrorCode.NONE


def test_wrong_epoch_or_sender_is_rejected(bench: Any) -> None:
    bench.heartbeat(1, want_fence=True)
    assert bench.partition("orders").leader_epoch == 1
    assert refusal(bench, [2], leader_epoch=0) == ErrorCode.FENCED_LEADER_EPOCH
    assert refusal(bench, [2], leader_epoch=2) == ErrorCode.NOT_CONTROLLER
    assert refusal(bench, [2], partition_epoch=0) == ErrorCode.INVALID_UPDATE_VERSION
    assert refusal(bench, [2], partition_epoch=9) == ErrorCode.NOT_CONTROLLER
    assert refusal(bench, [2, 3], sender=3) == ErrorCode.INVALID_REQUEST
    assert report(bench, [2]).error_code == ErrorCode.NONE


def test_invalid_isr_is_rejected(bench: Any) -> None:
    assert refusal(bench, [2, 3]) == ErrorCode.INVALID_REQUEST
    assert refusal(bench, [1, 2, 2]) == ErrorCode.INVALID_REQUEST
    assert refusal(bench, [1, 4]) == ErrorCode.INVALID_REQUEST
    assert refusal(bench, [], version=2) == ErrorCode.INVALID_REQUEST


def test_unknown_topic_or_partition_is_rejected(bench: Any) -> None:
    unknown = bench.controller.state.new_uuid()
    assert refusal(bench, [1], topic_id=unknown) == ErrorCode.UNKNOWN_TOPIC_ID
    assert refusal(bench, [1], partition_index=1) == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def test_replica_in_a_failed_directory_cannot_join_the_isr(bench: Any) -> None:
    directory = bench.partition("orders").directory_of(2)
    incarnation = bench.image.brokers[2].incarnation_id
    bench.register(2, incarnation_id=incarnation, log_dirs=[directory, UUID(int=5000)])
    bench.heartbeat(2, offline_log_dirs=[directory])
    assert bench.image.brokers[2].is_active
    assert refusal(bench, [1, 2, 3]) == ErrorCode.INELIGIBLE_REPLICA


def test_ineligible_replicas_cannot_join_the_isr(bench: Any) -> None:
    report(bench, [1])
    stale = [BrokerState(broker_id=i, broker_epoch=e) for i, e in ((1, -1), (2, 3))]
    assert refusal(bench, [1, 2], new_isr_with_epochs=stale) == ErrorCode.INELIGIBLE_REPLICA
    create(bench, 2, name="led-by-2")
    bench.heartbeat(2, want_shut_down=True)
    assert bench.image.brokers[2].in_controlled_shutdown
    assert refusal(bench, [1, 2]) == ErrorCode.INELIGIBLE_REPLICA
    bench.heartbeat(3, want_fence=True)
    assert refusal(bench, [1, 3]) == ErrorCode.INELIGIBLE_REPLICA
    bench.heartbeat(3)
    assert report(bench, [1, 3], version=2).error_code == ErrorCode.NONE


def test_stale_broker_epoch_is_rejected(bench: Any) -> None:
    request = AlterPartitionRequest(
        broker_id=1,
        broker_epoch=bench.image.brokers[1].epoch - 1,
        topics=[AlterPartitionRequestTopicData()],
    )
    with pytest.raises(KafkaError) as refused:
        bench.decide(request, 3)
    assert refused.value.code is ErrorCode.STALE_BROKER_EPOCH


def test_completed_reassignment_moves_the_leader(bench: Any) -> None:
    """As in Kafka, the reassignment completes and the old leader gets `NEW_LEADER_ELECTED`."""
    reassign(bench, 4, 2)
    begun = bench.partition("orders")
    assert (begun.replicas, begun.adding_replicas) == ([4, 2, 1, 3], [4])
    assert begun.removing_replicas == [1, 3]
    assert report(bench, [1, 2, 3]).error_code == ErrorCode.NONE
    answer = report(bench, [1, 2, 3, 4])
    assert (answer.error_code, answer.leader_id, answer.isr) == (
        ErrorCode.NEW_LEADER_ELECTED,
        0,
        [],
    )
    done = bench.partition("orders")
    assert (done.replicas, done.isr, done.leader, done.leader_epoch) == ([4, 2], [2, 4], 4, 1)
    assert [d.int for d in done.directories] == [1004, 1002]
    assert not done.is_reassigning


def test_removing_a_replica_bumps_the_leader_epoch(
    bench: Any,
) -> None:
    reassign(bench, 1, 2, 4)
    assert bench.partition("orders").replicas == [1, 2, 4, 3]
    answer = report(bench, [1, 2, 4])
    assert (answer.error_code, answer.isr, answer.leader_epoch) == (ErrorCode.NONE, [1, 2, 4], 1)
    assert bench.partition("orders").replicas == [1, 2, 4]


def test_adding_a_replica_keeps_the_leader_epoch(bench: Any) -> None:
    reassign(bench, 1, 2, 3, 4)
    answer = report(bench, [1, 2, 3, 4])
    assert (answer.error_code, answer.leader_epoch) == (ErrorCode.NONE, 0)
    assert not bench.partition("orders").is_reassigning


def test_shrinking_reassignment_waits_for_all_remaining_replicas(bench: Any) -> None:
    report(bench, [1, 3])
    reassign(bench, 1, 2)
    waiting = bench.partition("orders")
    assert (waiting.replicas, waiting.removing_replicas, waiting.isr) == ([1, 2, 3], [3], [1, 3])
    report(bench, [1, 2, 3])
    done = bench.partition("orders")
    assert (done.replicas, done.isr, done.removing_replicas) == ([1, 2], [1, 2], [])


def test_removed_replica_leaves_the_elr(bench: Any) -> None:
    report(bench, [1])
    assert bench.partition("orders").elr == [2, 3]
    reassign(bench, 4, 1)
    report(bench, [1, 4])
    assert (bench.partition("orders").isr, bench.partition("orders").elr) == ([1, 4], [])


def test_new_target_replaces_a_reassignment_in_progress(bench: Any) -> None:
    reassign(bench, 4, 2)
    reassign(bench, 4, 3)
    changed = bench.partition("orders")
    assert (changed.replicas, changed.adding_replicas) == ([4, 3, 1, 2], [4])
    assert changed.removing_replicas == [1, 2]
    reassign(bench, 1, 2, 3)
    assert bench.partition("orders").replicas == [1, 2, 3]
    assert not bench.partition("orders").is_reassigning


def test_repeating_a_reassignment_writes_no_record(bench: Any) -> None:
    reassign(bench, 4, 2)
    before = len(bench.log)
    reassign(bench, 4, 2)
    assert len(bench.log) == before


def test_recovering_leader_must_be_alone_in_the_isr(make_bench: Any) -> None:
    bench = make_bench(unclean_leader_election_enable="true")
    bench.activate()
    bench.up(1, 2)
    create(bench, 1, 2)
    report(bench, [1])
    bench.heartbeat(1, want_fence=True)
    lost = bench.partition("orders")
    assert (lost.leader, lost.isr, lost.elr, lost.leader_recovery_state) == (2, [2], [], 1)
    bench.heartbeat(1)
    assert refusal(bench, [2, 1], leader_recovery_state=1) == ErrorCode.INVALID_REQUEST
    assert refusal(bench, [2], leader_recovery_state=2) == ErrorCode.INVALID_REQUEST
    recovered = report(bench, [2, 1])
    assert (recovered.error_code, recovered.leader_recovery_state) == (ErrorCode.NONE, 0)
    assert refusal(bench, [2], leader_recovery_state=1) == ErrorCode.INVALID_REQUEST


def test_changed_minimum_clears_the_elr_of_a_partition_with_a_leader(bench: Any) -> None:
    report(bench, [1])
    config = AlterableConfig(name="min.insync.replicas", value="3")
    resource = AlterConfigsResource(resource_type=2, resource_name="orders", configs=[config])
    bench.take(bench.decide(IncrementalAlterConfigsRequest(resources=[resource])))
    assert bench.partition("orders").elr == []


def test_new_topic_avoids_a_broker_that_is_shutting_down(bench: Any) -> None:
    bench.heartbeat(1, want_shut_down=True)
    topic = CreatableTopic(name="new", num_partitions=4, replication_factor=3)
    bench.take(bench.decide(CreateTopicsRequest(topics=[topic])))
    replicas = {r for index in range(4) for r in bench.partition("new", index).replicas}
    assert replicas == {2, 3, 4}


def test_new_topic_gets_no_replica_on_a_broker_that_is_shutting_down(bench: Any) -> None:
    bench.heartbeat(1, want_shut_down=True)
    topic = CreatableTopic(name="new", num_partitions=1, replication_factor=4)
    (result,) = bench.take(bench.decide(CreateTopicsRequest(topics=[topic]))).topics
    assert result.error_code == ErrorCode.INVALID_REPLICATION_FACTOR


@pytest.mark.parametrize(("is_clean", "eligible"), [(True, [2, 3]), (False, [3])])
def test_only_a_clean_restart_keeps_a_replica_eligible(
    bench: Any, is_clean: bool, eligible: list[int]
) -> None:
    report(bench, [1])
    bench.heartbeat(2, want_shut_down=True)
    bench.now_ms += 60_000
    bench.register(2, previous_epoch=bench.image.brokers[2].epoch if is_clean else -1)
    assert bench.partition("orders").elr == eligible
