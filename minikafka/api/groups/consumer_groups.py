"""ConsumerGroupHeartbeat (68, v0-1), ConsumerGroupDescribe (69, v0-1): consumer groups (KIP-848).

They need the feature `group.version`, and `consumer` among the protocols that the broker offers.
`coordinators.group` decides.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from minikafka.coordinators.group.classic.member import Client
from minikafka.dispatch.context import RequestContext
from minikafka.dispatch.coordinator_responses import LongResponse, PendingResponse
from minikafka.dispatch.handlers import handles
from minikafka.metadata.features import GROUP_VERSION
from minikafka.protocol.acls import ResourceType
from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    ConsumerGroupDescribeResponse,
    DescribedGroup,
)
from minikafka.protocol.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from minikafka.runtime.slices import Steps
from minikafka.security.authorizer.rights import Right

if TYPE_CHECKING:
    from minikafka.coordinators.group.coordinator_shard import GroupCoordinatorShard
    from minikafka.protocol.types import Struct
    from minikafka.security.authorizer.caller import Caller

_PROTOCOL = "consumer"
RESUBSCRIPTION_LINGER_S = 0.025


def _require_feature(context: RequestContext) -> None:
    """Raises KafkaError 35 where the protocol is not on offer."""
    services = context.services
    offered = services.settings.group_coordinator_rebalance_protocols
    if not services.image.features.get(GROUP_VERSION) or _PROTOCOL not in offered:
        raise KafkaError(ErrorCode.UNSUPPORTED_VERSION)


def _text(error: KafkaError) -> str | None:
    """What clients do not know from the code already."""
    return None if error.message == error.code.message else error.message


def refuse_heartbeat(
    context: RequestContext, request: ConsumerGroupHeartbeatRequest, error: KafkaError
) -> ConsumerGroupHeartbeatResponse:
    """The error, with its reason."""
    return ConsumerGroupHeartbeatResponse(error_code=int(error.code), error_message=_text(error))


class _PendingResubscription(PendingResponse):
    """Holds back for a moment the assignment that follows from a member's new subscription.

    librdkafka stops sending heartbeats for good if a revocation reaches it in the middle of
    consecutive calls of subscribe and unsubscribe. Kafka's responses come too late for that.
    """

    __slots__ = ()

    def answer(self, response: Struct) -> None:
        """Send the response."""
        assert isinstance(response, ConsumerGroupHeartbeatResponse)
        if response.assignment is None:
            super().answer(response)
        else:
            loop = self._context.services.loop
            loop.call_later(RESUBSCRIPTION_LINGER_S, super().answer, response)


def _resubscribes(request: ConsumerGroupHeartbeatRequest) -> bool:
    """Whether it has a subscription although it does not repeat all fields, as a join does."""
    return request.rebalance_timeout_ms == -1 and (
        request.subscribed_topic_names is not None or request.subscribed_topic_regex is not None
    )


@handles(
    ApiKey.CONSUMER_GROUP_HEARTBEAT,
    refusal=refuse_heartbeat,
    needs=[Right.READ_GROUP],
    checks=[Right.DESCRIBE_TOPIC],
)
def consumer_group_heartbeat(
    context: RequestContext, request: ConsumerGroupHeartbeatRequest
) -> None:
    """Join, go on, acknowledge what was given and taken, leave."""
    _require_feature(context)
    caller = context.caller
    for name in request.subscribed_topic_names or ():
        caller.require(Right.DESCRIBE_TOPIC, name)
    kind = _PendingResubscription if _resubscribes(request) else PendingResponse
    pending = kind(context, request, refuse_heartbeat)
    client = Client(context.client_id or "", f"/{context.client_host}", context.version, caller)
    context.services.groups.write(
        request.group_id,
        pending,
        lambda groups, decision, now: groups.consumer_group_heartbeat(
            request, client, pending, decision, now
        ),
    )


def _refuse_description(group_id: str, error: KafkaError) -> DescribedGroup:
    return DescribedGroup(group_id=group_id, error_code=int(error.code), error_message=_text(error))


def refuse_descriptions(
    context: RequestContext, request: ConsumerGroupDescribeRequest, error: KafkaError
) -> ConsumerGroupDescribeResponse:
    """The error at every group asked for."""
    return ConsumerGroupDescribeResponse(
        groups=[_refuse_description(group_id, error) for group_id in request.group_ids]
    )


@handles(
    ApiKey.CONSUMER_GROUP_DESCRIBE,
    refusal=refuse_descriptions,
    checks=[Right.DESCRIBE_GROUP, Right.DESCRIBE_TOPIC],
)
def describe_consumer_groups(
    context: RequestContext, request: ConsumerGroupDescribeRequest
) -> Steps[None]:
    """Each group by itself."""
    _require_feature(context)
    caller = context.caller

    def combine(described: list[DescribedGroup]) -> ConsumerGroupDescribeResponse:
        if request.include_authorized_operations:
            for group in described:
                if not group.error_code:
                    group.authorized_operations = caller.authorized_operations(
                        ResourceType.GROUP, group.group_id
                    )
        return ConsumerGroupDescribeResponse(groups=described)

    whole = LongResponse(context, request, refuse_descriptions, len(request.group_ids), combine)
    for index, group_id in enumerate(request.group_ids):
        waiter = whole.part(index, partial(_refuse_description, group_id))
        if denial := caller.denial(Right.DESCRIBE_GROUP, group_id):
            waiter.fail(denial)
        else:
            context.services.groups.read(group_id, waiter, partial(_describe, caller, group_id))
        yield


def _describe(caller: Caller, group_id: str, shard: GroupCoordinatorShard) -> DescribedGroup:
    """Raises KafkaError 29 if a member has, or is to get, a topic that `caller` may not see."""
    group = shard.describe_consumer_group(group_id)
    names = dict.fromkeys(
        topic.topic_name
        for member in group.members
        for assignment in (member.assignment, member.target_assignment)
        for topic in assignment.topic_partitions
    )
    if any(caller.denial(Right.DESCRIBE_TOPIC, name) for name in names):
        raise KafkaError(
            ErrorCode.TOPIC_AUTHORIZATION_FAILED,
            "The group has described topic(s) that the client is not authorized to describe.",
        )
    return group
