"""The schema of the value of record type 13 in `__consumer_offsets`.

A record of this type stores the target assignment of one member of a share group.
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, ZERO_UUID, Int32, Message, Struct, Uuid


class ShareGroupTargetAssignmentMemberValue(Message, api_key=13, versions=(0, 0), flexible=0):
    topic_partitions: list[TopicPartition] = FRESH


class TopicPartition(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[Int32] = FRESH
