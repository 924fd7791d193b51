"""The partition that the quorum replicates, and who leads it: a part of every response."""

from __future__ import annotations

from typing import Final, NamedTuple
from uuid import UUID

METADATA_TOPIC_ID: Final = UUID(int=1)
METADATA_PARTITION: Final = 0


class LeaderAndEpoch(NamedTuple):
    """The epoch of the node that responds, and its leader, -1 if it knows none.

    `endpoint` is (host, port) of the leader, if known.
    """

    leader_id: int
    epoch: int
    endpoint: tuple[str, int] | None = None

    def node_endpoints(self) -> list[tuple[int, str, int]]:
        """(node id, host, port) for the field NodeEndpoints of a response."""
        if self.leader_id < 0 or self.endpoint is None:
            return []
        return [(self.leader_id, *self.endpoint)]
