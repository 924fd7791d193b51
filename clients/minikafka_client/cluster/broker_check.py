"""Finds out that a broker has been cut off from the rest of its cluster.

Such a broker still answers its clients, and still believes that it is a leader or a coordinator.
Only the other brokers know that it has been fenced. A client therefore asks several brokers in turn
for the list of brokers, and disconnects from any broker that is no longer listed. That starts
the usual search for leaders and coordinators, so one rule serves all clients.
"""

import asyncio
from collections.abc import Callable, Coroutine, Mapping
from random import Random
from typing import Final

from minikafka_client.cluster.connections import Connections
from minikafka_client.cluster.lifetime import Lifetime
from minikafka_client.cluster.metadata import Node

_INTERVAL_S: Final = 5.0
_BROKERS_ASKED: Final = 3


class BrokerCheck:
    """Calls `list_brokers` with one broker's id after another, while the client is in use."""

    def __init__(
        self,
        nodes: Mapping[int, Node],
        connections: Connections,
        lifetime: Lifetime,
        random: Random,
        list_brokers: Callable[[int], Coroutine[None, None, None]],
    ) -> None:
        self._nodes = nodes
        self._connections = connections
        self._lifetime = lifetime
        self._random = random
        self._list_brokers = list_brokers
        self._checks: dict[int, asyncio.Task[None]] = {}
        """The latest check of each broker that takes part, in the order in which they started."""
        self._timer: asyncio.TimerHandle | None = None

    def note_activity(self) -> None:
        """Schedule a check, unless one is scheduled already."""
        if self._timer is None and len(self._nodes) > 1:
            self._timer = asyncio.get_running_loop().call_later(_INTERVAL_S, self._check)

    def check_at(self, node_id: int) -> asyncio.Task[None]:
        """Ask one broker now, in addition to the scheduled checks. May raise Closed."""
        return self._lifetime.spawn(self._list_brokers(node_id), "brokers")

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _check(self) -> None:
        self._timer = None
        if self._lifetime.closed:
            return
        if self._connections.is_waiting:
            self.note_activity()
        if (node_id := self._next_broker()) is not None:
            self._checks.pop(node_id, None)
            self._checks[node_id] = self._lifetime.spawn(self._list_brokers(node_id), "brokers")

    def _next_broker(self) -> int | None:
        self._checks = {each: task for each, task in self._checks.items() if each in self._nodes}
        others = [each for each in self._nodes if each not in self._checks]
        if others and len(self._checks) < _BROKERS_ASKED:
            return self._random.choice(list(filter(self._connections.connected, others)) or others)
        return next((each for each, task in self._checks.items() if task.done()), None)
