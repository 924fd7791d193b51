"""Handler of FindCoordinator (key 10, v0-6) for groups, transactions and share partitions.

v1 adds key types, v4 several keys per request (KIP-699) and v6 share groups (KIP-932). The key is
hashed to a partition of `__consumer_offsets`, `__transaction_state` or `__share_group_state`, and
the leader of that partition is the coordinator. The first request creates the internal topic.
"""

from __future__ import annotations

from enum import IntEnum
from typing import TYPE_CHECKING, Any

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.find_coordinator import (
    Coordinator,
    FindCoordinatorRequest,
    FindCoordinatorResponse,
)
from minikafka.runtime.slices import Steps
from minikafka.server.api.discovery.endpoints import endpoint_for
from minikafka.server.coordinators.share.state import SharePartitionKey
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.handlers import handles, per_item_in_steps
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from minikafka.server.coordinators.runtime.coordinator_runtime import CoordinatorRuntime


class KeyType(IntEnum):
    """The type of coordinator that a FindCoordinator request looks up."""

    GROUP = 0
    TRANSACTION = 1
    SHARE = 2


_KEY_TYPES = frozenset(KeyType)
_SEVERAL_KEYS_SINCE = 4
_SHARE_SINCE = 6
_OK_MESSAGE = "NONE"
"""The text in the error message field of a successful FindCoordinator v1-3 response."""


def refuse(
    context: RequestContext, request: FindCoordinatorRequest, error: KafkaError
) -> FindCoordinatorResponse:
    """Build a FindCoordinator response that reports `error`, including its message, for every
    requested key.
    """
    refused = [_not_found(key, error) for key in _keys(context, request)]
    for each in refused:
        each.error_message = error.message
    return _response(context, refused)


@handles(
    ApiKey.FIND_COORDINATOR,
    refusal=refuse,
    checks=[
        Permission.DESCRIBE_GROUP,
        Permission.DESCRIBE_TRANSACTIONAL_ID,
        Permission.CLUSTER_ACTION,
    ],
)
def find_coordinator(
    context: RequestContext, request: FindCoordinatorRequest
) -> Steps[FindCoordinatorResponse]:
    """Find the coordinator of each group, transactional id or share partition in a FindCoordinator
    request. Raises INVALID_REQUEST for an unknown key type.
    """
    if request.key_type not in _KEY_TYPES:
        raise KafkaError(ErrorCode.INVALID_REQUEST)
    found = yield from per_item_in_steps(
        _keys(context, request), lambda key: _find(context, request.key_type, key), _not_found
    )
    return _response(context, found)


def _keys(context: RequestContext, request: FindCoordinatorRequest) -> list[str]:
    return request.coordinator_keys if context.version >= _SEVERAL_KEYS_SINCE else [request.key]


def _find(context: RequestContext, key_type: int, key: str) -> Coordinator:
    """Return the broker that coordinates one group, transactional id or share partition.

    Raises COORDINATOR_NOT_AVAILABLE if the coordinator's internal topic or the partition's leader
    is not available yet. A missing internal topic is created in the background. Raises
    INVALID_REQUEST for an invalid share partition key, or an authorization error.
    """
    services, hashed = context.services, key
    coordinators: CoordinatorRuntime[Any]
    if key_type == KeyType.SHARE:
        if context.version < _SHARE_SINCE:
            raise KafkaError(ErrorCode.INVALID_REQUEST)
        context.caller.require(Permission.CLUSTER_ACTION)
        try:
            hashed = SharePartitionKey.parse(key).coordinator_key
        except ValueError as error:
            raise KafkaError(ErrorCode.INVALID_REQUEST) from error
        coordinators = services.share_coordinators
    elif key_type == KeyType.TRANSACTION:
        context.caller.require(Permission.DESCRIBE_TRANSACTIONAL_ID, key)
        coordinators = services.transactions
    else:
        context.caller.require(Permission.DESCRIBE_GROUP, key)
        coordinators = services.groups
    topic, index = coordinators.topic, coordinators.partition_for(hashed)
    if index is None:
        services.auto_topic_creation.create_topics([topic], context.client_id)
        raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    image = services.image
    broker = image.brokers.get(image.topics[topic].partitions[index].leader)
    address = None if broker is None or broker.fenced else endpoint_for(context, broker)
    if broker is None or address is None:
        raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    return Coordinator(key=key, node_id=broker.broker_id, host=address[0], port=address[1])


def _not_found(key: str, error: KafkaError) -> Coordinator:
    return Coordinator(key=key, node_id=-1, port=-1, error_code=int(error.code))


def _message(code: int) -> str:
    return ErrorCode(code).message if code else _OK_MESSAGE


def _response(context: RequestContext, found: list[Coordinator]) -> FindCoordinatorResponse:
    if context.version >= _SEVERAL_KEYS_SINCE:
        return FindCoordinatorResponse(coordinators=found)
    (only,) = found
    return FindCoordinatorResponse(
        error_code=only.error_code,
        error_message=only.error_message or _message(only.error_code),
        node_id=only.node_id,
        host=only.host,
        port=only.port,
    )
