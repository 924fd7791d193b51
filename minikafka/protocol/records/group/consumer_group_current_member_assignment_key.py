"""The schema of the key of record type 8 in `__consumer_offsets`.

A record of this type stores a consumer group member's assigned partitions and the partitions that
it must revoke.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ConsumerGroupCurrentMemberAssignmentKey(Message, api_key=8, versions=(0, 0)):
    group_id: String = ""
    member_id: String = ""
