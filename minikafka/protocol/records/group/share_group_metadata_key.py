"""The schema of the key of record type 11 in `__consumer_offsets`.

A record of this type stores a share group's epoch.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ShareGroupMetadataKey(Message, api_key=11, versions=(0, 0)):
    group_id: String = ""
