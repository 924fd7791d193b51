"""Restarts the replicas that an unexpected exception has taken out of service.

Only the replica fails, and not its log directory. All replicas of a partition hold the same
records, so a bug that these trigger would otherwise stop every broker that has one directory.

The replica is assigned to the directory `FAILED` meanwhile. Below `metadata.version` 3.7-IV2 there
are no assignments, so it keeps its roles, or its directory goes offline if it had proposed an ISR
change. A failed move or repair only discards its copy. Once the copy has replaced the log, the
directories go offline, because it is unknown which of the two logs the broker is using.

If a reassignment removes a failed replica and its topic allows unclean elections, the log is set
aside, because it had no chance to save the records that the leader lacks.

See docs/design/replication.md#failed-replicas.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING

from minikafka.runtime.retries import RetryDelay
from minikafka.runtime.slices import Steps, run_in_slices

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from minikafka.protocol.types import TopicPartition
    from minikafka.server.metadata.image import PartitionImage

_LONGEST_DELAY_S = 30.0
_ELECTION_S = 5.0
"""The time that the controller gets for an election that it has postponed for one session."""


class FailedReplicas:
    """The replicas of one broker that have failed and are not served again yet.

    After a backoff, `recover` reopens a replica's log, and `start` tries to serve the replica.
    Each failure postpones unclean elections for one session, so the backoff must be able to outlast
    that. A replica that fails whenever it leads would otherwise never be replaced.
    """

    def __init__(
        self,
        recover: Callable[[TopicPartition], Steps[None]],
        start: Callable[[TopicPartition], None],
        session_timeout_ms: int,
    ) -> None:
        self._recover = recover
        self._start = start
        self._longest_delay_s = max(_LONGEST_DELAY_S, session_timeout_ms / 1000 + _ELECTION_S)
        self._partition_epochs: dict[TopicPartition, int] = {}
        self._retries: dict[TopicPartition, tuple[asyncio.TimerHandle, Steps[None]]] = {}
        self._delays: dict[TopicPartition, RetryDelay] = {}

    def __contains__(self, key: object) -> bool:
        return key in self._partition_epochs

    def __iter__(self) -> Iterator[TopicPartition]:
        return iter(self._partition_epochs)

    def add(self, key: TopicPartition, partition_epoch: int = -1) -> None:
        """Schedule a replica's restart, which also waits until the metadata has `partition_epoch`.

        A former leader must not forget an ISR change that the controller may still accept.
        """
        self._partition_epochs[key] = max(partition_epoch, self._partition_epochs.get(key, -1))
        if key not in self._retries:
            delay_s = self._delays.setdefault(key, RetryDelay(self._longest_delay_s)).next_s()
            steps = self._retry(key)
            timer = asyncio.get_running_loop().call_later(delay_s, run_in_slices, steps)
            self._retries[key] = timer, steps

    def _retry(self, key: TopicPartition) -> Steps[None]:
        yield from self._recover(key)
        del self._retries[key]
        self._start(key)

    def may_start(self, key: TopicPartition, image: PartitionImage) -> bool:
        is_current = image.partition_epoch >= self._partition_epochs.get(key, -1)
        return is_current and key not in self._retries

    def started(self, key: TopicPartition) -> None:
        self._partition_epochs.pop(key, None)

    def forget(self, key: TopicPartition) -> None:
        """Cancel the restart of a replica that has been removed from this broker."""
        self._partition_epochs.pop(key, None)
        self._delays.pop(key, None)
        if key in self._retries:
            timer, steps = self._retries.pop(key)
            timer.cancel()
            steps.close()

    def close(self) -> None:
        for key in list(self._retries):
            self.forget(key)
