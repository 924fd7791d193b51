"""The schema of the value of record type 8 in `__consumer_offsets`.

A record of this type stores a consumer group member's assigned partitions and the partitions that
it must revoke.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, ZERO_UUID, Int8, Int32, Message, Struct, Uuid, tag


class ConsumerGroupCurrentMemberAssignmentValue(Message, api_key=8, versions=(0, 0), flexible=0):
    member_epoch: Int32 = 0
    # The coordinator can still accept this epoch, because the response with the new one may be
    # lost.
    previous_member_epoch: Int32 = 0
    # A value of the group coordinator's `MemberState`.
    state: Int8 = 0
    assigned_partitions: list[TopicPartitions] = FRESH
    # No other member gets these partitions until this one confirms that it has released them.
    partitions_pending_revocation: list[TopicPartitions] = FRESH


class TopicPartitions(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[Int32] = FRESH
    # For each entry of `partitions`, the oldest member epoch that may commit its offset. A missing
    # list counts as zeros.
    assignment_epochs: Annotated[list[Int32] | None, tag(0, 0)] = FRESH
