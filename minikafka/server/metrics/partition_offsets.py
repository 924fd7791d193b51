"""Collects the log start and end offsets that are needed to compute consumer lag.

A group's coordinator is rarely the leader of the partitions that the group consumes. Each scrape
therefore sends ListOffsets requests to the other brokers on the inter-broker listener. Offsets that
do not arrive in time are treated as unknown.
"""

from __future__ import annotations

import asyncio
import logging
from array import array
from bisect import bisect_right
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Final

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopic,
)
from minikafka.runtime.slices import Steps
from minikafka.server.replication.loop_time import loop_time_ms

if TYPE_CHECKING:
    from collections.abc import Mapping
    from uuid import UUID

    from minikafka.server.broker_services.node_services import BrokerServices

_LOG = logging.getLogger("minikafka.metrics")

_ANSWER_TIMEOUT_S: Final = 2.0
"""How long a scrape waits for other brokers to report their offsets. This is well below
Prometheus's scrape timeout of 10 seconds.
"""
_PARTITIONS_PER_REQUEST: Final = 200
"""The limit on the size of one ListOffsets request, chosen so that the request blocks the receiving
broker for only a few milliseconds.
"""
_MARKS_MAX: Final = 64
_CONSUMER: Final = -1
LATEST: Final = -1
EARLIEST: Final = -2


