"""The key schema of record type 12, which stores the epoch of a share group's target assignment."""

from __future__ import annotations

from minikafka.protocol.types import Message, String


class ShareGroupTargetAssignmentMetadataKey(Message, api_key=12, versions=(0, 0)):
    group_id: String = ""
