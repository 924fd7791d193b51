"""Handlers of ConsumerGroupHeartbeat (key 68, v0-1) and ConsumerGroupDescribe (key 69, v0-1).

These APIs (KIP-848) require the feature `group.version`, and `consumer` must be listed in
`group.coordinator.rebalance.protocols`. The logic behind them is in `coordinators.group`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    DescribedGroup,
    Member,
)
from minikafka.protocol.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)
from minikafka.runtime.slices import Steps
from minikafka.server.api.groups.modern_groups import (
    Describer,
    client_of,
    refuse_with_reason,
    require_protocol,
)
from minikafka.server.coordinators.group.consumer.descriptions import describe
from minikafka.server.coordinators.group.consumer.heartbeat import heartbeat
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.coordinator_responses import PendingResponse
from minikafka.server.dispatch.handlers import handles
from minikafka.server.metadata.features import GROUP_VERSION
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from minikafka.protocol.types import Struct

_PROTOCOL = "consumer"
RESUBSCRIPTION_LINGER_S = 0.025


class _PendingResubscription(PendingResponse):
    """A pending response to a ConsumerGroupHeartbeat that changed the member's subscription. The
    response is delayed briefly if it contains an assignment.

    librdkafka permanently stops sending heartbeats if it receives a revocation between consecutive
    calls of subscribe and unsubscribe. Kafka responds too slowly to trigger that bug.
    """

    __slots__ = ()

    def answer(self, response: Struct) -> None:
        assert isinstance(response, ConsumerGroupHeartbeatResponse)
        if response.assignment is None:
            super().answer(response)
        else:
            loop = self._context.services.loop
            loop.call_later(RESUBSCRIPTION_LINGER_S, super().answer, response)


def _resubscribes(request: ConsumerGroupHeartbeatRequest) -> bool:
    """Return whether a heartbeat carries a changed subscription.

    A full heartbeat, which repeats all fields including the rebalance timeout, does not count.
    """
    return request.rebalance_timeout_ms == -1 and (
        request.subscribed_topic_names is not None or request.subscribed_topic_regex is not None
    )


@handles(
    ApiKey.CONSUMER_GROUP_HEARTBEAT,
    refusal=refuse_with_reason,
    needs=[Permission.READ_GROUP],
    checks=[Permission.DESCRIBE_TOPIC],
)
def consumer_group_heartbeat(
    context: RequestContext, request: ConsumerGroupHeartbeatRequest
) -> None:
    """Authorize a ConsumerGroupHeartbeat request and pass it to the group coordinator. Raises
    UNSUPPORTED_VERSION if the consumer group protocol is disabled.
    """
    require_protocol(context, _PROTOCOL, GROUP_VERSION)
    caller = context.caller
    for name in request.subscribed_topic_names or ():
        caller.require(Permission.DESCRIBE_TOPIC, name)
    kind = _PendingResubscription if _resubscribes(request) else PendingResponse
    pending = kind(context, request, refuse_with_reason)
    client = client_of(context)
    context.services.groups.write(
        request.group_id,
        pending,
        lambda shard, decision, now: heartbeat(
            shard.state, request, client, pending, decision, now
        ),
    )


def _assigned_topics(member: Member) -> list[str]:
    return [
        topic.topic_name
        for assignment in (member.assignment, member.target_assignment)
        for topic in assignment.topic_partitions
    ]


_DESCRIBER: Final = Describer(DescribedGroup, Member, describe, topics_of_member=_assigned_topics)


@handles(
    ApiKey.CONSUMER_GROUP_DESCRIBE,
    refusal=_DESCRIBER.refuse,
    checks=[Permission.DESCRIBE_GROUP, Permission.DESCRIBE_TOPIC],
)
def describe_consumer_groups(
    context: RequestContext, request: ConsumerGroupDescribeRequest
) -> Steps[None]:
    """Describe the requested consumer groups. Errors are reported per group."""
    require_protocol(context, _PROTOCOL, GROUP_VERSION)
    return _DESCRIBER.answer(context, request)
