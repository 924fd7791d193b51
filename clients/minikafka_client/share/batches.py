"""Decodes the acquired records of a ShareFetch response, and encodes acknowledgements."""

from bisect import bisect_left
from collections.abc import Iterator, Mapping
from enum import IntEnum
from math import inf
from typing import Final, NamedTuple

from minikafka.protocol.messages.share_fetch import AcquiredRecords, PartitionData
from minikafka.records.batch import BatchHeader, has_valid_crc, walk
from minikafka.records.errors import CorruptRecordError
from minikafka.records.limits import BatchLimits
from minikafka.runtime.tasks import yield_to_loop
from minikafka_client.consumer.time_slice import TimeSlice
from minikafka_client.errors import ClientError, CorruptData
from minikafka_client.fetched import (
    ConsumerRecord,
    FetchedBatch,
    decode_if_small,
    decode_in_thread,
    describe,
)
from minikafka_client.share.encoded import EncodedBatch, EncodedRecord
from minikafka_client.share.record import SharePartition, ShareRecord, UnreadableRecord

_CACHE_BYTES: Final = 32 << 20


class AcknowledgeType(IntEnum):
    """The ways in which a share consumer can acknowledge an offset (KIP-932, KIP-1222)."""

    GAP = 0
    ACCEPT = 1
    RELEASE = 2
    REJECT = 3
    RENEW = 4


class Acquired(NamedTuple):
    """The offsets that a share consumer has acquired from one partition in one fetch.

    `gaps` holds the transaction markers and the offsets that compaction has removed. Unreadable
    records must not be acknowledged as gaps, because the broker never delivers a gap again.
    """

    records: list[ShareRecord]
    gaps: list[int]
    unreadable: list[UnreadableRecord]


class _Decoded(NamedTuple):
    header: BatchHeader
    records: dict[int, ConsumerRecord]
    size_bytes: int


