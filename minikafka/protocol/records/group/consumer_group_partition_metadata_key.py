"""The schema of the key of record type 4 in `__consumer_offsets`.

A record of this type stores the partition counts of a consumer group's subscribed topics.

Kafka 4.1 replaced this record (KIP-1101).
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ConsumerGroupPartitionMetadataKey(Message, api_key=4, versions=(0, 0)):
    group_id: String = ""
