"""Which group ids are valid."""

from __future__ import annotations

from minikafka.protocol.errors import ErrorCode, KafkaError


def require_group_id(group_id: str) -> None:
    """KafkaError INVALID_GROUP_ID for the empty one, whoever coordinates it; only offsets may be
    stored under it, as by clients of long ago."""
    if not group_id:
        raise KafkaError(ErrorCode.INVALID_GROUP_ID)
