"""Schemas of the ShareAcknowledge API (key 79), which acknowledges records that a member of a share
group has acquired (KIP-932).

Version 2 adds the acknowledgement type Renew (KIP-1222).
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
    Int64,
    Message,
    String,
    Struct,
    Uuid,
    ignorable,
    since,
)


class ShareAcknowledgeRequest(Message, api_key=79, versions=(1, 2), flexible=0):
    group_id: String | None = None
    member_id: String | None = ""
    # This continues the count of the session's ShareFetch requests. -1 ends the session.
    share_session_epoch: Int32 = 0
    is_renew_ack: Annotated[Bool, since(2)] = False
    topics: list[AcknowledgeTopic] = FRESH


class AcknowledgeTopic(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[AcknowledgePartition] = FRESH


class AcknowledgePartition(Struct):
    partition_index: Int32 = 0
    acknowledgement_batches: list[AcknowledgementBatch] = FRESH


class AcknowledgementBatch(Struct):
    first_offset: Int64 = 0
    # The range includes this offset.
    last_offset: Int64 = 0
    # One `AcknowledgeType` for the whole range, or one for each offset: GAP (0), ACCEPT (1),
    # RELEASE (2), REJECT (3) or RENEW (4).
    acknowledge_types: list[Int8] = FRESH


class ShareAcknowledgeResponse(Message, api_key=79, versions=(1, 2), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = None
    # The group's `share.record.lock.duration.ms`, after which the broker takes unacknowledged
    # records back.
    acquisition_lock_timeout_ms: Annotated[Int32, since(2), ignorable] = 0
    responses: list[ShareAcknowledgeTopicResponse] = FRESH
    # The addresses for each `current_leader`, which save the client a Metadata request.
    node_endpoints: list[NodeEndpoint] = FRESH


class ShareAcknowledgeTopicResponse(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[PartitionData] = FRESH


class PartitionData(Struct):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = None
    current_leader: LeaderIdAndEpoch = FRESH


class LeaderIdAndEpoch(Struct):
    # A node that knows of no leader sends -1.
    leader_id: Int32 = 0
    leader_epoch: Int32 = 0


class NodeEndpoint(Struct):
    node_id: Int32 = 0
    host: String = ""
    port: Int32 = 0
    # The node's `broker.rack`, if it is set.
    rack: String | None = None
