"""Schemas of the Fetch API (key 1), which consumers, followers and KRaft voters use to read record
batches.

- Version 5 adds `log_start_offset` to the request and the response.
- Version 6 can return KAFKA_STORAGE_ERROR.
- Version 7 adds incremental fetch sessions (KIP-227).
- Version 9 adds `current_leader_epoch`, which fences clients with stale metadata (KIP-320).
- Version 10 supports batches that are compressed with zstd (KIP-110).
- Version 11 adds `rack_id` and `preferred_read_replica` for reading from the nearest replica
  (KIP-392).
- Version 12 adds `last_fetched_epoch` and `diverging_epoch`, so that followers can truncate without
  OffsetForLeaderEpoch (KIP-595). It also returns the `current_leader`.
- Version 13 identifies topics by id (KIP-516) and can return UNKNOWN_TOPIC_ID.
- Version 14 can return OFFSET_MOVED_TO_TIERED_STORAGE (KIP-405).
- Version 15 replaces `replica_id` with `replica_state`, which includes the broker epoch (KIP-903).
- Version 16 returns the addresses of the current leaders in `node_endpoints` (KIP-951).
- Version 17 adds `replica_directory_id` to distinguish a KRaft voter's disks (KIP-853).
- Version 18 adds the follower's high watermark to the request (KIP-1166).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    ZERO_UUID,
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
    never_null,
    since,
    tag,
    until,
)


class FetchRequest(Message, api_key=1, versions=(4, 18), flexible=12):
    # The cluster id if it is known, which validates metadata fetches before a broker registers.
    cluster_id: Annotated[String | None, tag(0, 12), ignorable] = None
    # The broker ID of the follower, or -1 if this request is from a consumer.
    replica_id: Annotated[Int32, until(14)] = -1
    replica_state: Annotated[ReplicaState | None, tag(1, 15), never_null] = None
    # The maximum time in milliseconds to wait for the response.
    max_wait_ms: Int32 = 0
    min_bytes: Int32 = 0
    # The maximum bytes to fetch. See KIP-74 for cases where this limit may not be honored.
    max_bytes: Annotated[Int32, ignorable] = 0x7FFFFFFF
    # 0 for read_uncommitted, or 1 for read_committed.
    isolation_level: Annotated[Int8, ignorable] = 0
    session_id: Annotated[Int32, since(7), ignorable] = 0
    # The fetch session epoch, which is used for ordering requests in a session.
    session_epoch: Annotated[Int32, since(7), ignorable] = -1
    topics: list[FetchTopic] = FRESH
    forgotten_topics_data: Annotated[list[ForgottenTopic], since(7)] = FRESH
    rack_id: Annotated[String, since(11), ignorable] = ""


class ReplicaState(Struct):
    # The replica ID of the follower, or -1 if this request is from a consumer.
    replica_id: Int32 = -1
    # The epoch of this follower, or -1 if not available.
    replica_epoch: Int64 = -1


class FetchTopic(Struct):
    topic: Annotated[String, until(12), ignorable] = ""
    topic_id: Annotated[Uuid, since(13), ignorable] = ZERO_UUID
    partitions: list[FetchPartition] = FRESH


class FetchPartition(Struct):
    partition: Int32 = 0
    current_leader_epoch: Annotated[Int32, since(9), ignorable] = -1
    fetch_offset: Int64 = 0
    # The epoch of the last fetched record or -1 if there is none.
    last_fetched_epoch: Annotated[Int32, since(12)] = -1
    # The earliest available offset of the follower replica. The field is only used when the request
    # is sent by the follower.
    log_start_offset: Annotated[Int64, since(5), ignorable] = -1
    # The maximum bytes to fetch from this partition. See KIP-74 for cases where this limit may not
    # be honored.
    partition_max_bytes: Int32 = 0
    replica_directory_id: Annotated[Uuid, tag(0, 17), ignorable] = ZERO_UUID
    # The high-watermark known by the replica. -1 if the high-watermark is not known and
    # 9223372036854775807 if the feature is not supported.
    high_watermark: Annotated[Int64, tag(1, 18), ignorable] = 0x7FFFFFFFFFFFFFFF


class ForgottenTopic(Struct):
    topic: Annotated[String, until(12), ignorable] = ""
    topic_id: Annotated[Uuid, since(13), ignorable] = ZERO_UUID
    partitions: list[Int32] = FRESH


class FetchResponse(Message, api_key=1, versions=(4, 18), flexible=12):
    throttle_time_ms: Annotated[Int32, ignorable] = 0
    error_code: Annotated[Int16, since(7), ignorable] = 0
    # The fetch session ID, or 0 if this is not part of a fetch session.
    session_id: Annotated[Int32, since(7)] = 0
    responses: list[FetchableTopicResponse] = FRESH
    # The endpoints of the current leaders that this response refers to.
    node_endpoints: Annotated[list[NodeEndpoint], tag(0, 16)] = FRESH


class FetchableTopicResponse(Struct):
    topic: Annotated[String, until(12), ignorable] = ""
    topic_id: Annotated[Uuid, since(13), ignorable] = ZERO_UUID
    partitions: list[PartitionData] = FRESH


class PartitionData(Struct):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    high_watermark: Int64 = 0
    last_stable_offset: Annotated[Int64, ignorable] = -1
    log_start_offset: Annotated[Int64, since(5), ignorable] = -1
    # If the fetcher's log has diverged, the last epoch that both logs share and its end offset.
    diverging_epoch: Annotated[EpochEndOffset | None, tag(0, 12), never_null] = None
    current_leader: Annotated[LeaderIdAndEpoch | None, tag(1, 12), never_null] = None
    # The snapshot to fetch with FetchSnapshot, if the requested offset is below the log start
    # offset.
    snapshot_id: Annotated[SnapshotId | None, tag(2, 12), never_null] = None
    aborted_transactions: Annotated[list[AbortedTransaction] | None, ignorable] = FRESH
    # The preferred read replica for the consumer to use on its next fetch request.
    preferred_read_replica: Annotated[Int32, since(11)] = -1
    records: Records | None = None


class EpochEndOffset(Struct):
    epoch: Int32 = -1
    end_offset: Int64 = -1


class LeaderIdAndEpoch(Struct):
    # The ID of the current leader or -1 if the leader is unknown.
    leader_id: Int32 = -1
    leader_epoch: Int32 = -1


class SnapshotId(Struct):
    end_offset: Int64 = -1
    epoch: Int32 = -1


class AbortedTransaction(Struct):
    producer_id: Int64 = 0
    first_offset: Int64 = 0


class NodeEndpoint(Struct):
    node_id: Int32 = 0
    host: String = ""
    port: Int32 = 0
    # The rack of the node, or null if it has not been assigned to a rack.
    rack: String | None = None
