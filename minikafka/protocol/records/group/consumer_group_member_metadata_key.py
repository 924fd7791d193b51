"""The key schema of record type 5, which stores a consumer group member's identity and
subscription.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ConsumerGroupMemberMetadataKey(Message, api_key=5, versions=(0, 0)):
    group_id: String = ""
    member_id: String = ""
