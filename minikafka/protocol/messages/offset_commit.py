"""Schemas of the OffsetCommit API (key 8), which stores the offsets that a group has consumed.

- Version 2 has one `retention_time_ms` for all offsets in the request.
- Version 5 leaves the retention time to the broker's configuration (KIP-211).
- Version 6 stores a leader epoch with each offset (KIP-320).
- Version 7 adds `group_instance_id` (KIP-345).
- Version 9 lets members of consumer groups commit, with their member epoch as the generation
  (KIP-848).
- Version 10 identifies topics by id (KIP-848).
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


class OffsetCommitRequest(Message, api_key=8, versions=(2, 10), flexible=8):
    group_id: String = ""
    # This fences a member that has missed a rebalance. A client that is not a member sends -1.
    generation_id_or_member_epoch: Annotated[Int32, ignorable] = -1
    member_id: Annotated[String, ignorable] = ""
    group_instance_id: Annotated[String | None, since(7)] = None
    retention_time_ms: Annotated[Int64, until(4), ignorable] = -1
    topics: list[OffsetCommitRequestTopic] = FRESH


class OffsetCommitRequestTopic(Struct):
    name: Annotated[String, until(9), ignorable] = ""
    topic_id: Annotated[Uuid, since(10), ignorable] = ZERO_UUID
    partitions: list[OffsetCommitRequestPartition] = FRESH


class OffsetCommitRequestPartition(Struct):
    partition_index: Int32 = 0
    committed_offset: Int64 = 0
    committed_leader_epoch: Annotated[Int32, since(6), ignorable] = -1
    committed_metadata: String | None = ""


class OffsetCommitResponse(Message, api_key=8, versions=(2, 10), flexible=8):
    throttle_time_ms: Annotated[Int32, since(3), ignorable] = 0
    topics: list[OffsetCommitResponseTopic] = FRESH


class OffsetCommitResponseTopic(Struct):
    name: Annotated[String, until(9), ignorable] = ""
    topic_id: Annotated[Uuid, since(10), ignorable] = ZERO_UUID
    partitions: list[OffsetCommitResponsePartition] = FRESH


class OffsetCommitResponsePartition(Struct):
    partition_index: Int32 = 0
    error_code: Int16 = 0
