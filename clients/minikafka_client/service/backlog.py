"""Monitors the lag of a share group, and detects partitions that one unfinished record blocks.

The broker delivers only the records within a fixed window after a partition's oldest unfinished
record. Once that window is used up, later records have to wait.
"""

import asyncio
import contextlib
import logging
from collections.abc import Callable, Sequence
from math import inf
from typing import Final, NamedTuple

from minikafka_client.admin.share_groups import ShareOffset
from minikafka_client.errors import ClientError
from minikafka_client.fetched import TopicPartition
from minikafka_client.service.queue_consumer import QueueConsumer
from minikafka_client.service.work import Work

logger = logging.getLogger(__name__)

_INTERVAL_S: Final = 5.0
_SHORT_INTERVAL_S: Final = 1.5
"""The interval between inspections while a job is slow, or while records wait for no reason."""


class Progress(NamedTuple):
    """The state of a share group's partition whose start offset has not advanced since the previous
    check.

    `held` has the offsets of the records that this service is working on. `is_starved` is true if
    this service's recent fetches from the partition returned no records.
    """

    start_offset: int
    end_offset: int
    lag: int
    held: Sequence[int]
    is_starved: bool

    def is_blocked(self, window: int) -> bool:
        """Return whether the partition's oldest unfinished record keeps later records from being
        delivered.

        The broker delivers at most `window` records, counted from the oldest unfinished one.
        """
        span = self.end_offset - self.start_offset
        if span <= window or self.lag <= len(self.held):
            return False
        # A worker without a free handler does not fetch, but it can count the finished records.
        is_read = self.start_offset in self.held and span - self.lag + len(self.held) >= window
        return self.is_starved or is_read


class BacklogWatch:
    """Periodically checks the lag of a share group, and looks for blocked partitions.

    `lag` maps each partition to its lag. `blocked` has a message for each partition in which an
    unfinished record keeps later records from being delivered. Both dicts are replaced rather than
    modified, so any thread may read them.
    """

    def __init__(self, consumer: QueueConsumer, in_progress: Callable[[], Sequence[Work]]) -> None:
        self.lag: dict[TopicPartition, int] = {}
        self.blocked: dict[TopicPartition, str] = {}
        self._consumer = consumer
        self._in_progress = in_progress
        self._offsets: dict[TopicPartition, ShareOffset] = {}
        self._starved: set[TopicPartition] = set()

    async def run(self) -> None:
        now, inspected_at = asyncio.get_running_loop().time, -inf
        while True:
            since = now() - _SHORT_INTERVAL_S
            empty = self._consumer.empty_since(since)
            is_suspicious = (
                self.blocked
                or any(self.lag.get(each) for each in empty)
                or any(job.started <= since for job in self._in_progress())
            )
            if is_suspicious or now() + _SHORT_INTERVAL_S > inspected_at + _INTERVAL_S:
                inspected_at = now()
                # The consumer's own requests report the same problems.
                with contextlib.suppress(ClientError):
                    await self._inspect(empty)
            await asyncio.sleep(_SHORT_INTERVAL_S)

    async def _inspect(self, empty: set[TopicPartition]) -> None:
        consumer, earlier = self._consumer, self._offsets
        self._offsets = offsets = await consumer.backlog()
        self.lag = {partition: each.lag or 0 for partition, each in offsets.items()}
        starved, self._starved = empty & self._starved, empty
        held: dict[TopicPartition, list[int]] = {}
        for job in self._in_progress():
            held.setdefault(TopicPartition(*job.record[:2]), []).append(job.record.offset)
        stalled = {
            partition: (start, lag)
            for partition, (start, lag) in offsets.items()
            if lag and start is not None and start == earlier.get(partition, (None,))[0]
            if partition in starved or start in held.get(partition, ())
        }
        blocked = {}
        for partition, end in (await consumer.end_offsets(stalled) if stalled else {}).items():
            start, lag = stalled[partition]
            progress = Progress(start, end, lag, held.get(partition, ()), partition in starved)
            if progress.is_blocked(consumer.window):
                blocked[partition] = (
                    f"{partition.topic}-{partition.partition} is blocked by the unfinished record "
                    f"at offset {start}: the group's window (share.partition.max.record.locks) "
                    f"ends {consumer.window} records after it, and later records have to wait"
                )
                if partition not in self.blocked:
                    logger.warning("%s", blocked[partition])
        self.blocked = blocked
