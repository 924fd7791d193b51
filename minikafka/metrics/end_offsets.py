"""The end offsets that the lag of groups is measured against, and when each was first seen.

A group's coordinator is seldom the leader of its partitions. So a scrape asks the other brokers
with ListOffsets, on the inter-broker listener. What they do not tell in time is unknown.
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
from minikafka.replication.loop_time import loop_time_ms

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from uuid import UUID

    from minikafka.services.node_services import BrokerServices

_LOG = logging.getLogger("minikafka.metrics")

_ANSWER_TIMEOUT_S: Final = 2.0
"""Well below the 10 s after which Prometheus gives a scrape up."""
_PARTITIONS_PER_REQUEST: Final = 200
"""So many hold the other broker for a few milliseconds."""
_MARKS_MAX: Final = 64
_CONSUMER: Final = -1
_LATEST: Final = -1


class EndOffsetHistory:
    """The ends of a partition at which scrapes have found it, each with the time of the first."""

    __slots__ = ("_ends", "_seen_ms", "is_current", "topic_id")

    def __init__(self, topic_id: UUID) -> None:
        self.topic_id = topic_id
        self.is_current = False
        """Whether the last end is of this scrape."""
        self._ends = array("q")
        self._seen_ms = array("q")

    def add(self, end_offset: int, now_ms: int) -> None:
        """The high watermark is here now. Older marks grow sparse."""
        ends, seen_ms = self._ends, self._seen_ms
        self.is_current = True
        if ends and end_offset <= ends[-1]:
            first = bisect_right(ends, end_offset - 1)  # below the last after an unclean election
            ends[first] = end_offset
            del ends[first + 1 :], seen_ms[first + 1 :]
            return
        if len(ends) >= _MARKS_MAX:
            del ends[1 : _MARKS_MAX // 2 : 2], seen_ms[1 : _MARKS_MAX // 2 : 2]
        ends.append(end_offset)
        seen_ms.append(now_ms)

    def lag(self, offset: int) -> int:
        """Never negative: a commit may be newer than the end that was asked for."""
        return max(0, self._ends[-1] - offset)

    def lag_ms(self, offset: int, now_ms: int) -> int:
        """For how long the record at `offset` is known to have waited."""
        first = bisect_right(self._ends, offset)
        return now_ms - self._seen_ms[first] if first < len(self._ends) else 0


class EndOffsets:
    """Owns the histories of the partitions that this broker's groups have offsets in."""

    def __init__(self, services: BrokerServices) -> None:
        self._services = services
        self._histories: dict[tuple[str, int], EndOffsetHistory] = {}
        self._unasked: dict[int, list[tuple[str, int]]] = {}
        """By leader, until it has answered all or failed."""
        self._answered = asyncio.Event()
        self._was_denied = False

    def get(self, topic: str, index: int) -> EndOffsetHistory | None:
        """None if this scrape has not found the end."""
        history = self._histories.get((topic, index))
        return history if history is not None and history.is_current else None

    def ask(self, wanted: Mapping[str, set[int]]) -> Iterator[None]:
        """Begin to find the ends of these partitions, and forget all others."""
        services, before = self._services, self._histories
        self._histories, self._unasked = {}, {}
        histories, unasked = self._histories, self._unasked
        for name, indexes in wanted.items():
            for index in indexes:
                yield
                key, topic = (name, index), services.image.topics.get(name)
                if topic is None or index not in topic.partitions:
                    continue
                history = before.get(key)
                if history is None or history.topic_id != topic.topic_id:
                    history = EndOffsetHistory(topic.topic_id)
                histories[key], history.is_current = history, False
                leader = topic.partitions[index].leader
                if leader == services.node_id:
                    if (own := services.replicas.find(name, topic.topic_id, index)) is not None:
                        history.add(own.high_watermark, loop_time_ms())
                elif leader >= 0:
                    unasked.setdefault(leader, []).append(key)
        self._answered.clear()
        for leader in list(unasked):
            self._ask_next(unasked, leader)
            yield

    async def answered(self) -> None:
        """Wait for the other brokers, but not for long; later answers are ignored."""
        if self._unasked:
            with suppress(TimeoutError):
                async with asyncio.timeout(_ANSWER_TIMEOUT_S):
                    await self._answered.wait()
        self._unasked = {}

    def _ask_next(self, unasked: dict[int, list[tuple[str, int]]], leader: int) -> None:
        topics: dict[str, list[ListOffsetsPartition]] = {}
        for name, index in unasked[leader][-_PARTITIONS_PER_REQUEST:]:
            wanted = ListOffsetsPartition(partition_index=index, timestamp=_LATEST)
            topics.setdefault(name, []).append(wanted)
        del unasked[leader][-_PARTITIONS_PER_REQUEST:]
        request = ListOffsetsRequest(
            replica_id=_CONSUMER,
            topics=[ListOffsetsTopic(name=name, partitions=each) for name, each in topics.items()],
        )
        self._services.channels.send(leader, request, partial(self._received, unasked, leader))

    def _received(
        self, unasked: dict[int, list[tuple[str, int]]], leader: int, response: object
    ) -> None:
        if unasked is not self._unasked:
            return
        if isinstance(response, ListOffsetsResponse):
            self._take(response)
            if unasked[leader]:
                self._ask_next(unasked, leader)
                return
        del unasked[leader]
        if not unasked:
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
                "the lag of groups is incomplete: this broker's principal on the inter-broker "
                "listener must be in super.users, or have DESCRIBE on the topics"
            )
        self._was_denied = True
