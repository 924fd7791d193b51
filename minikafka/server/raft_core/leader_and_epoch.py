"""Identifies the metadata partition and its current leader, which Raft responses include."""

from __future__ import annotations

from typing import Final, NamedTuple
from uuid import UUID

METADATA_TOPIC_ID: Final = UUID(int=1)
METADATA_PARTITION: Final = 0


class LeaderAndEpoch(NamedTuple):
    """The responding node's epoch and the leader of that epoch, or -1 if no leader is known.

    `endpoint` is the leader's (host, port), if known.
    """

    leader_id: int
    epoch: int
    endpoint: tuple[str, int] | None = None

    def node_endpoints(self) -> list[tuple[int, str, int]]:
        """Return the leader as a list of (node id, host, port) for a response's NodeEndpoints."""
        if self.leader_id < 0 or self.endpoint is None:
            return []
        return [(self.leader_id, *self.endpoint)]
