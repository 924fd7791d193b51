"""The schema of the value of record type 4 in `__consumer_offsets`.

A record of this type stores the partition counts of a consumer group's subscribed topics.

Kafka 4.1 replaced this record (KIP-1101).
"""

from __future__ import annotations

from minikafka.protocol.types import FRESH, ZERO_UUID, Int32, Message, String, Struct, Uuid


class ConsumerGroupPartitionMetadataValue(Message, api_key=4, versions=(0, 0), flexible=0):
    topics: list[TopicMetadata] = FRESH


class TopicMetadata(Struct):
    topic_id: Uuid = ZERO_UUID
    topic_name: String = ""
    num_partitions: Int32 = 0
    # minikafka does not use this list.
    partition_metadata: list[PartitionMetadata] = FRESH


class PartitionMetadata(Struct):
    partition: Int32 = 0
    racks: list[String] = FRESH
