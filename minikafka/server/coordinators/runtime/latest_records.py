"""What compaction would leave of a coordinator's log: of each key its newest record.

The cleaner may have removed every other record already, so a state machine must come to the same
state without them. Kafka's rule for transactions follows, too: of two commits of an offset that one
counts whose record is newer, not the one whose marker is.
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
    """A record of a transaction whose marker has not come."""

    offset: int
    producer_id: int
    record: Record


class UnopenedBatch(NamedTuple):
    """Records that all count, as the log has them."""

    base_offset: int
    batch: bytes


Entry = Record | PendingRecord | UnopenedBatch
"""Each begins with its place in the log."""

_place = itemgetter(0)


class LatestRecords:
    """Owns what has been read of one log.

    Most batches repeat an earlier one: a group commits the same partitions again and again. Where
    all bytes around the values are equal, so are the keys; such a batch takes the place of the one
    before without being opened.
    """

    __slots__ = ("_entries", "_layouts", "_open_transactions")

    def __init__(self) -> None:
        self._entries: dict[bytes | tuple[bytes, ...] | None, Entry] = {}
        """Records by key, unopened batches by the bytes around their values."""
        self._layouts: dict[tuple[int, int], tuple[list[tuple[int, int]], Struct]] = {}
        """Where those bytes are, by the length of a batch and its number of records."""
        self._open_transactions: dict[int, list[Record]] = {}

    def add(self, header: BatchHeader, batch: bytes) -> None:
        """Take in the next batch of the log. Raises CorruptRecordError."""
        if header.attributes:
            self._add_special(header, batch)
            return
        entries = self._entries
        known = self._layouts.get((header.batch_length, header.record_count))
        if known is not None:
            around = known[1].unpack_from(batch, HEADER_BYTES)
            if entries.pop(around, None) is not None:
                entries[around] = UnopenedBatch(header.base_offset, batch)
                return
        records = decode_records(batch)
        if records and records[0].key in entries and self._keep_whole(header, batch, records):
            return
        self._keep(records)

    def _keep(self, records: Sequence[Record]) -> None:
        entries = self._entries
        for record in records:
            # Taken out first, for the order of the entries is nearly that of the log.
            entries.pop(record.key, None)
            entries[record.key] = record

    def _keep_whole(self, header: BatchHeader, batch: bytes, records: Sequence[Record]) -> bool:
        """Keep a batch whose keys have come before: they will come again."""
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
        self._entries[around] = UnopenedBatch(header.base_offset, batch)
        return True

    def _add_special(self, header: BatchHeader, batch: bytes) -> None:
        """A batch that is compressed, of a transaction, or the marker that ends one."""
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
        """What remains, the end of the log in front; it is not kept here any longer."""
        entries, self._entries = list(self._entries.values()), {}
        for producer_id, records in self._open_transactions.items():
            entries += [PendingRecord(each.offset, producer_id, each) for each in records]
        self._open_transactions = {}
        return sorted(entries, key=_place, reverse=True)


def _widths(batch: bytes, records: Sequence[Record]) -> list[tuple[int, int]]:
    """How many bytes of the body are before each value, and in it; behind the last value comes one.

    That byte is the number of headers, 0. Where there are some, the bytes that are left out are
    not quite the value's, but never those of a key.
    """
    widths, start, end = [], HEADER_BYTES, HEADER_BYTES
    for record in records:
        length, at = read_varint(batch, end)
        end = at + length
        value_bytes = len(record.value or b"")
        widths.append((end - 1 - value_bytes - start, value_bytes))
        start = end - 1
    return [*widths, (1, 0)]
