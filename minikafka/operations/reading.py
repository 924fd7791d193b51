"""Reads ranges of offsets from any partition, without joining a group."""

from collections.abc import AsyncGenerator, AsyncIterator, Mapping
from contextlib import asynccontextmanager
from typing import Any, Final

from minikafka.operations.survey import Survey
from minikafka_client import Consumer, ConsumerRecord, Timeout, TopicPartition

_POLL_MS: Final = 20
"""How long to wait for a batch before checking the position. A range can end with offsets that are
never delivered, such as those of transaction markers.
"""


class UnreadRangesError(Timeout):
    """Raised when some partitions cannot be read. `reasons` has the reason for each of them."""

    def __init__(self, reasons: Mapping[TopicPartition, str]) -> None:
        super().__init__("; ".join(dict.fromkeys(reasons.values())))
        self.reasons = reasons


class RangeReader:
    """Reads ranges of offsets with a consumer that is used for nothing else."""

    def __init__(self, survey: Survey, consumer: Consumer) -> None:
        self._survey = survey
        self._consumer = consumer

    async def records(
        self, ranges: Mapping[TopicPartition, range]
    ) -> AsyncGenerator[ConsumerRecord]:
        """Yield the records in each partition's range, reading the partitions concurrently.

        Raises UnreadRangesError, after the other partitions have been read, if some are
        unavailable. Raises ClientError if a broker rejects a fetch.
        """
        consumer, idle_s = self._consumer, 0.0
        reading = {each: offsets.start for each, offsets in ranges.items() if offsets}
        consumer.assign(reading)
        while reading:
            if (batch := await consumer.next_batch(_POLL_MS)) is None:
                idle_s, checked = idle_s + _POLL_MS / 1000, list(reading)
            else:
                checked = [TopicPartition(batch.topic, batch.partition)]
                offsets = ranges[checked[0]]
                for record in batch.records():
                    if record.offset in offsets:
                        yield record
            for each in checked:
                if (position := await consumer.position(each)) != reading[each]:
                    reading[each], idle_s = position, 0.0
                if position >= ranges[each].stop:
                    del reading[each]
                    consumer.assign(list(reading))
            if await self._survey.should_give_up(idle_s):
                reasons = {each: stall.reason for each, stall in consumer.stalls().items()}
                silence = "no records were received in time"
                raise UnreadRangesError({each: reasons.get(each, silence) for each in reading})


@asynccontextmanager
async def open_reader(survey: Survey, client: Mapping[str, Any]) -> AsyncIterator[RangeReader]:
    """Start a `read_committed` consumer, and yield a `RangeReader` that uses it.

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
