"""Schemas of the OffsetFetch API (key 9), which returns a group's committed offsets.

- Version 2 uses a null list to request all topics, and adds a top-level `error_code`.
- Version 5 returns the leader epoch of each offset (KIP-320).
- Version 7 adds `require_stable`, which returns UNSTABLE_OFFSET_COMMIT while a transaction has
  pending offsets (KIP-447).
- Version 8 fetches several groups in one request (KIP-709).
- Version 9 adds the member id and epoch for consumer groups (KIP-848).
- Version 10 identifies topics by id (KIP-848).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    ZERO_UUID,
    Bool,
    Int16,
    Int32,
    Int64,
    Message,
    String,
    Struct,
    Uuid,
    ignorable,
    null_since,
    since,
    until,
)


class OffsetFetchRequest(Message, api_key=9, versions=(1, 10), flexible=6):
    group_id: Annotated[String, until(7)] = ""
    topics: Annotated[list[OffsetFetchRequestTopic] | None, until(7), null_since(2)] = FRESH
    groups: Annotated[list[OffsetFetchRequestGroup], since(8)] = FRESH
    require_stable: Annotated[Bool, since(7)] = False


class OffsetFetchRequestTopic(Struct):
    name: String = ""
    partition_indexes: list[Int32] = FRESH


class OffsetFetchRequestGroup(Struct):
    group_id: String = ""
    member_id: Annotated[String | None, since(9), ignorable] = None
    # Members of classic groups and admin clients leave this at -1.
    member_epoch: Annotated[Int32, since(9), ignorable] = -1
    topics: list[OffsetFetchRequestTopics] | None = FRESH


class OffsetFetchRequestTopics(Struct):
    name: Annotated[String, until(9), ignorable] = ""
    topic_id: Annotated[Uuid, since(10), ignorable] = ZERO_UUID
    partition_indexes: list[Int32] = FRESH


class OffsetFetchResponse(Message, api_key=9, versions=(1, 10), flexible=6):
    throttle_time_ms: Annotated[Int32, since(3), ignorable] = 0
    topics: Annotated[list[OffsetFetchResponseTopic], until(7)] = FRESH
    error_code: Annotated[Int16, since(2), until(7), ignorable] = 0
    groups: Annotated[list[OffsetFetchResponseGroup], since(8)] = FRESH


class OffsetFetchResponseTopic(Struct):
    name: String = ""
    partitions: list[OffsetFetchResponsePartition] = FRESH


class OffsetFetchResponsePartition(Struct):
    partition_index: Int32 = 0
    committed_offset: Int64 = 0
    committed_leader_epoch: Annotated[Int32, since(5), ignorable] = -1
    metadata: String | None = ""
    error_code: Int16 = 0


class OffsetFetchResponseGroup(Struct):
    group_id: String = ""
    topics: list[OffsetFetchResponseTopics] = FRESH
    error_code: Int16 = 0


class OffsetFetchResponseTopics(Struct):
    name: Annotated[String, until(9), ignorable] = ""
    topic_id: Annotated[Uuid, since(10), ignorable] = ZERO_UUID
    partitions: list[OffsetFetchResponsePartitions] = FRESH


class OffsetFetchResponsePartitions(Struct):
    partition_index: Int32 = 0
    committed_offset: Int64 = 0
    committed_leader_epoch: Annotated[Int32, ignorable] = -1
    metadata: String | None = ""
    error_code: Int16 = 0
