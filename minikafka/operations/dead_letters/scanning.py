"""Reads the selected records of a dead-letter topic, one batch at a time."""

from collections.abc import AsyncGenerator, AsyncIterator, Mapping, Sequence
from contextlib import aclosing, asynccontextmanager
from typing import Any

from minikafka.operations.dead_letters.formats import DeadLetter, parse_dead_letter
from minikafka.operations.dead_letters.selection import Selection
from minikafka.operations.errors import OperationError
from minikafka.operations.reading import RangeReader, open_reader
from minikafka.operations.survey import Survey
from minikafka.operations.topics import offsets_at, partition_name
from minikafka.text.wording import some_of
from minikafka_client import EARLIEST, LATEST, BrokerError, ClientError, TopicPartition


class Scan:
    """The selected records of a dead-letter topic, as of the time when the scan was opened.

    Records of aborted transactions are left out. A partition that cannot be read is recorded as a
    failure in `survey`. `client` holds the options with which the scan connects.
    """

    def __init__(
        self,
        survey: Survey,
        reader: RangeReader,
        selection: Selection,
        offsets: Mapping[TopicPartition, Sequence[range]],
        client: Mapping[str, Any],
    ) -> None:
        self.survey = survey
        self.selection = selection
        self.client = client
        self._reader = reader
        self._offsets = {each: [*parts] for each, parts in offsets.items()}
        self._unseen = set(selection.required)

    async def letters(self) -> AsyncGenerator[DeadLetter]:
        """Yield the selected records, ordered by partition and then by offset.

        If reading a partition fails, later calls stop at the same offset, so they yield no records
        that this call missed.
        """
        for topic_partition, parts in self._offsets.items():
            for index, part in enumerate(parts):
                reached = part.start
                try:
                    async with aclosing(self._reader.records({topic_partition: part})) as records:
                        async for record in records:
                            reached = record.offset + 1
                            self._unseen.discard((record.partition, record.offset))
                            if self.selection.matches(letter := parse_dead_letter(record)):
                                yield letter
                except ClientError as error:
                    self.survey.record_gap(partition_name(topic_partition), error)
                    parts[index:] = [range(part.start, reached)]
                    break

    def require_named_records(self) -> None:
        """Raise OperationError if there is no record at a required position of the selection.

        Call this after iterating over `letters`, which notes the offsets that it finds.
        """
        if self._unseen:
            names = some_of([f"{number}:{offset}" for number, offset in sorted(self._unseen)])
            raise OperationError(f"no record was found at {names}")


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
    async with open_reader(survey, client) as reader:
        yield Scan(survey, reader, selection, offsets, client)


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
