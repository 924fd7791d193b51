"""The record types and config names of consumer groups, which match those of Kafka."""

from __future__ import annotations

from typing import Final

from minikafka.protocol.records.group import (
    consumer_group_current_member_assignment_key as current_key,
)
from minikafka.protocol.records.group import (
    consumer_group_current_member_assignment_value as current_value,
)
from minikafka.protocol.records.group import consumer_group_member_metadata_key as member_key
from minikafka.protocol.records.group import consumer_group_member_metadata_value as member_value
from minikafka.protocol.records.group import consumer_group_metadata_key as epoch_key
from minikafka.protocol.records.group import consumer_group_metadata_value as epoch_value
from minikafka.protocol.records.group import (
    consumer_group_target_assignment_member_key as target_key,
)
from minikafka.protocol.records.group import (
    consumer_group_target_assignment_member_value as target_value,
)
from minikafka.protocol.records.group import (
    consumer_group_target_assignment_metadata_key as target_epoch_key,
)
from minikafka.protocol.records.group import (
    consumer_group_target_assignment_metadata_value as target_epoch_value,
)
from minikafka.server.coordinators.group.modern.kind import GroupKind, RecordTypes
from minikafka.server.coordinators.group.modern.member import (
    CurrentAssignment,
    MemberState,
    Partitions,
    Target,
    with_epochs,
)

_TargetValue = target_value.ConsumerGroupTargetAssignmentMemberValue
_CurrentValue = current_value.ConsumerGroupCurrentMemberAssignmentValue


def _write_target(target: Target) -> _TargetValue:
    return _TargetValue(
        topic_partitions=[
            target_value.TopicPartition(topic_id=topic_id, partitions=list(indexes))
            for topic_id, indexes in target.items()
        ]
    )


def _write_current(assignment: CurrentAssignment) -> _CurrentValue:
    return _CurrentValue(
        member_epoch=assignment.epoch,
        previous_member_epoch=assignment.previous_epoch,
        state=int(assignment.state),
        assigned_partitions=_write_partitions(assignment.partitions),
        partitions_pending_revocation=_write_partitions(assignment.revoking),
    )


def _write_partitions(partitions: Partitions) -> list[current_value.TopicPartitions]:
    return [
        current_value.TopicPartitions(
            topic_id=topic_id, partitions=list(epochs), assignment_epochs=list(epochs.values())
        )
        for topic_id, epochs in partitions.items()
    ]


def _read_current(value: _CurrentValue) -> CurrentAssignment:
    return CurrentAssignment(
        epoch=value.member_epoch,
        previous_epoch=value.previous_member_epoch,
        state=MemberState(value.state),
        partitions=_read_partitions(value.assigned_partitions),
        revoking=_read_partitions(value.partitions_pending_revocation),
    )


def _read_partitions(listed: list[current_value.TopicPartitions]) -> Partitions:
    return {each.topic_id: with_epochs(each.partitions, each.assignment_epochs) for each in listed}


CONSUMER: Final = GroupKind(
    "consumer",
    "consumer.session.timeout.ms",
    "consumer.heartbeat.interval.ms",
    "consumer.assignment.interval.ms",
    "group.consumer.max.size",
    RecordTypes(
        epoch_key.ConsumerGroupMetadataKey,
        epoch_value.ConsumerGroupMetadataValue,
        member_key.ConsumerGroupMemberMetadataKey,
        member_value.ConsumerGroupMemberMetadataValue,
        target_epoch_key.ConsumerGroupTargetAssignmentMetadataKey,
        target_epoch_value.ConsumerGroupTargetAssignmentMetadataValue,
        target_key.ConsumerGroupTargetAssignmentMemberKey,
        _write_target,
        lambda value: {each.topic_id: each.partitions for each in value.topic_partitions},
        current_key.ConsumerGroupCurrentMemberAssignmentKey,
        _write_current,
        _read_current,
    ),
)
