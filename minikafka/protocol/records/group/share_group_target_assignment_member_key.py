"""The schema of the key of record type 13 in `__consumer_offsets`.

A record of this type stores the target assignment of one member of a share group.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ShareGroupTargetAssignmentMemberKey(Message, api_key=13, versions=(0, 0)):
    group_id: String = ""
    member_id: String = ""
