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
    # The group resumes here, so this is one past the last processed record.
    offset: Int64 = 0
    # The partition's next consumer detects log truncation with this. -1 means unknown.
    leader_epoch: Annotated[Int32, since(3), ignorable] = -1
    metadata: String = ""
    commit_timestamp: Int64 = 0
    # The Unix time in milliseconds that results from a commit's `retention_time_ms`. With -1,
    # `offsets.retention.minutes` applies.
    expire_timestamp: Annotated[Int64, since(1), until(1), ignorable] = -1
    topic_id: Annotated[Uuid, tag(0, 4), ignorable] = ZERO_UUID
