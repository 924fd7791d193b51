"""The schema of the key of record type 1 in `__consumer_offsets`.

A record of this type stores a group's committed offset for one partition.
"""

from __future__ import annotations

from minikafka.protocol.types import Int32, Message, String


class OffsetCommitKey(Message, api_key=1, versions=(0, 0)):
    group: String = ""
    topic: String = ""
    partition: Int32 = 0
