"""Schemas of the ListOffsets API (key 2), which finds the offset for a timestamp, or the start or
end offset of a log.

These timestamps have a special meaning:

- -1: the end of the log
- -2: the start of the log
- -3: the record with the largest timestamp (version 7, KIP-734)
- -4: the first offset in local storage (version 8, KIP-405)
- -5: the last offset in tiered storage (version 9, KIP-1005)
- -6: the first offset that is not in tiered storage yet (version 11, KIP-1023)

The versions differ as follows:

- Version 1 returns one offset per partition, with its timestamp.
- Version 2 adds `isolation_level`.
- Version 4 adds `current_leader_epoch`, which fences clients with stale metadata (KIP-320).
- Version 5 can return OFFSET_NOT_AVAILABLE.
- Version 10 adds `timeout_ms` for lookups in tiered storage (KIP-1075).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    Int8,
    Int16,
    Int32,
    Int64,
    Message,
    String,
    Struct,
    ignorable,
    since,
)


class ListOffsetsRequest(Message, api_key=2, versions=(1, 11), flexible=6):
    # Consumers send -1. With any other value, the whole log is visible. With -2, a follower
    # responds too.
    replica_id: Int32 = 0
    # A consumer sees up to the high watermark with 0, and up to the last stable offset with 1
    # (`read_committed`).
    isolation_level: Annotated[Int8, since(2)] = 0
    topics: list[ListOffsetsTopic] = FRESH
    # minikafka ignores this, because it has no tiered storage.
    timeout_ms: Annotated[Int32, since(10), ignorable] = 0


class ListOffsetsTopic(Struct):
    name: String = ""
    partitions: list[ListOffsetsPartition] = FRESH


class ListOffsetsPartition(Struct):
    partition_index: Int32 = 0
    current_leader_epoch: Annotated[Int32, since(4), ignorable] = -1
    timestamp: Int64 = 0


class ListOffsetsResponse(Message, api_key=2, versions=(1, 11), flexible=6):
    throttle_time_ms: Annotated[Int32, since(2), ignorable] = 0
    topics: list[ListOffsetsTopicResponse] = FRESH


class ListOffsetsTopicResponse(Struct):
    name: String = ""
    partitions: list[ListOffsetsPartitionResponse] = FRESH


class ListOffsetsPartitionResponse(Struct):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    timestamp: Int64 = -1
    offset: Int64 = -1
    leader_epoch: Annotated[Int32, since(4)] = -1
