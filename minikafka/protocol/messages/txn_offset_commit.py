"""Schemas of the TxnOffsetCommit API (key 28), which commits a group's offsets as part of a
transaction.

- Version 2 stores a leader epoch with each offset (KIP-320).
- Version 3 identifies the consumer, so that one that has missed a rebalance is fenced (KIP-447).
- Version 4 can return TRANSACTION_ABORTABLE (KIP-890).
- Version 6 identifies topics by id, and can return GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH
  (KIP-1319).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    ZERO_UUID,
    Int16,
    Int32,
    Int64,
    Message,
    String,
    Struct,
    Uuid,
    ignorable,
    since,
    until,
)


class TxnOffsetCommitRequest(Message, api_key=28, versions=(0, 6), flexible=3):
    transactional_id: String = ""
    group_id: String = ""
    producer_id: Int64 = 0
    producer_epoch: Int16 = 0
    generation_id_or_member_epoch: Annotated[Int32, since(3)] = -1
    member_id: Annotated[String, since(3)] = ""
    group_instance_id: Annotated[String | None, since(3)] = None
    topics: list[TxnOffsetCommitRequestTopic] = FRESH


class TxnOffsetCommitRequestTopic(Struct):
    name: Annotated[String, until(5), ignorable] = ""
    topic_id: Annotated[Uuid, since(6), ignorable] = ZERO_UUID
    partitions: list[TxnOffsetCommitRequestPartition] = FRESH


class TxnOffsetCommitRequestPartition(Struct):
    partition_index: Int32 = 0
    committed_offset: Int64 = 0
    # The partition's next consumer detects log truncation with this. -1 means unknown.
    committed_leader_epoch: Annotated[Int32, since(2), ignorable] = -1
    committed_metadata: String | None = ""


class TxnOffsetCommitResponse(Message, api_key=28, versions=(0, 6), flexible=3):
    throttle_time_ms: Int32 = 0
    topics: list[TxnOffsetCommitResponseTopic] = FRESH


class TxnOffsetCommitResponseTopic(Struct):
    name: Annotated[String, until(5), ignorable] = ""
    topic_id: Annotated[Uuid, since(6), ignorable] = ZERO_UUID
    partitions: list[TxnOffsetCommitResponsePartition] = FRESH


class TxnOffsetCommitResponsePartition(Struct):
    partition_index: Int32 = 0
    error_code: Int16 = 0
