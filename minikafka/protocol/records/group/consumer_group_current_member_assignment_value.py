"""The schema of the value of record type 8 in `__consumer_offsets`.

A record of this type stores a consumer group member's assigned partitions and the partitions that
it must revoke.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, ZERO_UUID, Int8, Int32, Message, Struct, Uuid, tag


class ConsumerGroupCurrentMemberAssignmentValue(Message, api_key=8, versions=(0, 0), flexible=0):
    # The current member epoch that is expected from the member in the heartbeat request.
    member_epoch: Int32 = 0
    # The previous epoch, with which the member retries if it missed the last epoch change.
    previous_member_epoch: Int32 = 0
    # The member's reconciliation state.
    state: Int8 = 0
    assigned_partitions: list[TopicPartitions] = FRESH
    # The partitions that must be revoked by this member.
    partitions_pending_revocation: list[TopicPartitions] = FRESH


class TopicPartitions(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[Int32] = FRESH
    # The epoch at which the partition was assigned to the member. It is used to fence stale offset
    # commits. There is one entry per partition.
    assignment_epochs: Annotated[list[Int32] | None, tag(0, 0)] = FRESH
