"""Schemas of the ElectLeaders API (key 43), which triggers preferred or unclean leader elections.

Version 1 adds `election_type` and a top-level `error_code` (KIP-460).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import FRESH, Int8, Int16, Int32, Message, String, Struct, since


class ElectLeadersRequest(Message, api_key=43, versions=(0, 2), flexible=2):
    # 0 is a preferred election. 1 is an unclean election, which can lose committed records.
    election_type: Annotated[Int8, since(1)] = 0
    topic_partitions: list[TopicPartitions] | None = FRESH
    timeout_ms: Int32 = 60000


class TopicPartitions(Struct):
    topic: String = ""
    partitions: list[Int32] = FRESH


class ElectLeadersResponse(Message, api_key=43, versions=(0, 2), flexible=2):
    throttle_time_ms: Int32 = 0
    error_code: Annotated[Int16, since(1)] = 0
    replica_election_results: list[ReplicaElectionResult] = FRESH


class ReplicaElectionResult(Struct):
    topic: String = ""
    partition_result: list[PartitionResult] = FRESH


class PartitionResult(Struct):
    partition_id: Int32 = 0
    error_code: Int16 = 0
    error_message: String | None = ""
