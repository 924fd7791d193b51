"""The schema of the key of record type 10 in `__consumer_offsets`.

A record of this type stores a share group member's identity and subscription.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ShareGroupMemberMetadataKey(Message, api_key=10, versions=(0, 0)):
    group_id: String = ""
    member_id: String = ""
