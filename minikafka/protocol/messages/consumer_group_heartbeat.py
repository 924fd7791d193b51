"""Schemas of the ConsumerGroupHeartbeat API (key 68), which members of a consumer group use to
join, stay alive, receive assignments and leave (KIP-848).

Version 1 adds `subscribed_topic_regex`. From that version on, the coordinator assigns no member ids
(KIP-1082).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    ZERO_UUID,
    Int16,
    Int32,
    Message,
    String,
    Struct,
    Uuid,
    since,
)


class ConsumerGroupHeartbeatRequest(Message, api_key=68, versions=(0, 1), flexible=0):
    group_id: String = ""
    # The client picks a random id, and uses it again when it rejoins.
    member_id: String = ""
    # A member repeats the epoch of its last response. Three values are commands: 0 joins, -1
    # leaves, and -2 leaves but reserves a static member's assignment for its restart.
    member_epoch: Int32 = 0
    # In the fields below, null (or -1 for the timeout) makes the coordinator keep what it has, so
    # most heartbeats are small.
    instance_id: String | None = None
    rack_id: String | None = None
    # A member that takes longer than this to confirm a revocation is removed from the group.
    rebalance_timeout_ms: Int32 = -1
    subscribed_topic_names: list[String] | None = None
    # The coordinator evaluates this pattern. An empty string removes it.
    subscribed_topic_regex: Annotated[String | None, since(1)] = None
    # The member's vote among `group.consumer.assignors`.
    server_assignor: String | None = None
    # The member confirms a revocation by leaving the partitions out of this list.
    topic_partitions: list[TopicPartitions] | None = None


class TopicPartitions(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[Int32] = FRESH


class ConsumerGroupHeartbeatResponse(Message, api_key=68, versions=(0, 1), flexible=0):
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
