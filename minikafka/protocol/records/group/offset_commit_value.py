"""The schema of the value of record type 1 in `__consumer_offsets`.

A record of this type stores a group's committed offset for one partition.
"""

from __future__ import annotations

from typing import Annotated

from minikafka.protocol.types import (
    ZERO_UUID,
    Int32,
    Int64,
    Message,
    String,
    Uuid,
    ignorable,
    since,
    tag,
    until,
)


class OffsetCommitValue(Message, api_key=1, versions=(0, 4), flexible=4):
    # The offset that the consumer wants to store (for this partition).
    offset: Int64 = 0
    # The leader epoch of the last consumed record.
    leader_epoch: Annotated[Int32, since(3), ignorable] = -1
    metadata: String = ""
    commit_timestamp: Int64 = 0
    # The time at which the offset will expire.
    expire_timestamp: Annotated[Int64, since(1), until(1), ignorable] = -1
    topic_id: Annotated[Uuid, tag(0, 4), ignorable] = ZERO_UUID
