"""Remembers when this node last heard from the node that most recently led the quorum.

See docs/design/quorum.md#vanished-brokers.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from minikafka.protocol.messages.begin_quorum_epoch import BeginQuorumEpochRequest
from minikafka.protocol.messages.end_quorum_epoch import EndQuorumEpochRequest
from minikafka.protocol.messages.fetch import FetchRequest
from minikafka.protocol.messages.fetch_snapshot import FetchSnapshotRequest
from minikafka.protocol.messages.vote import VoteRequest
from minikafka.server.raft_core.events import RequestReceived, ResponseReceived
from minikafka.server.raft_core.fetch_messages import fetching_replica

if TYPE_CHECKING:
    from minikafka.server.raft_core.events import Event
    from minikafka.server.raft_core.node import RaftNode


class LastLeader(NamedTuple):
    """The most recent leader other than this node, and the time of its latest Raft message."""

    node_id: int = -1
    contact_ms: int = 0

    def after(self, event: Event, node: RaftNode, now_ms: int) -> LastLeader:
        """Return the state after `node` has received an event."""
        if node.leader_id not in (-1, node.node_id, self.node_id):
            return LastLeader(node.leader_id, now_ms)
        return LastLeader(self.node_id, now_ms) if _sender_id(event) == self.node_id else self


def _sender_id(event: Event) -> int | None:
    if isinstance(event, ResponseReceived):
        return event.node_id
    match event.request if isinstance(event, RequestReceived) else None:
        case FetchRequest() as request:
            return fetching_replica(request)[0]
        case FetchSnapshotRequest() as request:
            return request.replica_id
        case VoteRequest() as request:
            return request.topics[0].partitions[0].replica_id
        case BeginQuorumEpochRequest() | EndQuorumEpochRequest() as request:
            return request.topics[0].partitions[0].leader_id
        case _:
            return None
