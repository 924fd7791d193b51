"""The schema of the value of record type 14 in `__consumer_offsets`.

A record of this type stores the partitions that are assigned to a member of a share group.
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, ZERO_UUID, Int8, Int32, Message, Struct, Uuid


class ShareGroupCurrentMemberAssignmentValue(Message, api_key=14, versions=(0, 0), flexible=0):
    # The current member epoch that is expected from the member in the heartbeat request.
    member_epoch: Int32 = 0
    # The previous epoch, with which the member retries if it missed the last epoch change.
    previous_member_epoch: Int32 = 0
    # The member's reconciliation state.
    state: Int8 = 0
    assigned_partitions: list[TopicPartitions] = FRESH


class TopicPartitions(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[Int32] = FRESH
