"""Validation of ConsumerGroupHeartbeat requests."""

from __future__ import annotations

from typing import TYPE_CHECKING

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.regex.errors import PatternError
from minikafka.server.coordinators.group.consumer.pattern_search import compile_subscription
from minikafka.server.coordinators.group.modern.heartbeat_validation import (
    JOIN_EPOCH,
    check_names,
    require,
)
from minikafka.server.coordinators.group.modern.member import LEAVE_GROUP_STATIC_EPOCH

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest

_OWN_MEMBER_ID_SINCE = 1


def check_request(
    request: ConsumerGroupHeartbeatRequest, version: int, assignors: Sequence[str]
) -> None:
    """Raise INVALID_REQUEST or UNSUPPORTED_ASSIGNOR if a ConsumerGroupHeartbeat request is
    invalid.
    """
    epoch = request.member_epoch
    has_member_id = version >= _OWN_MEMBER_ID_SINCE or epoch != JOIN_EPOCH
    check_names(request.group_id, request.member_id if has_member_id else None, request.rack_id)
    require(request.instance_id != "", "InstanceId can't be empty.")
    require(epoch >= LEAVE_GROUP_STATIC_EPOCH, "MemberEpoch is invalid.")
    if epoch == LEAVE_GROUP_STATIC_EPOCH:
        require(request.instance_id is not None, "InstanceId can't be null.")
    if epoch == JOIN_EPOCH:
        require(
            request.rebalance_timeout_ms != -1,
            "RebalanceTimeoutMs must be provided in first request.",
        )
        require(
            request.topic_partitions is not None and not request.topic_partitions,
            "TopicPartitions must be empty when (re-)joining.",
        )
        require(
            request.subscribed_topic_names is not None
            or request.subscribed_topic_regex is not None,
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when "
            "(re-)joining.",
        )
    if request.server_assignor is not None and request.server_assignor not in assignors:
        raise KafkaError(
            ErrorCode.UNSUPPORTED_ASSIGNOR,
            f"ServerAssignor {request.server_assignor} is not supported. Supported assignors: "
            f"{', '.join(assignors)}.",
        )


def check_pattern(pattern: str) -> None:
    """Raise INVALID_REGULAR_EXPRESSION if the regular expression of a subscription is malformed or
    too large.
    """
    try:
        compile_subscription(pattern)
    except PatternError as error:
        raise KafkaError(
            ErrorCode.INVALID_REGULAR_EXPRESSION,
            f"SubscribedTopicRegex `{pattern}` is not a valid regular expression: {error.reason}.",
        ) from error
