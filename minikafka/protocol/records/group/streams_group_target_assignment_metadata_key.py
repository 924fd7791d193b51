"""The schema of the key of record type 20 in `__consumer_offsets`.

A record of this type stores the epoch of a streams group's target assignment.
"""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class StreamsGroupTargetAssignmentMetadataKey(Message, api_key=20, versions=(0, 0)):
    group_id: String = ""
