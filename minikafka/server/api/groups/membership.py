"""Handlers of JoinGroup (key 11), SyncGroup (key 14), Heartbeat (key 12) and LeaveGroup (key 13).

Members of classic groups use these APIs. The coordinator answers JoinGroup when the new generation
starts, and SyncGroup when the group leader has sent the assignment, so both can wait for a whole
rebalance. The logic behind them is in `coordinators.group`.
"""

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.protocol.hosts import java_address
from minikafka.protocol.messages.heartbeat import HeartbeatRequest
from minikafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from minikafka.protocol.messages.leave_group import LeaveGroupRequest
from minikafka.protocol.messages.sync_group import SyncGroupRequest
from minikafka.protocol.types import Message, Struct
from minikafka.server.api.groups.group_ids import require_group_id
from minikafka.server.coordinators.group.classic import joining, membership, syncing
from minikafka.server.coordinators.group.classic.member import Client
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.coordinator_responses import PendingResponse
from minikafka.server.dispatch.handlers import handles, refuse_with_error_code
from minikafka.server.security.authorizer.permissions import Permission

_NULL_PROTOCOL_SINCE = 7
_INSTEAD_OF_LOADING = {
    ApiKey.HEARTBEAT: ErrorCode.NONE,  # Every session starts anew once the group is loaded.
    ApiKey.SYNC_GROUP: ErrorCode.REBALANCE_IN_PROGRESS,  # The member must join again.
}


def refuse_join(
    context: RequestContext, request: JoinGroupRequest, error: KafkaError
) -> JoinGroupResponse:
    """Build a JoinGroup error response that echoes the member id of the request."""
    return JoinGroupResponse(
        error_code=int(error.code),
        protocol_name=None if context.version >= _NULL_PROTOCOL_SINCE else "",
        member_id=request.member_id,
    )


def refuse_member(context: RequestContext, request: Message, error: KafkaError) -> Message:
    """Build the response to a Heartbeat or SyncGroup request that the coordinator has failed.

    Clients do not expect COORDINATOR_LOAD_IN_PROGRESS in these responses, and it ends a consumer of
    aiokafka, so it is replaced.
    """
    if error.code is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
        error = KafkaError(_INSTEAD_OF_LOADING[ApiKey(context.api_key)])
    return refuse_with_error_code(context, request, error)


class PendingJoin(PendingResponse):
    """A pending JoinGroup response. Before v7, a null protocol name is sent as an empty string."""

    __slots__ = ()

    def answer(self, response: Struct) -> None:
        assert isinstance(response, JoinGroupResponse)
        if response.protocol_name is None and self._context.version < _NULL_PROTOCOL_SINCE:
            response.protocol_name = ""
        super().answer(response)


@handles(ApiKey.JOIN_GROUP, refusal=refuse_join, needs=[Permission.READ_GROUP])
def join_group(context: RequestContext, request: JoinGroupRequest) -> None:
    """Add a member to a group, or let an existing member join the group's next generation."""
    require_group_id(request.group_id)
    pending = PendingJoin(context, request, refuse_join)
    client = Client(
        context.client_id or "",
        f"/{java_address(context.client_host)}",
        context.version,
        context.caller,
    )
    context.services.groups.write(
        request.group_id,
        pending,
        lambda groups, decision, now: joining.join(
            groups.state, request, client, pending, decision, now
        ),
    )


@handles(ApiKey.SYNC_GROUP, needs=[Permission.READ_GROUP])
def sync_group(context: RequestContext, request: SyncGroupRequest) -> None:
    """Handle SyncGroup, which returns a group member's partition assignment. The response waits
    until the group leader has sent the assignments of all members.
    """
    require_group_id(request.group_id)
    pending = PendingResponse(context, request, refuse_member)
    version = context.version
    context.services.groups.write(
        request.group_id,
        pending,
        lambda groups, decision, now: syncing.sync(
            groups.state, request, version, pending, decision, now
        ),
    )


@handles(ApiKey.HEARTBEAT, needs=[Permission.READ_GROUP])
def heartbeat(context: RequestContext, request: HeartbeatRequest) -> None:
    """Handle the Heartbeat request of a classic group member: extend the member's session and
    report whether a rebalance is in progress.
    """
    require_group_id(request.group_id)
    pending = PendingResponse(context, request, refuse_member)
    context.services.groups.write(
        request.group_id,
        pending,
        lambda groups, decision, now: membership.heartbeat(
            groups.state, request, pending, decision, now
        ),
    )


@handles(ApiKey.LEAVE_GROUP, needs=[Permission.READ_GROUP])
def leave_group(context: RequestContext, request: LeaveGroupRequest) -> None:
    """Remove members from a group. The members themselves or an administrator send this request."""
    require_group_id(request.group_id)
    pending = PendingResponse(context, request, refuse_with_error_code)
    version = context.version
    context.services.groups.write(
        request.group_id,
        pending,
        lambda groups, decision, now: membership.leave(
            groups.state, request, version, pending, decision, now
        ),
    )
