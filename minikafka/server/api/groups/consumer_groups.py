"""ConsumerGroupHeartbeat (68, v0-1), ConsumerGroupDescribe (69, v0-1): consumer groups (KIP-848).

They need the feature `group.version`, and `consumer` among the protocols that the broker offers.
`coordinators.group` decides.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.consumer_group_describe import (
    ConsumerGroupDescribeRequest,
    DescribedGroup,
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
from minikafka.server.security.authorizer.rights import Right

if TYPE_CHECKING:
    from minikafka.protocol.types import Struct

_PROTOCOL = "consumer"
RESUBSCRIPTION_LINGER_S = 0.025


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
    refusal=refuse_with_reason,
    needs=[Right.READ_GROUP],
    checks=[Right.DESCRIBE_TOPIC],
)
def consumer_group_heartbeat(
    context: RequestContext, request: ConsumerGroupHeartbeatRequest
) -> None:
    """Join, go on, acknowledge what was given and taken, leave."""
    require_protocol(context, _PROTOCOL, GROUP_VERSION)
    caller = context.caller
    for name in request.subscribed_topic_names or ():
        caller.require(Right.DESCRIBE_TOPIC, name)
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


def _assigned_topics(group: DescribedGroup) -> list[str]:
    """Those that a member has, or is to get."""
    return [
        topic.topic_name
        for member in group.members
        for assignment in (member.assignment, member.target_assignment)
        for topic in assignment.topic_partitions
    ]


_DESCRIBER: Final = Describer(DescribedGroup, describe, _assigned_topics)


@handles(
    ApiKey.CONSUMER_GROUP_DESCRIBE,
    refusal=_DESCRIBER.refuse,
    checks=[Right.DESCRIBE_GROUP, Right.DESCRIBE_TOPIC],
)
def describe_consumer_groups(
    context: RequestContext, request: ConsumerGroupDescribeRequest
) -> Steps[None]:
    """Each group by itself."""
    require_protocol(context, _PROTOCOL, GROUP_VERSION)
    return _DESCRIBER.answer(context, request)
