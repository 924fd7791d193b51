"""Handlers of ShareGroupHeartbeat (key 76, v1) and ShareGroupDescribe (key 77, v1).

These APIs (KIP-932) require the feature `share.version`. The logic behind them is in
`coordinators.group.share`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.messages.share_group_describe import (
    DescribedGroup,
    Member,
    ShareGroupDescribeRequest,
)
from minikafka.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest
from minikafka.runtime.slices import Steps
from minikafka.server.api.groups.modern_groups import Describer, client_of, refuse_with_reason
from minikafka.server.coordinators.group.share.descriptions import describe
from minikafka.server.coordinators.group.share.heartbeat import heartbeat
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.coordinator_responses import PendingResponse
from minikafka.server.dispatch.handlers import handles
from minikafka.server.metadata.features import SHARE_VERSION, require_feature
from minikafka.server.security.authorizer.permissions import Permission

if TYPE_CHECKING:
    from minikafka.server.coordinators.decision import CurrentTime, Decision
    from minikafka.server.coordinators.group.coordinator_shard import GroupCoordinatorShard


@handles(
    ApiKey.SHARE_GROUP_HEARTBEAT,
    refusal=refuse_with_reason,
    needs=[Permission.READ_GROUP],
    checks=[Permission.DESCRIBE_TOPIC],
)
def share_group_heartbeat(context: RequestContext, request: ShareGroupHeartbeatRequest) -> None:
    """Authorize a ShareGroupHeartbeat request and pass it to the group coordinator.

    A partition is assigned to a member only after the share coordinator has initialized the group's
    state for that partition.
    """
    services = context.services
    require_feature(services.image.features, SHARE_VERSION)
    for name in request.subscribed_topic_names or ():
        context.caller.require(Permission.DESCRIBE_TOPIC, name)
    pending = PendingResponse(context, request, refuse_with_reason)

    def decide(shard: GroupCoordinatorShard, decision: Decision, now: CurrentTime) -> None:
        if heartbeat(shard.state, request, client_of(context), pending, decision, now):
            services.share_group_states.initialize_soon(request.group_id)

    services.groups.write(request.group_id, pending, decide)


def _assigned_topics(member: Member) -> list[str]:
    return [topic.topic_name for topic in member.assignment.topic_partitions]


_DESCRIBER: Final = Describer(DescribedGroup, Member, describe, topics_of_member=_assigned_topics)


@handles(
    ApiKey.SHARE_GROUP_DESCRIBE,
    refusal=_DESCRIBER.refuse,
    checks=[Permission.DESCRIBE_GROUP, Permission.DESCRIBE_TOPIC],
)
def describe_share_groups(
    context: RequestContext, request: ShareGroupDescribeRequest
) -> Steps[None]:
    """Describe the requested share groups. Errors are reported per group."""
    require_feature(context.services.image.features, SHARE_VERSION)
    return _DESCRIBER.answer(context, request)
