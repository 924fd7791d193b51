"""Validation of group ids."""

from minikafka.protocol.errors import ErrorCode, KafkaError


def require_group_id(group_id: str) -> None:
    """Raise INVALID_GROUP_ID if the group id is empty, even if this broker is not the coordinator.

    The empty id is allowed only for committed offsets, because very old clients used it for that.
    """
    if not group_id:
        raise KafkaError(ErrorCode.INVALID_GROUP_ID)
