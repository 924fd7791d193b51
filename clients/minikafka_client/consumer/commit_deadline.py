"""The time limit of one offset commit."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from minikafka_client.cluster import Cluster
from minikafka_client.errors import Timeout
from minikafka_client.group_coordinator import GroupCoordinator


class CommitDeadline:
    """A deadline that moves, by at most `grace_s`, while the member waits for its group.

    A commit cannot be sent during JoinGroup, which lasts as long as the slowest member's job.
    """

    def __init__(
        self, cluster: Cluster, coordinator: GroupCoordinator, at: float, grace_s: float
    ) -> None:
        self._cluster = cluster
        self._coordinator = coordinator
        self._earliest = at
        self._grace_s = grace_s
        self._rejoining_s = coordinator.rejoining_s

    @property
    def at(self) -> float:
        """The event loop time of the deadline, unless the member has to wait again."""
        waited_s = self._coordinator.rejoining_s - self._rejoining_s
        return self._earliest + min(waited_s, self._grace_s)

    @asynccontextmanager
    async def waiting_for(self, obstacle: str) -> AsyncIterator[None]:
        """Limit a wait that a rebalance can prolong. Raise Timeout if the time runs out."""
        coordinator = self._coordinator
        limit = self._earliest + self._grace_s if coordinator.generation >= 0 else self.at
        try:
            async with asyncio.timeout_at(limit):
                yield
        except TimeoutError:
            text = f"group {coordinator.group_id}: the commit is still waiting for {obstacle}"
            raise Timeout(self._cluster.explain(text)) from None
