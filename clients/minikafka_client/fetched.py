"""Records as they come from a broker: batches that are decoded no further than they are asked for.

A fetch returns record batches as bytes. `FetchedBatch` is one of them: `values()` reads values
only, `records()` everything. Uncompressed and compressed batches look the same from here.

Measured: bench/sdk/consume.py.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, Generic, NamedTuple, TypeVar

from minikafka.records.batch import HEADER_BYTES, BatchHeader
from minikafka.records.compression import decompress
from minikafka.records.errors import CorruptRecordError, MissingExtraError
from minikafka.records.record import DECOMPRESSED_LIMIT_BYTES, Headers, decode_records_as
from minikafka_client.errors import ClientError, ConfigError, CorruptData
from minikafka_client.serialization.records import K, V
from minikafka_client.value_decoder import decode_values

T = TypeVar("T")


class TopicPartition(NamedTuple):
    """A partition of a topic."""

    topic: str
    partition: int


def by_topic(places: Iterable[tuple[T, int]]) -> dict[T, list[int]]:
    """Partition numbers by topic name or id, as requests list them."""
    topics: dict[T, list[int]] = {}
    for topic, partition in places:
        topics.setdefault(topic, []).append(partition)
    return topics


def describe(places: Iterable[TopicPartition]) -> str:
    """For messages: `orders-0, orders-1`."""
    return ", ".join(f"{topic}-{partition}" for topic, partition in sorted(places))


class ConsumerRecord(NamedTuple, Generic[K, V]):
    """A record as a consumer sees it; the timestamp in ms since 1970."""

    topic: str
    partition: int
    offset: int
    timestamp_ms: int
    key: K | None
    value: V | None
    headers: Headers


class FetchedBatch(Generic[K, V]):
    """The records of one partition from `first_offset` up to, but without, `next_offset`.

    That is a record batch of the log, or part of one. After compaction offsets may have gaps.
    """

    __slots__ = (
        "_data",
        "_header",
        "_records",
        "first_offset",
        "next_offset",
        "partition",
        "topic",
    )

    def __init__(
        self,
        place: tuple[str, int],
        data: memoryview,
        header: BatchHeader,
        first_offset: int,
        next_offset: int,
        records: list[ConsumerRecord[K, V]] | None = None,
    ) -> None:
        self.topic, self.partition = place
        self.first_offset = max(first_offset, header.base_offset)
        self.next_offset = next_offset
        self._data = data
        self._header = header
        self._records = records

    def part(
        self, first: int, end: int, records: list[ConsumerRecord[K, V]] | None = None
    ) -> FetchedBatch[K, V]:
        """The offsets from `first` up to `end`; `records` are those, if they were deserialized."""
        if records is None and self._records is not None:
            records = [each for each in self._records if first <= each.offset < end]
        place = (self.topic, self.partition)
        return FetchedBatch(place, self._data, self._header, first, end, records)

    def rest_from(self, offset: int) -> FetchedBatch[K, V]:
        """The same without the records before `offset`."""
        return self.part(offset, self.next_offset)

    @property
    def size_bytes(self) -> int:
        """The size of the whole record batch on the wire, header included."""
        return len(self._data)

    @property
    def leader_epoch(self) -> int:
        """Of the leader that has written the batch."""
        return self._header.partition_leader_epoch

    @property
    def max_timestamp_ms(self) -> int:
        """The largest timestamp of its records."""
        return self._header.max_timestamp

    def __len__(self) -> int:
        """The number of records; an upper bound for part of a compacted batch."""
        if self._records is not None:
            return len(self._records)
        return min(self._header.record_count, self.next_offset - self.first_offset)

    def __iter__(self) -> Iterator[ConsumerRecord[K, V]]:
        return self.records()

    def values(self) -> list[V | None]:
        """The values, without decoding the other fields. Raises as `records`."""
        header = self._header
        values: list[Any] | None = None
        if self._records is None and self._is_whole():
            try:
                body = decompress(header.codec, self._data[HEADER_BYTES:], DECOMPRESSED_LIMIT_BYTES)
            except (CorruptRecordError, MissingExtraError) as error:
                raise self._unreadable(error) from error
            values = decode_values(body, header.record_count)
        return [record.value for record in self.records()] if values is None else values

    def records(self) -> Iterator[ConsumerRecord[K, V]]:
        """The records. Raises CorruptData, or ConfigError if their codec is not installed."""
        if self._records is not None:
            return iter(self._records)
        try:
            records: list[ConsumerRecord[Any, Any]] = decode_records_as(
                ConsumerRecord, (self.topic, self.partition), self._data
            )
        except (CorruptRecordError, MissingExtraError) as error:
            raise self._unreadable(error) from error
        if not self._is_whole():
            records = [
                each for each in records if self.first_offset <= each.offset < self.next_offset
            ]
        return iter(records)

    def _is_whole(self) -> bool:
        return self.next_offset - self.first_offset > self._header.last_offset_delta

    def _unreadable(self, error: Exception) -> ClientError:
        kind = ConfigError if isinstance(error, MissingExtraError) else CorruptData
        return kind(f"{self.topic}-{self.partition} at offset {self.first_offset}: {error}")

    def __repr__(self) -> str:
        return f"<batch {self.topic}-{self.partition} from {self.first_offset}>"
