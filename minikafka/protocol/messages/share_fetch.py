"""Schemas of the ShareFetch API (key 78), which acquires records for a member of a share group and
acknowledges earlier records (KIP-932).

Version 2 adds `share_acquire_mode` (KIP-1206) and the acknowledgement type Renew (KIP-1222).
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
    Records,
    String,
    Struct,
    Uuid,
    ignorable,
    since,
)


class ShareFetchRequest(Message, api_key=78, versions=(1, 2), flexible=0):
    group_id: String | None = None
    member_id: String | None = ""
    # The consumer numbers a session's requests from 0, and sends -1 in the last one.
    share_session_epoch: Int32 = 0
    # The broker holds the request for up to this long while it has less than `min_bytes` to return.
    max_wait_ms: Int32 = 0
    min_bytes: Int32 = 0
    # The first batch is returned even if it is larger, so that the reader always makes progress.
    max_bytes: Int32 = 0x7FFFFFFF
    max_records: Int32 = 0
    # The broker starts a new range of acquired records at the first batch boundary after this many.
    batch_size: Int32 = 0
    # With 0, the broker acquires whole batches, even beyond `max_records`. With 1, that limit is
    # exact.
    share_acquire_mode: Annotated[Int8, since(2), ignorable] = 0
    is_renew_ack: Annotated[Bool, since(2)] = False
    topics: list[FetchTopic] = FRESH
    forgotten_topics_data: list[ForgottenTopic] = FRESH


class FetchTopic(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[FetchPartition] = FRESH


class FetchPartition(Struct):
    partition_index: Int32 = 0
    acknowledgement_batches: list[AcknowledgementBatch] = FRESH


class AcknowledgementBatch(Struct):
    first_offset: Int64 = 0
    # The range includes this offset.
    last_offset: Int64 = 0
    # One `AcknowledgeType` for the whole range, or one for each offset: GAP (0), ACCEPT (1),
    # RELEASE (2), REJECT (3) or RENEW (4).
    acknowledge_types: list[Int8] = FRESH


class ForgottenTopic(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[Int32] = FRESH


class ShareFetchResponse(Message, api_key=78, versions=(1, 2), flexible=0):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = None
    # The group's `share.record.lock.duration.ms`, after which the broker takes unacknowledged
    # records back.
    acquisition_lock_timeout_ms: Int32 = 0
    responses: list[ShareFetchableTopicResponse] = FRESH
    # The addresses for each `current_leader`, which save the client a Metadata request.
    node_endpoints: list[NodeEndpoint] = FRESH


class ShareFetchableTopicResponse(Struct):
    topic_id: Uuid = ZERO_UUID
    partitions: list[PartitionData] = FRESH


class PartitionData(Struct):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = None
    acknowledge_error_code: Int16 = 0
    acknowledge_error_message: String | None = None
    current_leader: LeaderIdAndEpoch = FRESH
    records: Records = b""
    acquired_records: list[AcquiredRecords] = FRESH


class LeaderIdAndEpoch(Struct):
    # A node that knows of no leader sends -1.
    leader_id: Int32 = 0
    leader_epoch: Int32 = 0


class AcquiredRecords(Struct):
    first_offset: Int64 = 0
    last_offset: Int64 = 0
    delivery_count: Int16 = 0


class NodeEndpoint(Struct):
    node_id: Int32 = 0
    host: String = ""
    port: Int32 = 0
    # The node's `broker.rack`, if it is set.
    rack: String | None = None
