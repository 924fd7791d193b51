"""The key schema of record type 8, which stores a consumer group member's assigned partitions and
the partitions that it must revoke.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ConsumerGroupCurrentMemberAssignmentKey(Message, api_key=8, versions=(0, 0)):
    group_id: String = ""
    member_id: String = ""
