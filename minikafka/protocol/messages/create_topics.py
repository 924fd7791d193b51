"""Schemas of the CreateTopics API (key 19), which creates topics with the given partitions, replica
assignments and configs.

- Version 4 accepts -1 for the broker's default partition count and replication factor (KIP-464).
- Version 5 returns the configs of each topic (KIP-525).
- Version 6 can return THROTTLING_QUOTA_EXCEEDED (KIP-599).
- Version 7 returns the topic ids (KIP-516).
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    FRESH,
    ZERO_UUID,
    Bool,
    Int8,
    Int16,
    Int32,
    Message,
    String,
    Struct,
    Uuid,
    ignorable,
    since,
    tag,
)


class CreateTopicsRequest(Message, api_key=19, versions=(2, 7), flexible=5):
    topics: list[CreatableTopic] = FRESH
    timeout_ms: Int32 = 60000
    validate_only: Bool = False


class CreatableTopic(Struct):
    name: String = ""
    # In these two fields, -1 selects `num.partitions` and `default.replication.factor`.
    num_partitions: Int32 = 0
    replication_factor: Int16 = 0
    # A client that places the replicas itself must send -1 in both fields above.
    assignments: list[CreatableReplicaAssignment] = FRESH
    configs: list[CreatableTopicConfig] = FRESH


class CreatableReplicaAssignment(Struct):
    partition_index: Int32 = 0
    broker_ids: list[Int32] = FRESH


class CreatableTopicConfig(Struct):
    name: String = ""
    value: String | None = ""


class CreateTopicsResponse(Message, api_key=19, versions=(2, 7), flexible=5):
    throttle_time_ms: Annotated[Int32, ignorable] = 0
    topics: list[CreatableTopicResult] = FRESH


class CreatableTopicResult(Struct):
    name: String = ""
    topic_id: Annotated[Uuid, since(7), ignorable] = ZERO_UUID
    error_code: Int16 = 0
    error_message: Annotated[String | None, ignorable] = ""
    # TOPIC_AUTHORIZATION_FAILED if the caller may create the topic, but may not read its configs.
    topic_config_error_code: Annotated[Int16, tag(0, 5), ignorable] = 0
    num_partitions: Annotated[Int32, since(5), ignorable] = -1
    replication_factor: Annotated[Int16, since(5), ignorable] = -1
    configs: Annotated[list[CreatableTopicConfigs] | None, since(5), ignorable] = FRESH


class CreatableTopicConfigs(Struct):
    name: String = ""
    value: String | None = ""
    read_only: Bool = False
    config_source: Annotated[Int8, ignorable] = -1
    is_sensitive: Bool = False
