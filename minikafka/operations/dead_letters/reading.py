"""Reads ranges of offsets from any partition, without joining a group."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Any, Final

from minikafka.operations.survey import Survey
from minikafka_client import Consumer, ConsumerRecord, Timeout, TopicPartition

_POLL_MS: Final = 50
"""How long to wait for a batch before checking the position. A range can end with offsets that are
never delivered, such as those of transaction markers.
"""


class RangeReader:
    """Reads the committed records in one range of offsets at a time."""

    def __init__(self, survey: Survey, consumer: Consumer) -> None:
        self._survey = survey
        self._consumer = consumer

    async def records(
        self, topic_partition: TopicPartition, offsets: range
    ) -> AsyncGenerator[ConsumerRecord]:
        """Yield the records at `offsets`. Raises ClientError if the partition cannot be read."""
        consumer, idle_s = self._consumer, 0.0
        consumer.assign({topic_partition: offsets.start})
        while await consumer.position(topic_partition) < offsets.stop:
            if (batch := await consumer.next_batch(_POLL_MS)) is not None:
                idle_s = 0.0
                for record in batch.records():
                    if record.offset in offsets:
                        yield record
            elif await self._survey.should_give_up(idle_s := idle_s + _POLL_MS / 1000):
                stall = consumer.stalls().get(topic_partition)
                raise Timeout("no records were received in time" if stall is None else stall.reason)


@asynccontextmanager
async def open_reader(survey: Survey, client: Mapping[str, Any]) -> AsyncIterator[RangeReader]:
    """Start a consumer, and yield a `RangeReader` that uses it.

    `client` holds `bootstrap` and the other connection options for the consumer.
    """
    async with Consumer(
        **client,
        start="earliest",
        isolation_level="read_committed",
        # A fetch that waits at the end of one partition delays the first fetch of the next.
        fetch_max_wait_ms=10,
        allow_auto_create_topics=False,
    ) as consumer:
        yield RangeReader(survey, consumer)
