"""Finds the original records of the dead letters that a broker has written (KIP-1191).

By default, such a dead letter lacks the key, the value and the headers of the original record.
It identifies the original topic only by name, not by topic id. To detect that the topic has
been recreated, this module compares the contents or the timestamps of the records.
"""

from collections import OrderedDict
from collections.abc import AsyncIterator, Mapping
from contextlib import aclosing, asynccontextmanager
from typing import Any, Final, NamedTuple

from minikafka.operations.dead_letters.formats import DeadLetter
from minikafka.operations.errors import OperationError
from minikafka.operations.reading import RangeReader, open_reader
from minikafka.operations.survey import Survey
from minikafka.operations.topics import describe_topics, offsets_at, partition_name
from minikafka_client import EARLIEST, LATEST, ClientError, ConsumerRecord, TopicPartition

_WINDOW_RECORDS: Final = 2_000
_WINDOW_BYTES: Final = 1 << 20
_WINDOWS_KEPT: Final = 32
_PARTITIONS_KEPT: Final = 10_000


class _Log(NamedTuple):
    """The range of offsets that a `read_committed` consumer can read in a partition, and the
    timestamp of the partition's first record.
    """

    offsets: range
    first_timestamp_ms: int


class _Window(NamedTuple):
    """The cached records of a range of offsets in one partition.

    A whole range is cached because consecutive dead letters often refer to neighboring records.
    """

    offsets: range
    records: dict[int, ConsumerRecord]


class Originals:
    """Reads the original records that dead letters refer to.

    It caches a limited number of the records that follow each one, because later dead letters often
    refer to those.
    """

    def __init__(self, survey: Survey, reader: RangeReader) -> None:
        self._survey = survey
        self._reader = reader
        self._logs: dict[TopicPartition, _Log | str] = {}
        """The log of each partition, or the reason why it cannot be read."""
        self._windows: OrderedDict[TopicPartition, _Window] = OrderedDict()

    async def restore(self, letter: DeadLetter) -> DeadLetter | None:
        """Return a copy of `letter` with the key, the value and the headers of its original record.

        `letter` is a dead letter that a broker wrote. Return None if the original record no longer
        exists or its transaction was aborted. Raises OperationError if the original partition
        cannot be read.
        """
        origin = letter.origin
        if origin is None or origin.partition is None or origin.offset is None:
            return None
        topic_partition = TopicPartition(origin.topic, origin.partition)
        log = await self._log(topic_partition)
        if origin.offset not in log.offsets:
            return None
        record = await self._read(topic_partition, range(origin.offset, log.offsets.stop))
        if record is None or not _is_original(record, letter, log):
            return None
        return letter._replace(
            record=letter.record._replace(
                key=record.key, value=record.value, headers=record.headers
            ),
            key=record.key,
            headers=tuple(record.headers),
            origin=origin._replace(timestamp_ms=record.timestamp_ms),
        )

    async def _log(self, topic_partition: TopicPartition) -> _Log:
        if topic_partition not in self._logs:
            if len(self._logs) >= _PARTITIONS_KEPT:
                self._logs.clear()
            self._logs[topic_partition] = await self._look_up(topic_partition)
        if isinstance(log := self._logs[topic_partition], str):
            raise OperationError(f"{partition_name(topic_partition)} cannot be read: {log}")
        return log

    async def _look_up(self, topic_partition: TopicPartition) -> _Log | str:
        survey, (name, index) = self._survey.for_optional_data(), topic_partition
        topic = (await describe_topics(survey, [name], if_exists=True)).get(name)
        log = _Log(range(0), 0)
        if topic is not None and index in topic.partitions:
            starts = await offsets_at(survey, [topic_partition], EARLIEST)
            firsts = await offsets_at(survey, starts, 0)
            if ends := await offsets_at(survey, firsts, LATEST, read_committed=True):
                offsets = range(starts[topic_partition].offset, ends[topic_partition].offset)
                log = _Log(offsets, firsts[topic_partition].timestamp_ms)
        return survey.gaps[0].reason if survey.gaps else log

    async def _read(self, topic_partition: TopicPartition, offsets: range) -> ConsumerRecord | None:
        """Return the record at offset `offsets.start`, or None if there is no such record.

        Later records in `offsets` may be read and cached at the same time.
        """
        window = self._windows.pop(topic_partition, None)
        if window is None or offsets.start not in window.offsets:
            try:
                window = await self._read_window(topic_partition, offsets[:_WINDOW_RECORDS])
            except ClientError as error:
                self._logs[topic_partition] = str(error)  # Wait for a timeout only once.
                name = partition_name(topic_partition)
                raise OperationError(f"{name} cannot be read: {error}") from error
        self._windows[topic_partition] = window
        if len(self._windows) > _WINDOWS_KEPT:
            self._windows.popitem(last=False)
        return window.records.get(offsets.start)

    async def _read_window(self, topic_partition: TopicPartition, offsets: range) -> _Window:
        found, total_bytes = {}, 0
        async with aclosing(self._reader.records({topic_partition: offsets})) as records:
            async for record in records:
                found[record.offset] = record
                if (total_bytes := total_bytes + size_bytes(record)) >= _WINDOW_BYTES:
                    return _Window(range(offsets.start, record.offset + 1), found)
        return _Window(offsets, found)


@asynccontextmanager
async def open_originals(survey: Survey, client: Mapping[str, Any]) -> AsyncIterator[Originals]:
    """Yield an `Originals` object, which reads the original records of dead letters.

    `client` holds `bootstrap` and the other connection options for its consumer.
    """
    async with open_reader(survey, client) as reader:
        yield Originals(survey, reader)


def size_bytes(record: ConsumerRecord) -> int:
    headers = sum(len(name) + len(value or b"") for name, value in record.headers)
    return len(record.key or b"") + len(record.value or b"") + headers


def _is_original(record: ConsumerRecord, letter: DeadLetter, log: _Log) -> bool:
    """Return whether `record` is the original of `letter`, and not an unrelated record at the same
    offset of a recreated topic.

    If the dead letter has a copy of the key and the value, those are compared. Otherwise, the topic
    counts as recreated if both `record` and the partition's first record are newer than the dead
    letter. The timestamp of `record` alone is not enough, because its producer's clock may be
    ahead.
    """
    if letter.has_content:
        return (record.key, record.value) == (letter.key, letter.record.value)
    return min(record.timestamp_ms, log.first_timestamp_ms) <= letter.record.timestamp_ms
