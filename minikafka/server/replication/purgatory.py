"""Purgatory: requests that wait for a partition to change, or for their deadline.

A Fetch below its `min.bytes` and a Produce with acks=all wait here. Nothing polls: whoever changes
a partition calls `appended`, `committed`, `deleted` or `changed`. The requests that watch it are
then tried again, once in the next turn of the loop however many appends this turn brought. A
request that fails is answered with the error and does not affect the others.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping
from typing import Any

from minikafka.protocol.errors import ErrorCode, KafkaError
from minikafka.server.replication.delayed_operation import DelayedOperation
from minikafka.server.replication.partition import Partition

logger = logging.getLogger("minikafka.replicas")


class Purgatory:
    """Parked requests of one broker: who to try again, and when their time is up."""

    __slots__ = ("_due", "_loop", "_timers")

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._due: dict[DelayedOperation, None] = {}
        self._timers: dict[DelayedOperation, asyncio.TimerHandle] = {}

    def __len__(self) -> int:
        return len(self._timers)

    def park(self, operation: DelayedOperation, wait_ms: int) -> None:
        """Keep `operation` until it is released; `expire` is called after `wait_ms`."""
        # uvloop counts whole milliseconds and a timer below one runs at once.
        seconds = max(wait_ms, 1) / 1000
        self._timers[operation] = self._loop.call_later(seconds, self._expire, operation)

    def release(self, operation: DelayedOperation) -> None:
        """`operation` has been answered, or its connection is gone."""
        timer = self._timers.pop(operation, None)
        if timer is not None:
            timer.cancel()

    def expire_now(self, operation: DelayedOperation) -> None:
        """Let `operation` expire at once."""
        timer = self._timers.get(operation)
        if timer is not None:
            timer.cancel()
            self.park(operation, 0)

    def changed(self, partition: Partition) -> None:
        """Leadership or log start of `partition` moved: whoever waits for it must know."""
        self.wake(partition.replica_watchers)
        self.deleted(partition)
        self.committed(partition)

    def appended(self, partition: Partition) -> None:
        """`partition` has new records: for its followers, and for others if they count already."""
        if partition.replica_watchers:
            self.wake(partition.replica_watchers)
        elif not partition.watchers and not partition.waiting_produces:
            return
        if partition.high_watermark == partition.log.log_end_offset:
            self.committed(partition)

    def committed(self, partition: Partition) -> None:
        """The high watermark or last stable offset moved.

        Followers learn of it with the next answer that they get anyway.
        """
        for partitions, fetch in partition.replica_watchers.items():
            partitions.changed(fetch)
        if partition.watchers:
            self.wake(partition.watchers)
        for operation in partition.waiting_produces:
            self._try_soon(operation)

    def deleted(self, partition: Partition) -> None:
        """A follower may have given up records, too."""
        for operation in partition.waiting_deletions:
            self._try_soon(operation)

    def wake(self, watchers: Mapping[Any, Any]) -> None:
        """Tell each watcher that its entry has `changed`, and try what it has `waiting`."""
        for partitions, fetch in watchers.items():
            partitions.changed(fetch)
            if partitions.waiting is not None:
                self._try_soon(partitions.waiting)

    def expire_all(self) -> None:
        """The broker stops: answer everything that waits."""
        for operation in list(self._timers):
            self._expire(operation)

    def _try_soon(self, operation: DelayedOperation) -> None:
        if not self._due:
            self._loop.call_soon(self._try)
        self._due[operation] = None

    def _try(self) -> None:
        due, self._due = self._due, {}
        # The last ones first: answers leave in the order of the requests, so those of one
        # connection are all ready when the first one is, and leave with it in one write.
        for operation in reversed(due):
            if operation in self._timers:
                try:
                    operation.try_complete()
                except Exception as error:  # noqa: BLE001 -- supervision: it owns its requests
                    _fail(operation, error)

    def _expire(self, operation: DelayedOperation) -> None:
        if operation in self._timers:
            self.release(operation)
            try:
                operation.expire()
            except Exception as error:  # noqa: BLE001 -- supervision: it owns its requests
                _fail(operation, error)


def _fail(operation: DelayedOperation, error: Exception) -> None:
    if not isinstance(error, KafkaError):
        logger.error("%s failed", type(operation).__name__, exc_info=error)
        error = KafkaError(ErrorCode.UNKNOWN_SERVER_ERROR)
    operation.fail(error)
