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
    # Only the metadata quorum checks this, to reject nodes of another cluster. Null skips the
    # check.
    cluster_id: Annotated[String | None, tag(0, 12), ignorable] = None
    # Followers send their node id. Consumers send -1.
    replica_id: Annotated[Int32, until(14)] = -1
    replica_state: Annotated[ReplicaState | None, tag(1, 15), never_null] = None
    # The broker holds the request for up to this long while it has less than `min_bytes` to return.
    max_wait_ms: Int32 = 0
    min_bytes: Int32 = 0
    # The first batch is returned even if it is larger, so that the reader always makes progress.
    max_bytes: Annotated[Int32, ignorable] = 0x7FFFFFFF
    # A consumer sees up to the high watermark with 0, and up to the last stable offset with 1
    # (`read_committed`).
    isolation_level: Annotated[Int8, ignorable] = 0
    session_id: Annotated[Int32, since(7), ignorable] = 0
    # 0 starts a session, whose further requests count up from 1. -1 fetches without a session, and
    # closes the one in `session_id`.
    session_epoch: Annotated[Int32, since(7), ignorable] = -1
    topics: list[FetchTopic] = FRESH
    forgotten_topics_data: Annotated[list[ForgottenTopic], since(7)] = FRESH
    rack_id: Annotated[String, since(11), ignorable] = ""


class ReplicaState(Struct):
    # Followers send their node id. Consumers send -1.
    replica_id: Int32 = -1
    # The leader adds a follower to the ISR only if this is its current broker epoch, or is -1.
    replica_epoch: Int64 = -1


class FetchTopic(Struct):
    topic: Annotated[String, until(12), ignorable] = ""
    topic_id: Annotated[Uuid, since(13), ignorable] = ZERO_UUID
    partitions: list[FetchPartition] = FRESH


class FetchPartition(Struct):
    partition: Int32 = 0
    current_leader_epoch: Annotated[Int32, since(9), ignorable] = -1
    fetch_offset: Int64 = 0
    # The leader compares this leader epoch and `fetch_offset` with its own log to detect
    # divergence. -1 skips the check.
    last_fetched_epoch: Annotated[Int32, since(12)] = -1
    # Followers report this, so that the leader knows when a DeleteRecords request has reached them.
    log_start_offset: Annotated[Int64, since(5), ignorable] = -1
    partition_max_bytes: Int32 = 0
    replica_directory_id: Annotated[Uuid, tag(0, 17), ignorable] = ZERO_UUID
    # The quorum's leader answers without waiting if its own high watermark is above this one. With
    # the default, that never happens.
    high_watermark: Annotated[Int64, tag(1, 18), ignorable] = 0x7FFFFFFFFFFFFFFF


class ForgottenTopic(Struct):
    topic: Annotated[String, until(12), ignorable] = ""
    topic_id: Annotated[Uuid, since(13), ignorable] = ZERO_UUID
    partitions: list[Int32] = FRESH


class FetchResponse(Message, api_key=1, versions=(4, 18), flexible=12):
    throttle_time_ms: Annotated[Int32, ignorable] = 0
    error_code: Annotated[Int16, since(7), ignorable] = 0
    # With 0, the broker keeps no session, and the next request must list all partitions again.
    session_id: Annotated[Int32, since(7)] = 0
    responses: list[FetchableTopicResponse] = FRESH
    # The addresses for each `current_leader`, which save the client a Metadata request.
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
    # The leader sends this instead of records to make the follower truncate its log.
    diverging_epoch: Annotated[EpochEndOffset | None, tag(0, 12), never_null] = None
    current_leader: Annotated[LeaderIdAndEpoch | None, tag(1, 12), never_null] = None
    # The quorum's leader sends this instead of records to a node that is too far behind. That node
    # continues with FetchSnapshot.
    snapshot_id: Annotated[SnapshotId | None, tag(2, 12), never_null] = None
    aborted_transactions: Annotated[list[AbortedTransaction] | None, ignorable] = FRESH
    # The leader redirects a consumer to this broker, which is in the consumer's rack. -1 means
    # "stay".
    preferred_read_replica: Annotated[Int32, since(11)] = -1
    records: Records | None = None


class EpochEndOffset(Struct):
    epoch: Int32 = -1
    end_offset: Int64 = -1


class LeaderIdAndEpoch(Struct):
    # A node that knows of no leader sends -1.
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
    # The node's `broker.rack`, if it is set.
    rack: String | None = None
