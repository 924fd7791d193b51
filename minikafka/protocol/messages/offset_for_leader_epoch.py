"""Schemas of the OffsetForLeaderEpoch API (key 23), which returns the end offset of a leader epoch,
so that clients can detect log truncation.

- Version 2 adds `current_leader_epoch`, which fences clients with stale metadata (KIP-320).
- Version 3 adds `replica_id`, whose default of -2 stands for a debugging tool.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    Int16,
    Int32,
    Int64,
    Message,
    String,
    Struct,
    ignorable,
    since,
)


class OffsetForLeaderEpochRequest(Message, api_key=23, versions=(2, 4), flexible=4):
    # Followers send their node id, and consumers send -1. minikafka treats all senders alike.
    replica_id: Annotated[Int32, since(3), ignorable] = -2
    topics: list[OffsetForLeaderTopic] = FRESH


class OffsetForLeaderTopic(Struct):
    topic: String = ""
    partitions: list[OffsetForLeaderPartition] = FRESH


class OffsetForLeaderPartition(Struct):
    partition: Int32 = 0
    # The broker returns FENCED_LEADER_EPOCH if its own epoch is newer, and UNKNOWN_LEADER_EPOCH if
    # it is older. -1 skips the check.
    current_leader_epoch: Annotated[Int32, ignorable] = -1
    leader_epoch: Int32 = 0


class OffsetForLeaderEpochResponse(Message, api_key=23, versions=(2, 4), flexible=4):
    throttle_time_ms: Annotated[Int32, ignorable] = 0
    topics: list[OffsetForLeaderTopicResult] = FRESH


class OffsetForLeaderTopicResult(Struct):
    topic: String = ""
    partitions: list[EpochEndOffset] = FRESH


class EpochEndOffset(Struct):
    error_code: Int16 = 0
    partition: Int32 = 0
    leader_epoch: Annotated[Int32, ignorable] = -1
    end_offset: Int64 = -1
