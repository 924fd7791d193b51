"""The schema of the key of record type 7 in `__consumer_offsets`.

A record of this type stores the target assignment of one member of a consumer group.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ConsumerGroupTargetAssignmentMemberKey(Message, api_key=7, versions=(0, 0)):
    group_id: String = ""
    member_id: String = ""
