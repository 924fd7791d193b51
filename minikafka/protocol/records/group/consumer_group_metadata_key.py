"""The key schema of record type 3, which stores a consumer group's epoch."""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ConsumerGroupMetadataKey(Message, api_key=3, versions=(0, 0)):
    group_id: String = ""