class BatchReader:
    """Extracts the acquired records from a ShareFetch response, which contains whole batches even
    if only some of their records were acquired.

    A consumer that acquires a few records at a time receives the same batch many times. To avoid
    decoding it again, this class caches the partly consumed batch of each partition. Without that,
    small jobs from large batches cost five to seven times as much CPU time with `concurrency=4`.
    Once the decoded records have reached `limit_bytes`, it returns placeholders for the others.
    """

    def __init__(
        self, batch_limits: BatchLimits, *, check_crcs: bool, limit_bytes: float = inf
    ) -> None:
        self._limit_bytes = self._space_bytes = limit_bytes
        self._batch_limits = batch_limits
        self._check_crcs = check_crcs
        self._cache: dict[SharePartition, _Decoded] = {}
        self._cached_bytes = 0
        self._slice = TimeSlice()

    def note_drained(self) -> None:
        """Note that the application has received all records that were read so far."""
        self._space_bytes = self._limit_bytes

    async def read(self, partition: SharePartition, data: PartitionData) -> Acquired:
        ranges = sorted(data.acquired_records, key=lambda each: each.first_offset)
        lasts = [each.last_offset for each in ranges]
        acquired, read_to = Acquired([], [], []), 0
        reason = "the ShareFetch response lacks some of the records that it lists as acquired"
        # Decoded records are always bytes.
        view = memoryview(data.records or b"")  # type: ignore[arg-type]
        try:
            for at, header in walk(view):
                first, end = header.base_offset, header.next_offset
                mine = ranges[bisect_left(lasts, first) : bisect_left(lasts, end) + 1]
                if counts := dict(_delivery_counts(mine, first, end)):
                    await self._take(
                        partition, view[at : at + header.size_bytes], header, counts, acquired
                    )
                read_to = end
        except CorruptRecordError as damage:
            reason = str(damage)
        if len(acquired.records) < sum(each.last_offset - each.first_offset + 1 for each in ranges):
            known = {record.offset for record in (*acquired.records, *acquired.unreadable)}
            where = describe([partition.topic_partition])
            error = CorruptData(f"{where} after offset {read_to}: {reason}")
            for offset, count in _delivery_counts(ranges, 0, lasts[-1] + 1):
                if offset >= read_to:
                    acquired.unreadable.append(_unreadable(partition, offset, count, error))
                elif offset not in known:
                    acquired.gaps.append(offset)
        return acquired

    async def _take(
        self,
        partition: SharePartition,
        raw: memoryview,
        header: BatchHeader,
        counts: Mapping[int, int],
        acquired: Acquired,
    ) -> None:
        """Decode one batch, and add its acquired records to `acquired`. `counts` maps each acquired
        offset to its delivery count.
        """
        # The header contains the batch's checksum, so equal headers mean equal records.
        is_cached = partition in self._cache and self._cache[partition].header == header
        try:
            if is_cached:
                decoded = self._cache[partition]
            else:
                decoded = await self._decode(partition, raw, header)
        except ClientError as error:
            acquired.unreadable.extend(_unreadable(partition, *at, error) for at in counts.items())
            return
        if self._space_bytes <= 0:
            batch = self._whole(partition, raw, header)
            acquired.records.extend(_placeholders(batch, decoded, counts))
            return
        self._space_bytes -= decoded.size_bytes * len(counts) // (header.last_offset_delta + 1)
        for offset, count in counts.items():
            if (fields := decoded.records.get(offset)) is not None:
                record = tuple.__new__(ShareRecord, fields)
                record.delivery_count = count
                acquired.records.append(record)
        if header.last_offset in counts:
            if is_cached:
                self._evict(partition)
        elif not is_cached:
            self._keep(partition, decoded)

    async def _decode(
        self, partition: SharePartition, raw: memoryview, header: BatchHeader
    ) -> _Decoded:
        topic_partition, first = partition.topic_partition, header.base_offset
        if self._check_crcs and not has_valid_crc(raw):
            where = describe([topic_partition])
            raise CorruptData(f"{where}: the batch at offset {first} has a wrong CRC")
        if header.is_control:
            return _Decoded(header, {}, 0)
        batch = self._whole(partition, raw, header)
        if self._slice.is_over:
            await yield_to_loop()
            self._slice.restart()
        records, record_bytes = decode_if_small(batch) or await decode_in_thread(batch)
        return _Decoded(
            header, {each.offset: each for each in records}, len(records) * record_bytes
        )

    def _whole(
        self, partition: SharePartition, raw: memoryview, header: BatchHeader
    ) -> FetchedBatch:
        first, end, limits = header.base_offset, header.next_offset, self._batch_limits
        return FetchedBatch(partition.topic_partition, raw, header, first, end, None, limits)

    def _keep(self, partition: SharePartition, decoded: _Decoded) -> None:
        self._evict(partition)
        while self._cache and self._cached_bytes + decoded.size_bytes > _CACHE_BYTES:
            self._evict(next(iter(self._cache)))
        self._cache[partition] = decoded
        self._cached_bytes += decoded.size_bytes

    def _evict(self, partition: SharePartition) -> None:
        if (decoded := self._cache.pop(partition, None)) is not None:
            self._cached_bytes -= decoded.size_bytes


def _placeholders(
    batch: FetchedBatch, decoded: _Decoded, counts: Mapping[int, int]
) -> Iterator[EncodedRecord]:
    shared = EncodedBatch(batch)
    for offset, count in counts.items():
        if offset in decoded.records:
            record = EncodedRecord(batch.topic, batch.partition, offset, -1, None, None, ())
            record.delivery_count, record.batch = count, shared
            record.restored_hash = hash(decoded.records[offset])
            yield record


def _delivery_counts(
    ranges: list[AcquiredRecords], first: int, end: int
) -> Iterator[tuple[int, int]]:
    for each in ranges:
        for offset in range(max(first, each.first_offset), min(end, each.last_offset + 1)):
            yield offset, each.delivery_count


def _unreadable(
    partition: SharePartition, offset: int, delivery_count: int, error: ClientError
) -> UnreadableRecord:
    record = UnreadableRecord(*partition.topic_partition, offset, -1, None, None, ())
    record.delivery_count, record.error = delivery_count, error
    return record


def acknowledgement_ranges(types: Mapping[int, AcknowledgeType]) -> list[list[int]]:
    """Merge consecutive offsets that have the same acknowledgement type into ranges.

    Return [first offset, last offset, type] for each range, in offset order.
    """
    ranges: list[list[int]] = []
    for offset, kind in sorted(types.items()):
        if ranges and ranges[-1][1:] == [offset - 1, kind]:
            ranges[-1][1] = offset
        else:
            ranges.append([offset, offset, kind])
    return ranges
