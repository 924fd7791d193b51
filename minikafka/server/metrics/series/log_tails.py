"""The metric for where the records of an idle partition end.

Transaction markers and aborted records count as lag, but many consumers never commit past those at
the end of a log. The alerts use this metric to tell such a group from one that is stuck.
"""

from __future__ import annotations

import logging
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final

from minikafka.protocol.errors import KafkaError
from minikafka.runtime.clock import real_time_s
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.metrics.exposition import label

if TYPE_CHECKING:
    from uuid import UUID

    from minikafka.server.log.partition_log import PartitionLog
    from minikafka.server.metrics.exposition import Exposition
    from minikafka.server.replication.replica_manager import ReplicaManager

_LOG = logging.getLogger("minikafka.metrics")

_SEARCH_S: Final = 0.1
"""How long one scrape reads batch headers. The next scrape continues the search."""


@dataclass(slots=True)
class _Tail:
    """A backward search, which has found only markers and aborted records from `start` on."""

    start: int
    is_complete: bool = False

    def extend(self, log: PartitionLog) -> Steps[None]:
        start = None
        try:
            start = yield from log.skipped_batch_start(self.start - 1)
        except (KafkaError, CorruptLogError, OSError) as error:  # Fetches handle these failures.
            _LOG.debug("cannot read the end of %s: %s", log.directory, error)
        if start is None:
            self.is_complete = True
        else:
            self.start = start


class LogTails:
    """Searches each led partition once, when two scrapes have seen the same high watermark."""

    def __init__(self, replicas: ReplicaManager) -> None:
        self._replicas = replicas
        self._tails: dict[tuple[UUID, int, int, int], _Tail] = {}

    def write(self, out: Exposition) -> Steps[None]:
        family = out.gauge(
            "minikafka_partition_records_end_offset",
            "The offset from which an idle partition has only markers and aborted records.",
        )
        tails, left_s = {}, _SEARCH_S
        for partition in list(self._replicas):
            yield
            if partition.retired or not partition.is_leader:
                continue
            end = partition.high_watermark
            key = partition.topic_id, partition.index, partition.leader_epoch, end
            tail = tails[key] = self._tails.get(key) or _Tail(end)
            while key in self._tails and left_s > 0 and not (tail.is_complete or partition.retired):
                began_s = real_time_s()
                yield from tail.extend(partition.log)
                left_s -= real_time_s() - began_s
                yield
            if tail.start < end:
                labels = f'{label("topic", partition.topic)},partition="{partition.index}"'
                family.add(tail.start, labels)
        self._tails = tails
