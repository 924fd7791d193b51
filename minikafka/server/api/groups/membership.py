"""JoinGroup (11), SyncGroup (14), Heartbeat (12), LeaveGroup (13): members of classic groups.

A JoinGroup is answered when its generation begins, a SyncGroup when the leader has handed the
assignment in: both may wait for as long as a rebalance takes. `coordinators.group` decides.
"""

from __future__ import annotations

from minikafka.protocol.apis import ApiKey
from minikafka.protocol.errors import KafkaError
from minikafka.protocol.messages.heartbeat import HeartbeatRequest
from minikafka.protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from minikafka.protocol.messages.leave_group import LeaveGroupRequest
from minikafka.protocol.messages.sync_group import SyncGroupRequest
from minikafka.protocol.types import Struct
from minikafka.server.api.groups.group_ids import require_group_id
from minikafka.server.coordinators.group.classic.member import Client
from minikafka.server.dispatch.context import RequestContext
from minikafka.server.dispatch.coordinator_responses import PendingResponse
from minikafka.server.dispatch.handlers import handles, refuse_with_error_code
from minikafka.server.security.authorizer.rights import Right

_NULL_PROTOCOL_SINCE = 7


def refuse_join(
    context: RequestContext, request: JoinGroupRequest, error: KafkaError
) -> JoinGroupResponse:
    """The error, and the member id the client came with."""
    return JoinGroupResponse(
        error_code=int(error.code),
        protocol_name=None if context.version >= _NULL_PROTOCOL_SINCE else "",
        member_id=request.member_id,
    )


class PendingJoin(PendingResponse):
    """Fits the response to versions that have no null protocol."""

    __slots__ = ()

    def answer(self, response: Struct) -> None:
        """Send the response."""
        assert isinstance(response, JoinGroupResponse)
        if response.protocol_name is None and self._context.version < _NULL_PROTOCOL_SINCE:
            response.protocol_name = ""
        super().answer(response)


@handles(ApiKey.JOIN_GROUP, refusal=refuse_join, needs=[Right.READ_GROUP])
def join_group(context: RequestContext, request: JoinGroupRequest) -> None:
    """Join a group, or its next generation."""
    require_group_id(request.group_id)
    pending = PendingJoin(context, request, refuse_join)
    client = Client(
        context.client_id or "", f"/{context.client_host}", context.version, context.caller
    )
    context.services.groups.write(
        request.group_id,
        pending,
        lambda groups, decision, now: groups.join(request, client, pending, decision, now),
    )


@handles(ApiKey.SYNC_GROUP, needs=[Right.READ_GROUP])
def sync_group(context: RequestContext, request: SyncGroupRequest) -> None:
    """Hand in the assignment as the leader, and get the member's own part of it."""
    require_group_id(request.group_id)
    pending = PendingResponse(context, request, refuse_with_error_code)
    version = context.version
    context.services.groups.write(
        request.group_id,
        pending,
        lambda groups, decision, now: groups.sync(request, version, pending, decision, now),
    )


@handles(ApiKey.HEARTBEAT, needs=[Right.READ_GROUP])
def heartbeat(context: RequestContext, request: HeartbeatRequest) -> None:
    """Extend the member's session; the response says whether a rebalance is in progress."""
    require_group_id(request.group_id)
    pending = PendingResponse(context, request, refuse_with_error_code)
    context.services.groups.write(
        request.group_id,
        pending,
        lambda groups, decision, now: groups.heartbeat(request, pending, decision, now),
    )


@handles(ApiKey.LEAVE_GROUP, needs=[Right.READ_GROUP])
def leave_group(context: RequestContext, request: LeaveGroupRequest) -> None:
    """Leave, or be taken out by an administrator."""
    require_group_id(request.group_id)
    pending = PendingResponse(context, request, refuse_with_error_code)
    version = context.version
    context.services.groups.write(
        request.group_id,
        pending,
        lambda groups, decision, now: groups.leave(request, version, pending, decision, now),
    )
