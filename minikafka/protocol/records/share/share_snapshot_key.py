"""The schema of the key of record type 0 in `__share_group_state`.

A record of this type stores the full state of a share partition.
"""

from __future__ import annotations

from minikafka.protocol.types import ZERO_UUID, Int32, Message, String, Uuid


class ShareSnapshotKey(Message, api_key=0, versions=(0, 0)):
    group_id: String = ""
    topic_id: Uuid = ZERO_UUID
    partition: Int32 = 0
