"""The schema of the key of record type 19 in `__consumer_offsets`.

A record of this type stores a streams group member's identity and process id.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class StreamsGroupMemberMetadataKey(Message, api_key=19, versions=(0, 0)):
    group_id: String = ""
    member_id: String = ""
