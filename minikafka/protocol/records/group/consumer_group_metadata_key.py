"""The schema of the key of record type 3 in `__consumer_offsets`.

A record of this type stores a consumer group's epoch.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ConsumerGroupMetadataKey(Message, api_key=3, versions=(0, 0)):
    group_id: String = ""
