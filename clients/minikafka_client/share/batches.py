"""Decodes the acquired records of a ShareFetch response, and encodes acknowledgements."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Mapping
from enum import IntEnum
from typing import NamedTuple

from minikafka.protocol.messages.share_fetch import AcquiredRecords, PartitionData
from minikafka.records.batch import has_valid_crc, walk
from minikafka.records.errors import CorruptRecordError
from minikafka_client.errors import ClientError, CorruptData
from minikafka_client.fetched import FetchedBatch, TopicPartition
from minikafka_client.share.record import ShareRecord


class AcknowledgeType(IntEnum):
    """The ways in which a share consumer can acknowledge an offset (KIP-932, KIP-1222)."""

    GAP = 0
    ACCEPT = 1
    RELEASE = 2
    REJECT = 3
    RENEW = 4


class Acquired(NamedTuple):
    """The records that a share consumer has acquired from one partition in one fetch.

    `others` holds the acknowledgements to send for acquired offsets that have no readable record.
    """

    records: list[ShareRecord]
    others: dict[int, AcknowledgeType]
    error: ClientError | None


def read_acquired(
    topic_partition: TopicPartition, data: PartitionData, *, check_crcs: bool
) -> Acquired:
    """Extract the records that a ShareFetch response has acquired for this member in one partition.

    The response contains whole batches, which may also hold other records. Transaction markers and
    offsets that compaction has removed are to be acknowledged with the type `GAP`. Unreadable
    records are to be released instead, because the broker never delivers a gap again.
    """
    ranges = sorted(data.acquired_records, key=lambda each: each.first_offset)
    lasts = [each.last_offset for each in ranges]
    records: list[ShareRecord] = []
    others: dict[int, AcknowledgeType] = {}
    error: ClientError | None = None
    read_to = 0
    # Decoded records are always bytes.
    view = memoryview(data.records or b"")  # type: ignore[arg-type]
    try:
        for at, header in walk(view):
            first, end = header.base_offset, header.next_offset
            mine = ranges[bisect_left(lasts, first) : bisect_left(lasts, end) + 1]
            if counts := dict(_delivery_counts(mine, first, end)):
                raw = view[at : at + header.size_bytes]
                try:
                    if check_crcs and not has_valid_crc(raw):
                        raise CorruptData(
                            f"{topic_partition[0]}-{topic_partition[1]}: wrong CRC of the batch "
                            f"at offset {first}"
                        )
                    if not header.is_control:
                        records += _delivered(
                            FetchedBatch(topic_partition, raw, header, first, end), counts
                        )
                except ClientError as unreadable:
                    error = unreadable
                    others |= dict.fromkeys(counts, AcknowledgeType.RELEASE)
            read_to = end
    except CorruptRecordError as damage:
        error = CorruptData(
            f"{topic_partition.topic}-{topic_partition.partition} after offset {read_to}: {damage}"
        )
    if len(records) < sum(each.last_offset - each.first_offset + 1 for each in ranges):
        known = {record.offset for record in records}.union(others)
        for offset, _ in _delivery_counts(ranges, 0, lasts[-1] + 1):
            if offset not in known:
                others[offset] = (
                    AcknowledgeType.GAP if offset < read_to else AcknowledgeType.RELEASE
                )
    return Acquired(records, others, error)


def _delivery_counts(
    ranges: list[AcquiredRecords], first: int, end: int
) -> Iterator[tuple[int, int]]:
    for each in ranges:
        for offset in range(max(first, each.first_offset), min(end, each.last_offset + 1)):
            yield offset, each.delivery_count


def _delivered(batch: FetchedBatch, counts: Mapping[int, int]) -> list[ShareRecord]:
    records = []
    for fields in batch:
        if fields.offset in counts:
            record = tuple.__new__(ShareRecord, fields)
            record.delivery_count = counts[fields.offset]
            records.append(record)
    return records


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
