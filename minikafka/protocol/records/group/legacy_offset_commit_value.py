"""The schema of the value of record type 0 in `__consumer_offsets`.

A record of this type stores a committed offset in the oldest format.
"""

from __future__ import annotations

from minikafka.protocol.types import Int64, Message, String


class LegacyOffsetCommitValue(Message, api_key=0, versions=(0, 0)):
    # The group resumes here, so this is one past the last processed record.
    offset: Int64 = 0
    metadata: String = ""
    commit_timestamp: Int64 = 0
