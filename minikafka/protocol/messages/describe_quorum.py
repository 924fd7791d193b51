"""Schemas of the DescribeQuorum API (key 55), which returns the leader, voters and observers of the
metadata quorum.

- Version 1 adds the times at which each replica last fetched and last caught up (KIP-836).
- Version 2 adds error messages, directory ids and the nodes' endpoints (KIP-853).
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
    Uint16,
    Uuid,
    ignorable,
    since,
)


class DescribeQuorumRequest(Message, api_key=55, versions=(0, 2), flexible=0):
    topics: list[DescribeQuorumRequestTopicData] = FRESH


class DescribeQuorumRequestTopicData(Struct):
    topic_name: String = ""
    partitions: list[DescribeQuorumRequestPartitionData] = FRESH


class DescribeQuorumRequestPartitionData(Struct):
    partition_index: Int32 = 0


class DescribeQuorumResponse(Message, api_key=55, versions=(0, 2), flexible=0):
    error_code: Int16 = 0
    error_message: Annotated[String | None, since(2), ignorable] = ""
    topics: list[DescribeQuorumResponseTopicData] = FRESH
    nodes: Annotated[list[Node], since(2)] = FRESH


class DescribeQuorumResponseTopicData(Struct):
    topic_name: String = ""
    partitions: list[DescribeQuorumResponsePartitionData] = FRESH


class DescribeQuorumResponsePartitionData(Struct):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    error_message: Annotated[String | None, since(2), ignorable] = ""
    # A node that knows of no leader sends -1.
    leader_id: Int32 = 0
    leader_epoch: Int32 = 0
    high_watermark: Int64 = 0
    current_voters: list[ReplicaState] = FRESH
    observers: list[ReplicaState] = FRESH


class ReplicaState(Struct):
    replica_id: Int32 = 0
    replica_directory_id: Annotated[Uuid, since(2)] = ZERO_UUID
    # The leader learns this from the replica's fetches, and reports -1 before the first.
    log_end_offset: Int64 = 0
    # Both timestamps are Unix times in milliseconds on the leader's clock, or -1 for "never". For
    # itself, the leader reports the current time.
    last_fetch_timestamp: Annotated[Int64, since(1), ignorable] = -1
    last_caught_up_timestamp: Annotated[Int64, since(1), ignorable] = -1


class Node(Struct):
    node_id: Int32 = 0
    listeners: list[Listener] = FRESH


class Listener(Struct):
    name: String = ""
    host: String = ""
    port: Uint16 = 0
