"""The key schema of record type 21, which stores the target assignment of one member of a streams
group.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class StreamsGroupTargetAssignmentMemberKey(Message, api_key=21, versions=(0, 0)):
    group_id: String = ""
    member_id: String = ""
