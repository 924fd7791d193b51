"""Reduces a coordinator's log to the latest record of each key, as compaction would.

The log cleaner may already have removed all older records, so a coordinator must reach the same
state without them. This module also implements Kafka's rule for transactional offsets: of two
commits, the one with the later record wins, regardless of the order of their markers.
"""

from __future__ import annotations

from operator import itemgetter
from struct import Struct
from typing import TYPE_CHECKING, NamedTuple

from minikafka.records.batch import HEADER_BYTES
from minikafka.records.control import decode_end_transaction
from minikafka.records.record import Record, decode_records
from minikafka.records.varint import read_varint

if TYPE_CHECKING:
    from collections.abc import Sequence

    from minikafka.records.batch import BatchHeader


class PendingRecord(NamedTuple):
    """A record in a coordinator's log whose transaction has not been committed or aborted yet."""

    offset: int
    producer_id: int
    record: Record


class UndecodedBatch(NamedTuple):
    """A record batch from a coordinator's log that stays undecoded until all of its records are
    replayed together.
    """

    base_offset: int
    batch: bytes


Entry = Record | PendingRecord | UndecodedBatch
"""A record or batch that a loading coordinator has to replay. The first field of each type is its
offset in the log.
"""

_offset_of = itemgetter(0)


class LatestRecords:
    """Collects the latest record of each key while a coordinator's log is being read.

    Most batches have the same keys as an earlier batch, because a group commits the same partitions
    repeatedly. If two batches are equal except for their record values, the newer one replaces the
    older one without being decoded.
    """

    __slots__ = ("_entries", "_layouts", "_open_transactions")

    def __init__(self) -> None:
        self._entries: dict[bytes | tuple[bytes, ...] | None, Entry] = {}
        """The records and batches to replay. A record is stored under its key. An undecoded batch
        is stored under its bytes without the record values.
        """
        self._layouts: dict[tuple[int, int], tuple[list[tuple[int, int]], Struct]] = {}
        """The positions of the values in a batch, by batch length and record count."""
        self._open_transactions: dict[int, list[Record]] = {}

    def add(self, header: BatchHeader, batch: bytes) -> None:
        """Add the next batch of the coordinator's log, replacing earlier records with the same
        keys. Raises `CorruptRecordError` if the batch is malformed.
        """
        if header.attributes:
            self._add_special(header, batch)
            return
        entries = self._entries
        known = self._layouts.get((header.batch_length, header.record_count))
        if known is not None:
            around = known[1].unpack_from(batch, HEADER_BYTES)
            if entries.pop(around, None) is not None:
                entries[around] = UndecodedBatch(header.base_offset, batch)
                return
        records = decode_records(batch)
        if records and records[0].key in entries and self._keep_whole(header, batch, records):
            return
        self._keep(records)

    def _keep(self, records: Sequence[Record]) -> None:
        entries = self._entries
        for record in records:
            # Reinsert the key to keep the entries nearly in log order, which speeds up sorting.
            entries.pop(record.key, None)
            entries[record.key] = record

    def _keep_whole(self, header: BatchHeader, batch: bytes, records: Sequence[Record]) -> bool:
        """Try to store a record batch undecoded, in place of earlier records with the same keys,
        and return whether it was stored.

        It is not stored if its record values are at other byte positions than in earlier batches
        with the same length and record count.
        """
        size = header.batch_length, header.record_count
        widths = _widths(batch, records)
        if size not in self._layouts:
            layout = Struct("".join(f"{around}s{value}x" for around, value in widths))
            self._layouts[size] = widths, layout
        known, layout = self._layouts[size]
        if known != widths:
            return False
        for record in records:
            self._entries.pop(record.key, None)
        around = layout.unpack_from(batch, HEADER_BYTES)
        self._entries[around] = UndecodedBatch(header.base_offset, batch)
        return True

    def _add_special(self, header: BatchHeader, batch: bytes) -> None:
        """Process a batch of the coordinator's log that is compressed, is transactional or holds a
        transaction marker.

        Transactional records are set aside until their marker arrives, and are kept only if the
        transaction commits.
        """
        records = decode_records(batch)
        if header.is_control:
            for record in records:
                marker = decode_end_transaction(record.key, record.value)
                if marker is not None:
                    ended = self._open_transactions.pop(header.producer_id, [])
                    if marker.committed:
                        self._keep([each for each in ended if self._is_newest(each)])
        elif header.is_transactional:
            self._open_transactions.setdefault(header.producer_id, []).extend(records)
        else:
            self._keep(records)

    def _is_newest(self, record: Record) -> bool:
        known = self._entries.get(record.key)
        return known is None or known[0] < record.offset

    def take_newest_first(self) -> list[Entry]:
        """Remove and return all collected records and batches, sorted by descending offset. The
        result includes the records of open transactions.
        """
        entries, self._entries = list(self._entries.values()), {}
        for producer_id, records in self._open_transactions.items():
            entries += [PendingRecord(each.offset, producer_id, each) for each in records]
        self._open_transactions = {}
        return sorted(entries, key=_offset_of, reverse=True)


def _widths(batch: bytes, records: Sequence[Record]) -> list[tuple[int, int]]:
    """Describe where the record values are in an encoded batch, as a list of (gap, value length)
    pairs.

    The gap is the number of bytes since the previous value or the batch header. A final pair covers
    the one byte after the last value, which is a header count of 0. If a record does have headers,
    the range reported as its value is shifted, but it never includes a key.
    """
    widths, start, end = [], HEADER_BYTES, HEADER_BYTES
    for record in records:
        length, at = read_varint(batch, end)
        end = at + length
        value_bytes = len(record.value or b"")
        widths.append((end - 1 - value_bytes - start, value_bytes))
        start = end - 1
    return [*widths, (1, 0)]
