"""The record types and config names of share groups, which match those of Kafka."""

from __future__ import annotations

from typing import Final

from minikafka.protocol.records.group import (
    share_group_current_member_assignment_key as current_key,
)
from minikafka.protocol.records.group import (
    share_group_current_member_assignment_value as current_value,
)
from minikafka.protocol.records.group import share_group_member_metadata_key as member_key
from minikafka.protocol.records.group import share_group_member_metadata_value as member_value
from minikafka.protocol.records.group import share_group_metadata_key as epoch_key
from minikafka.protocol.records.group import share_group_metadata_value as epoch_value
from minikafka.protocol.records.group import share_group_target_assignment_member_key as target_key
from minikafka.protocol.records.group import (
    share_group_target_assignment_member_value as target_value,
)
from minikafka.protocol.records.group import (
    share_group_target_assignment_metadata_key as target_epoch_key,
)
from minikafka.protocol.records.group import (
    share_group_target_assignment_metadata_value as target_epoch_value,
)
from minikafka.server.coordinators.group.modern.kind import GroupKind, RecordTypes
from minikafka.server.coordinators.group.modern.member import CurrentAssignment, Target, with_epochs

_TargetValue = target_value.ShareGroupTargetAssignmentMemberValue
_CurrentValue = current_value.ShareGroupCurrentMemberAssignmentValue


def _write_target(target: Target) -> _TargetValue:
    return _TargetValue(
        topic_partitions=[
            target_value.TopicPartition(topic_id=topic_id, partitions=indexes)
            for topic_id, indexes in target.items()
        ]
    )


def _write_current(assignment: CurrentAssignment) -> _CurrentValue:
    """Build the record value that stores a share group member's current assignment. The
    reconciliation state is not set, because share group members are always stable.
    """
    return _CurrentValue(
        member_epoch=assignment.epoch,
        previous_member_epoch=assignment.previous_epoch,
        assigned_partitions=[
            current_value.TopicPartitions(topic_id=topic_id, partitions=list(indexes))
            for topic_id, indexes in assignment.partitions.items()
        ],
    )


def _read_current(value: _CurrentValue) -> CurrentAssignment:
    partitions = {each.topic_id: with_epochs(each.partitions) for each in value.assigned_partitions}
    return CurrentAssignment(value.member_epoch, value.previous_member_epoch, partitions=partitions)


SHARE: Final = GroupKind(
    "share",
    "share.session.timeout.ms",
    "share.heartbeat.interval.ms",
    "share.assignment.interval.ms",
    "group.share.max.size",
    RecordTypes(
        epoch_key.ShareGroupMetadataKey,
        epoch_value.ShareGroupMetadataValue,
        member_key.ShareGroupMemberMetadataKey,
        member_value.ShareGroupMemberMetadataValue,
        target_epoch_key.ShareGroupTargetAssignmentMetadataKey,
        target_epoch_value.ShareGroupTargetAssignmentMetadataValue,
        target_key.ShareGroupTargetAssignmentMemberKey,
        _write_target,
        lambda value: {each.topic_id: each.partitions for each in value.topic_partitions},
        current_key.ShareGroupCurrentMemberAssignmentKey,
        _write_current,
        _read_current,
    ),
    commits_offsets=False,
)
