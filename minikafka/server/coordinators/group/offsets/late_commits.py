"""Notices an OffsetCommit request that its member may have repeated, and followed with others.

TCP can deliver a request from an abandoned connection after its successors, and it would then
restore an old offset. The check is that of docs/design/coordinators.md#late-endtxn-requests.
"""

from minikafka.protocol.messages.offset_commit import OffsetCommitRequest
from minikafka.server.coordinators.group.state import GroupsState

UNCHECKED = -1
"""Replaces the connection number of a member that uses several connections."""


def is_overtaken(state: GroupsState, request: OffsetCommitRequest, number: int) -> bool:
    """Return whether the request's member has committed on a newer connection than `number`."""
    group = state.find_any(request.group_id)
    return group is not None and number < group.commit_connections.get(request.member_id, UNCHECKED)


def remember(state: GroupsState, request: OffsetCommitRequest, number: int) -> None:
    """Record that `request` was accepted on the connection `number`, which may be `UNCHECKED`."""
    group = state.find_any(request.group_id)
    if group is None or request.member_id not in group.members:
        return
    known = group.commit_connections
    if known.get(request.member_id) != UNCHECKED:
        known[request.member_id] = number
    if len(known) > 2 * len(group.members):
        group.commit_connections = {key: known[key] for key in known if key in group.members}
