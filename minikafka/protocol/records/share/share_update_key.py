"""The schema of the key of record type 1 in `__share_group_state`.

A record of this type stores a change to a share partition's state since its last snapshot.
"""

from __future__ import annotations

from minikafka.protocol.types import ZERO_UUID, Int32, Message, String, Uuid


class ShareUpdateKey(Message, api_key=1, versions=(0, 0)):
    group_id: String = ""
    topic_id: Uuid = ZERO_UUID
    partition: Int32 = 0
