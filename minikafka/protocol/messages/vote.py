"""Schemas of the Vote API (key 52), which requests a vote or a pre-vote from a KRaft voter
(KIP-595, KIP-996).

- Version 1 adds the voter's id and the directory ids of both nodes (KIP-853).
- Version 2 adds `pre_vote` and renames the candidate fields to replica (KIP-996).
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
    Uint16,
    Uuid,
    ignorable,
    since,
    tag,
)


class VoteRequest(Message, api_key=52, versions=(0, 2), flexible=0):
    cluster_id: String | None = None
    voter_id: Annotated[Int32, since(1), ignorable] = -1
    topics: list[VoteRequestTopicData] = FRESH


class VoteRequestTopicData(Struct):
    topic_name: String = ""
    partitions: list[VoteRequestPartitionData] = FRESH


class VoteRequestPartitionData(Struct):
    partition_index: Int32 = 0
    # A voter that is already in a later epoch refuses its vote.
    replica_epoch: Int32 = 0
    replica_id: Int32 = 0
    replica_directory_id: Annotated[Uuid, since(1), ignorable] = ZERO_UUID
    voter_directory_id: Annotated[Uuid, since(1), ignorable] = ZERO_UUID
    # A voter refuses a candidate whose log is behind its own, by this epoch and then by
    # `last_offset`.
    last_offset_epoch: Int32 = 0
    last_offset: Int64 = 0
    pre_vote: Annotated[Bool, since(2)] = False


class VoteResponse(Message, api_key=52, versions=(0, 2), flexible=0):
    error_code: Int16 = 0
    topics: list[VoteResponseTopicData] = FRESH
    node_endpoints: Annotated[list[NodeEndpoint], tag(0, 1)] = FRESH


class VoteResponseTopicData(Struct):
    topic_name: String = ""
    partitions: list[VoteResponsePartitionData] = FRESH


class VoteResponsePartitionData(Struct):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    # A node that knows of no leader sends -1.
    leader_id: Int32 = 0
    leader_epoch: Int32 = 0
    vote_granted: Bool = False


class NodeEndpoint(Struct):
    node_id: Int32 = 0
    host: String = ""
    port: Uint16 = 0
