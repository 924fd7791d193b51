"""Schemas of the Metadata API (key 3), which returns the brokers, topics, partitions and partition
leaders.

- Version 1 uses a null list to request all topics and an empty list for none, whereas version 0
  uses an empty list for all. It also returns racks, the controller's id and `is_internal`.
- Version 2 adds `cluster_id`.
- Version 4 adds `allow_auto_topic_creation`, which earlier versions always allow.
- Version 5 adds each partition's `offline_replicas`.
- Version 7 adds each partition's `leader_epoch` (KIP-320).
- Version 8 can include the authorized operations for the cluster and topics (KIP-430).
- Version 10 returns topic ids (KIP-516).
- Version 11 moves `cluster_authorized_operations` to DescribeCluster (KIP-700).
- Version 12 allows topics to be requested by id.
- Version 13 adds a top-level `error_code` for REBOOTSTRAP_REQUIRED (KIP-1102).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    ZERO_UUID,
    Bool,
    Int16,
    Int32,
    Message,
    String,
    Struct,
    Uuid,
    ignorable,
    null_since,
    since,
    until,
)


class MetadataRequest(Message, api_key=3, versions=(0, 13), flexible=9):
    topics: Annotated[list[MetadataRequestTopic] | None, null_since(1)] = FRESH
    # This takes effect only with the broker's `auto.create.topics.enable`.
    allow_auto_topic_creation: Annotated[Bool, since(4)] = True
    include_cluster_authorized_operations: Annotated[Bool, since(8), until(10)] = False
    include_topic_authorized_operations: Annotated[Bool, since(8)] = False


class MetadataRequestTopic(Struct):
    topic_id: Annotated[Uuid, since(10), ignorable] = ZERO_UUID
    name: Annotated[String | None, null_since(10)] = ""


class MetadataResponse(Message, api_key=3, versions=(0, 13), flexible=9):
    throttle_time_ms: Annotated[Int32, since(3), ignorable] = 0
    brokers: list[MetadataResponseBroker] = FRESH
    cluster_id: Annotated[String | None, since(2), ignorable] = None
    controller_id: Annotated[Int32, since(1), ignorable] = -1
    topics: list[MetadataResponseTopic] = FRESH
    # Bit n is set if the caller is allowed `AclOperation` n. The default means "not computed".
    cluster_authorized_operations: Annotated[Int32, since(8), until(10)] = -0x80000000
    error_code: Annotated[Int16, since(13), ignorable] = 0


class MetadataResponseBroker(Struct):
    node_id: Int32 = 0
    host: String = ""
    port: Int32 = 0
    # The node's `broker.rack`, if it is set.
    rack: Annotated[String | None, since(1), ignorable] = None


class MetadataResponseTopic(Struct):
    error_code: Int16 = 0
    name: Annotated[String | None, null_since(12)] = ""
    topic_id: Annotated[Uuid, since(10), ignorable] = ZERO_UUID
    is_internal: Annotated[Bool, since(1), ignorable] = False
    partitions: list[MetadataResponsePartition] = FRESH
    # Bit n is set if the caller is allowed `AclOperation` n. The default means "not computed".
    topic_authorized_operations: Annotated[Int32, since(8)] = -0x80000000


class MetadataResponsePartition(Struct):
    error_code: Int16 = 0
    partition_index: Int32 = 0
    leader_id: Int32 = 0
    leader_epoch: Annotated[Int32, since(7), ignorable] = -1
    replica_nodes: list[Int32] = FRESH
    isr_nodes: list[Int32] = FRESH
    offline_replicas: Annotated[list[Int32], since(5), ignorable] = FRESH
