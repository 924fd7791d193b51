"""The schema of the key of record type 5 in `__consumer_offsets`.

A record of this type stores a consumer group member's identity and subscription.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ConsumerGroupMemberMetadataKey(Message, api_key=5, versions=(0, 0)):
    group_id: String = ""
    member_id: String = ""
