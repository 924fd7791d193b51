"""The schema of the assignment that the leader of a classic consumer group sends to a member.

SyncGroup carries the assignment as bytes, prefixed with an int16 version. All versions have the
same fields. The version numbers match those of ConsumerProtocolSubscription.
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, Bytes, Int32, Message, String, Struct


class ConsumerProtocolAssignment(Message, versions=(0, 3)):
    assigned_partitions: list[TopicPartition] = FRESH
    user_data: Bytes | None = None


class TopicPartition(Struct):
    topic: String = ""
    partitions: list[Int32] = FRESH