class OffsetHistory:
    """Records the offsets that successive metrics scrapes have observed for one partition, and when
    each offset was first observed. A history holds either end offsets or log start offsets.
    """

    __slots__ = ("_offsets", "_seen_ms", "is_current", "topic_id")

    def __init__(self, topic_id: UUID) -> None:
        self.topic_id = topic_id
        self.is_current = False
        """Whether the latest offset was obtained during the current scrape."""
        self._offsets = array("q")
        self._seen_ms = array("q")

    @property
    def offset(self) -> int:
        return self._offsets[-1]

    def add(self, offset: int, now_ms: int) -> None:
        """Record that the partition had this offset at the time `now_ms`. Older observations are
        thinned out to limit memory use.
        """
        offsets, seen_ms = self._offsets, self._seen_ms
        self.is_current = True
        if offsets and offset <= offsets[-1]:
            # The offset can decrease after an unclean election.
            first = bisect_right(offsets, offset - 1)
            offsets[first] = offset
            del offsets[first + 1 :], seen_ms[first + 1 :]
            return
        if len(offsets) >= _MARKS_MAX:
            del offsets[1 : _MARKS_MAX // 2 : 2], seen_ms[1 : _MARKS_MAX // 2 : 2]
        offsets.append(offset)
        seen_ms.append(now_ms)

    def lag(self, offset: int) -> int:
        """Return how far a consumer at `offset` is behind the partition's last observed end offset.

        The result is never negative, although a committed offset can be newer than that
        observation.
        """
        return max(0, self.offset - offset)

    def lag_ms(self, offset: int, now_ms: int) -> int:
        """Return the number of milliseconds since a metrics scrape first observed that the record
        at `offset` exists. Return 0 if no scrape has observed that record.
        """
        first = bisect_right(self._offsets, offset)
        return now_ms - self._seen_ms[first] if first < len(self._offsets) else 0


class PartitionOffsets:
    """Tracks the start or end offsets of the partitions for which this broker reports the lag of
    consumer groups or share groups.
    """

    def __init__(self, services: BrokerServices, timestamp: int) -> None:
        """Create a tracker of partition offsets. Pass LATEST as `timestamp` to track high
        watermarks, or EARLIEST to track log start offsets.
        """
        self._services = services
        self._timestamp = timestamp
        self._histories: dict[tuple[str, int], OffsetHistory] = {}
        self._pending: dict[int, list[tuple[str, int]]] = {}
        """Maps each leader to the partitions whose offsets still have to be requested from it. A
        leader's entry is removed when its requests have finished or failed.
        """
        self._answered = asyncio.Event()
        self._deadline_s = 0.0
        self._was_denied = False

    def get(self, topic: str, index: int) -> OffsetHistory | None:
        """Return the offsets that have been observed for a partition, or None if the current
        metrics scrape did not obtain the partition's offset.
        """
        history = self._histories.get((topic, index))
        return history if history is not None and history.is_current else None

    def request_offsets(self, wanted: Mapping[str, set[int]]) -> Steps[None]:
        """Start fetching the offsets of the `wanted` partitions from their leaders, and forget the
        recorded offsets of all other partitions.

        This generator yields after each small step, so that the caller can let other requests run.
        """
        services, before = self._services, self._histories
        self._histories, self._pending = {}, {}
        histories, pending = self._histories, self._pending
        for name, indexes in wanted.items():
            for index in indexes:
                yield
                key, topic = (name, index), services.image.topics.get(name)
                if topic is None or index not in topic.partitions:
                    continue
                history = before.get(key)
                if history is None or history.topic_id != topic.topic_id:
                    history = OffsetHistory(topic.topic_id)
                histories[key], history.is_current = history, False
                leader = topic.partitions[index].leader
                if leader == services.node_id:
                    self._read_own(name, index, history)
                elif leader >= 0:
                    pending.setdefault(leader, []).append(key)
        self._answered.clear()
        self._deadline_s = services.loop.time() + _ANSWER_TIMEOUT_S
        for leader in list(pending):
            self._ask_next(pending, leader)
            yield

    def _read_own(self, topic: str, index: int, history: OffsetHistory) -> None:
        own = self._services.replicas.find(topic, history.topic_id, index)
        if own is not None:
            offset = own.high_watermark if self._timestamp == LATEST else own.log.log_start_offset
            history.add(offset, loop_time_ms())

    async def wait_for_responses(self) -> None:
        """Wait until the other brokers have responded to this broker's ListOffsets requests, or
        until two seconds after the requests were sent. Late responses are ignored.
        """
        if self._pending:
            with suppress(TimeoutError):
                async with asyncio.timeout_at(self._deadline_s):
                    await self._answered.wait()
        self._pending = {}

    def _ask_next(self, pending: dict[int, list[tuple[str, int]]], leader: int) -> None:
        topics: dict[str, list[ListOffsetsPartition]] = {}
        for name, index in pending[leader][-_PARTITIONS_PER_REQUEST:]:
            wanted = ListOffsetsPartition(partition_index=index, timestamp=self._timestamp)
            topics.setdefault(name, []).append(wanted)
        del pending[leader][-_PARTITIONS_PER_REQUEST:]
        request = ListOffsetsRequest(
            replica_id=_CONSUMER,
            topics=[ListOffsetsTopic(name=name, partitions=each) for name, each in topics.items()],
        )
        self._services.channels.send(leader, request, partial(self._received, pending, leader))

    def _received(
        self, pending: dict[int, list[tuple[str, int]]], leader: int, response: object
    ) -> None:
        if pending is not self._pending:
            return
        if isinstance(response, ListOffsetsResponse):
            self._take(response)
            if pending[leader]:
                self._ask_next(pending, leader)
                return
        del pending[leader]
        if not pending:
            self._answered.set()

    def _take(self, response: ListOffsetsResponse) -> None:
        now_ms = loop_time_ms()
        for topic in response.topics:
            for found in topic.partitions:
                history = self._histories.get((topic.name, found.partition_index))
                if history is not None and not found.error_code:
                    history.add(found.offset, now_ms)
                elif found.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
                    self._warn_of_denial()

    def _warn_of_denial(self) -> None:
        if not self._was_denied:
            _LOG.warning(
                "consumer lag metrics are incomplete: this broker's principal on the inter-broker "
                "listener must be in super.users, or have the DESCRIBE permission on the topics"
            )
        self._was_denied = True
