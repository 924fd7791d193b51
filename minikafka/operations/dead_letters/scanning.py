"""Reads the selected records of a dead-letter topic, one batch at a time."""

from __future__ import annotations

from collections.abc import AsyncGenerator, AsyncIterator, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager
from typing import Any, Final

from minikafka.operations.dead_letters.formats import DeadLetter, parse_dead_letter
from minikafka.operations.dead_letters.selection import OffsetRange, Selection
from minikafka.operations.errors import OperationError
from minikafka.operations.survey import Survey
from minikafka.operations.topics import offsets_at, partition_name
from minikafka.wording import some_of
from minikafka_client import (
    EARLIEST,
    LATEST,
    BrokerError,
    ClientError,
    Consumer,
    ConsumerRecord,
    Timeout,
    TopicPartition,
)

_POLL_MS: Final = 50
"""How long to wait for a batch before checking the position. A range can end with offsets that are
never delivered, such as those of transaction markers.
"""


class Scan:
    """The selected records of a dead-letter topic, as of the time when the scan was opened.

    Records of aborted transactions are left out. A partition that cannot be read is recorded as a
    failure in `survey`.
    """

    def __init__(
        self,
        survey: Survey,
        consumer: Consumer,
        selection: Selection,
        offsets: Mapping[TopicPartition, Sequence[range]],
    ) -> None:
        self.survey = survey
        self.selection = selection
        self._consumer = consumer
        self._offsets = {each: [*parts] for each, parts in offsets.items()}
        self._unseen = {each for each in selection.ranges if each.first == each.last}

    async def letters(self) -> AsyncGenerator[DeadLetter]:
        """Yield the selected records by partition and offset.

        A later call yields no record that this call could not read.
        """
        for topic_partition, parts in self._offsets.items():
            for index, part in enumerate(parts):
                reached = part.start
                try:
                    async with aclosing(self._records(topic_partition, part)) as records:
                        async for record in records:
                            reached = record.offset + 1
                            self._unseen.discard(
                                OffsetRange(record.partition, record.offset, record.offset)
                            )
                            if self.selection.matches(letter := parse_dead_letter(record)):
                                yield letter
                except ClientError as error:
                    self.survey.record_gap(partition_name(topic_partition), error)
                    parts[index:] = [range(part.start, reached)]
                    break

    def require_named_records(self) -> None:
        """Raise OperationError if `letters` has found no record at an offset that was selected
        individually.
        """
        if self._unseen:
            names = some_of([str(each) for each in sorted(self._unseen)])
            raise OperationError(f"no record was found at {names}")

    async def _records(
        self, topic_partition: TopicPartition, offsets: range
    ) -> AsyncGenerator[ConsumerRecord]:
        consumer, idle_s = self._consumer, 0.0
        consumer.assign({topic_partition: offsets.start})
        while await consumer.position(topic_partition) < offsets.stop:
            if (batch := await consumer.next_batch(_POLL_MS)) is not None:
                idle_s = 0.0
                for record in batch.records():
                    if record.offset in offsets:
                        yield record
            elif await self.survey.should_give_up(idle_s := idle_s + _POLL_MS / 1000):
                stall = consumer.stalls().get(topic_partition)
                raise Timeout("no records were received in time" if stall is None else stall.reason)


@asynccontextmanager
async def open_scan(
    survey: Survey, topic: str, selection: Selection, client: Mapping[str, Any]
) -> AsyncIterator[Scan]:
    """Look up the current offsets of a dead-letter topic, and yield a scan of the selected records.

    `client` holds `bootstrap` and the connection options for the scan's consumer, which joins no
    group. Raises BrokerError if the topic does not exist, and OperationError if a selected
    partition does not.
    """
    offsets = await _selected_offsets(survey, topic, selection)
    async with Consumer(
        **client,
        start="earliest",
        isolation_level="read_committed",
        # A fetch that waits at the end of one partition delays the first fetch of the next.
        fetch_max_wait_ms=10,
        allow_auto_create_topics=False,
    ) as consumer:
        yield Scan(survey, consumer, selection, offsets)


async def _selected_offsets(
    survey: Survey, topic: str, selection: Selection
) -> dict[TopicPartition, list[range]]:
    described = (await survey.admin.describe_topics([topic], timeout_ms=survey.timeout_ms))[topic]
    if isinstance(described, BrokerError):
        raise described
    numbers = {each.partition for each in selection.ranges} or set(described.partitions)
    if unknown := numbers.difference(described.partitions):
        raise OperationError(f"{topic} has no partition {min(unknown)}")
    starts = await offsets_at(survey, [TopicPartition(topic, n) for n in sorted(numbers)], EARLIEST)
    # The high watermarks come first, so that a record that arrives now is not taken for one that an
    # open transaction hides.
    ends = await offsets_at(survey, starts, LATEST)
    offsets = {}
    for each, stable in (await offsets_at(survey, ends, LATEST, read_committed=True)).items():
        offsets[each] = selection.offsets(each.partition, range(starts[each].offset, stable.offset))
        if selection.offsets(each.partition, range(stable.offset, ends[each].offset)):
            reason = f"an open transaction hides the records from offset {stable.offset}"
            survey.record_gap(partition_name(each), reason)
    return dict(sorted(offsets.items()))
