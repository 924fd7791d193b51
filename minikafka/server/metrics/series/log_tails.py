"""The metric for where the records of an idle partition end.

Transaction markers and aborted records count as lag, but many consumers never commit past those at
the end of a log. The alerts use this metric to tell such a group from one that is stuck.
"""

from __future__ import annotations

import asyncio
import logging
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from minikafka.protocol.errors import KafkaError
from minikafka.runtime.clock import real_time_s
from minikafka.runtime.slices import Steps, in_slices
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.metrics.exposition import label

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.metrics.exposition import Exposition
    from minikafka.server.replication.partition import Partition
    from minikafka.server.replication.replica_manager import ReplicaManager

_LOG = logging.getLogger("minikafka.metrics")

_SEARCH_S: Final = 0.1
"""How long the search reads batch headers after each scrape."""


@dataclass(slots=True)
class _Tail:
    """A backward search, which has found only markers and aborted records from `start` on."""

    partition: Partition
    start: int
    is_idle: bool = False
    is_complete: bool = False

    def extend(self) -> Steps[bool]:
        """Examine one more batch, and return whether the search can continue now."""
        if self.partition.retired:
            return False
        log = self.partition.log
        try:
            start = yield from log.skipped_batch_start(self.start - 1)
        except CorruptLogError:  # A consumer cannot pass the damage either.
            start = None
        except (KafkaError, OSError) as error:  # The search tries again after the next scrape.
            _LOG.debug("cannot read the end of %s: %s", log.directory, error)
            return False
        if start is None:
            self.is_complete = True
        else:
            self.start = start
        return not self.is_complete


class LogTails:
    """Searches each led partition once, when two scrapes have seen the same high watermark.

    The search has its own task, because a stalled disk must not block the scrape that reports it.
    """

    def __init__(self, replicas: ReplicaManager) -> None:
        self._replicas = replicas
        self._tails: dict[tuple[UUID, int, int, int], _Tail] = {}
        self._scraped = asyncio.Event()

    async def run(self) -> None:
        while True:
            await self._scraped.wait()
            self._scraped.clear()
            await in_slices(self._search())

    def _search(self) -> Steps[None]:
        left_s = _SEARCH_S
        for tail in self._tails.values():
            continues = tail.is_idle and not tail.is_complete
            while continues and left_s > 0:
                began_s = real_time_s()
                continues = yield from tail.extend()
                left_s -= real_time_s() - began_s
                yield
            yield

    def write(self, out: Exposition) -> Steps[None]:
        family = out.gauge(
            "minikafka_partition_records_end_offset",
            "The end of an idle partition, without trailing markers and aborted records.",
        )
        tails = {}
        for partition in list(self._replicas):
            yield
            if partition.retired or not partition.is_leader:
                continue
            if not (end := partition.high_watermark):
                continue
            key = partition.topic_id, partition.index, partition.leader_epoch, end
            tail = tails[key] = self._tails.get(key) or _Tail(partition, end)
            tail.is_idle = key in self._tails
            if tail.is_complete or tail.start < end:
                labels = f'{label("topic", partition.topic)},partition="{partition.index}"'
                family.add(tail.start, labels)
        self._tails = tails
        self._scraped.set()
