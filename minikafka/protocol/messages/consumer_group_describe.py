"""Schemas of the ConsumerGroupDescribe API (key 69), which returns the state, members and
assignments of consumer groups (KIP-848).

Version 1 adds `member_type` (KIP-1099).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    ZERO_UUID,
    Bool,
    Int8,
    Int16,
    Int32,
    Message,
    String,
    Struct,
    Uuid,
    ignorable,
    since,
)


class ConsumerGroupDescribeRequest(Message, api_key=69, versions=(0, 1), flexible=0):
    group_ids: list[String] = FRESH
    include_authorized_operations: Bool = False


class ConsumerGroupDescribeResponse(Message, api_key=69, versions=(0, 1), flexible=0):
    throttle_time_ms: Int32 = 0
    groups: list[DescribedGroup] = FRESH


class DescribedGroup(Struct):
    error_code: Int16 = 0
    error_message: String | None = None
    group_id: String = ""
    group_state: String = ""
    group_epoch: Int32 = 0
    assignment_epoch: Int32 = 0
    assignor_name: String = ""
    members: list[Member] = FRESH
    # Bit n is set if the caller is allowed `AclOperation` n. The default means "not computed".
    authorized_operations: Int32 = -0x80000000


class Member(Struct):
    member_id: String = ""
    instance_id: String | None = None
    rack_id: String | None = None
    member_epoch: Int32 = 0
    client_id: String = ""
    client_host: String = ""
    subscribed_topic_names: list[String] = FRESH
    subscribed_topic_regex: String | None = None
    assignment: Assignment = FRESH
    target_assignment: Assignment = FRESH
    # The coordinator sends 0 if the member joined with JoinGroup, and 1 if it joined with a
    # heartbeat. A reader of version 0 sees -1.
    member_type: Annotated[Int8, since(1), ignorable] = -1


class Assignment(Struct):
    topic_partitions: list[TopicPartitions] = FRESH


class TopicPartitions(Struct):
    topic_id: Uuid = ZERO_UUID
    topic_name: String = ""
    partitions: list[Int32] = FRESH
