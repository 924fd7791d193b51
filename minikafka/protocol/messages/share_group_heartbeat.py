"""Schemas of the ShareGroupHeartbeat API (key 76), which members of a share group use to join, stay
alive, receive assignments and leave (KIP-932).
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, ZERO_UUID, Int16, Int32, Message, String, Struct, Uuid


class ShareGroupHeartbeatRequest(Message, api_key=76, versions=(1, 1), flexible=0):
    group_id: String = ""
    # The client picks a random id, and uses it again when it rejoins.
    member_id: String = ""
    # A member repeats the epoch of its last response. Two values are commands: 0 joins, and -1
    # leaves.
    member_epoch: Int32 = 0
    # In these two fields, null makes the coordinator keep what it has.
    rack_id: String | None = None
    subscribed_topic_names: list[String] | None = None


class ShareGroupHeartbeatResponse(Message, api_key=76, versions=(1, 1), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = None
    member_id: String | None = None
    member_epoch: Int32 = 0
    heartbeat_interval_ms: Int32 = 0
    # This replaces the member's whole assignment. With null, the member keeps what it has.
    assignment: Assignment | None = None


class Assignment(Struct):
    topic_partitions: list[TopicPartitions] = FRESH


class TopicPartitions(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[Int32] = FRESH
