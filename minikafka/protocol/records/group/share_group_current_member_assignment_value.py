"""The schema of the value of record type 14 in `__consumer_offsets`.

A record of this type stores the partitions that are assigned to a member of a share group.
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, ZERO_UUID, Int8, Int32, Message, Struct, Uuid


class ShareGroupCurrentMemberAssignmentValue(Message, api_key=14, versions=(0, 0), flexible=0):
    member_epoch: Int32 = 0
    # The coordinator can still accept this epoch, because the response with the new one may be
    # lost.
    previous_member_epoch: Int32 = 0
    # A value of the group coordinator's `MemberState`.
    state: Int8 = 0
    assigned_partitions: list[TopicPartitions] = FRESH


class TopicPartitions(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[Int32] = FRESH
