"""The schema of the key of record type 22 in `__consumer_offsets`.

A record of this type stores a streams group member's assigned tasks and the tasks that it must
revoke.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class StreamsGroupCurrentMemberAssignmentKey(Message, api_key=22, versions=(0, 0)):
    group_id: String = ""
    member_id: String = ""
