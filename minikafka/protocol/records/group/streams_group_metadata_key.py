"""The schema of the key of record type 17 in `__consumer_offsets`.

A record of this type stores a streams group's epoch and metadata hash.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class StreamsGroupMetadataKey(Message, api_key=17, versions=(0, 0)):
    group_id: String = ""
