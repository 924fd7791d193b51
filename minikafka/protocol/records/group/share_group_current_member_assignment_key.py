"""The schema of the key of record type 14 in `__consumer_offsets`.

A record of this type stores the partitions that are assigned to a member of a share group.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ShareGroupCurrentMemberAssignmentKey(Message, api_key=14, versions=(0, 0)):
    group_id: String = ""
    member_id: String = ""
