"""Identifies the metadata partition and its current leader, which Raft responses include."""

from __future__ import annotations

from typing import Final, NamedTuple
from uuid import UUID

METADATA_TOPIC_ID: Final = UUID(int=1)
METADATA_PARTITION: Final = 0


class LeaderAndEpoch(NamedTuple):
    """The Raft leader and epoch that a node reports in its responses. `leader_id` is -1 if the node
    knows of no leader.

    `endpoint` is the leader's (host, port), if known.
    """

    leader_id: int
    epoch: int
    endpoint: tuple[str, int] | None = None

    def node_endpoints(self) -> list[tuple[int, str, int]]:
        """Return a list with the leader's (node id, host, port), for the NodeEndpoints field of a
        Raft response. The list is empty if the leader or its address is unknown.
        """
        if self.leader_id < 0 or self.endpoint is None:
            return []
        return [(self.leader_id, *self.endpoint)]
