"""Spreads the creation of many logs over turns of the event loop.

A log costs about 0.3 ms, several on a busy disk. Until its turn has come a partition is answered
NOT_LEADER_OR_FOLLOWER, as by a Kafka broker that has not caught up with its metadata.
"""

import asyncio
from collections import OrderedDict
from collections.abc import Callable

from minikafka.protocol.types import TopicPartition
from minikafka.runtime.clock import WallClock

LOGS_AT_ONCE = 8
"""So many logs of a small change exist before it is acknowledged, however slow the disk is."""
LOGS_PER_TURN = 64
MIN_TURN_MS = 1
MAX_TURN_MS = 10


class LogCreationQueue:
    """Calls `create` for the replicas in `waiting`, in order; the owner adds and removes them."""

    def __init__(self, wall_clock: WallClock, create: Callable[[str, int], None]) -> None:
        self.waiting: OrderedDict[TopicPartition, None] = OrderedDict()
        self._now_ms = wall_clock.now_ms
        self._create = create
        self._is_scheduled = False

    def run(self) -> None:
        """Begin with what has been added: at once if that is little, else in the next turn."""
        if len(self.waiting) <= LOGS_PER_TURN:
            self._create_some(LOGS_AT_ONCE, MAX_TURN_MS)
        self._schedule(0)

    def _schedule(self, last_pause_ms: int) -> None:
        if self.waiting and not self._is_scheduled:
            self._is_scheduled = True
            asyncio.get_running_loop().call_soon(self._turn, self._now_ms(), last_pause_ms)

    def _turn(self, scheduled_ms: int, last_pause_ms: int) -> None:
        self._is_scheduled = False
        pause_ms = self._now_ms() - scheduled_ms
        # While others keep the loop busy turn after turn, take as much time as they do.
        self._create_some(1, max(MIN_TURN_MS, min(pause_ms, last_pause_ms, MAX_TURN_MS)))
        self._schedule(pause_ms)

    def _create_some(self, at_least: int, duration_ms: int) -> None:
        until_ms = self._now_ms() + duration_ms
        for count in range(LOGS_PER_TURN):
            if not self.waiting or (count >= at_least and self._now_ms() >= until_ms):
                return
            key, _ = self.waiting.popitem(last=False)
            self._create(*key)
