"""Reduces a coordinator's log to the latest record of each key, as compaction would.

The log cleaner may already have removed all older records, so a coordinator must reach the same
state without them. This module also implements Kafka's rule for transactional offsets: of two
commits, the one with the later record wins, regardless of the order of their markers.
"""

from __future__ import annotations

from heapq import heappop, heappush
from struct import Struct
from typing import TYPE_CHECKING, NamedTuple

from minikafka.records.batch import HEADER_BYTES
from minikafka.records.control import decode_end_transaction
from minikafka.records.limits import STORED_LIMITS
from minikafka.records.record import Record, decode_batch
from minikafka.records.varint import read_varint

if TYPE_CHECKING:
    from collections.abc import Container

    from minikafka.records.batch import BatchHeader

UNDECODED_BYTES_MAX = 128 << 10
"""The total size of the batches that stay undecoded in the hope that later batches replace them."""
_LAYOUTS_MAX = 256


class PendingRecord(NamedTuple):
    """A record in a coordinator's log whose transaction has not been committed or aborted yet."""

    offset: int
    producer_id: int
    record: Record


Entry = Record | PendingRecord
"""A record that a loading coordinator has to replay. The first field of both types is the record's
offset in the log.
"""


class _Layout:
    """The positions of the record values in a batch. `without_values` extracts all other bytes."""

    __slots__ = ("widths", "without_values")

    def __init__(self, batch: bytes) -> None:
        self.widths = _widths(batch)
        fields = "".join(f"{gap}s{value}x" for gap, value in self.widths)
        self.without_values = Struct(f"{HEADER_BYTES}x{fields}").unpack_from


class LatestRecords:
    """Collects the latest record of each key while a coordinator's log is being read.

    Call `add` for each batch, then `sort_some` until it returns True, and then `take_oldest` until
    it returns nothing. The cost of one call does not depend on the length of the log.

    Most batches have the same keys as a recent batch, because a group commits the same partitions
    repeatedly. If two batches are equal except for their record values, the newer one replaces the
    older one, which is then never decoded.
    """

    __slots__ = ("_layouts", "_open", "_records", "_sorted", "_undecoded", "_undecoded_bytes")

    def __init__(self) -> None:
        self._records: dict[bytes | None, Record] = {}
        self._undecoded: dict[tuple[bytes, ...], tuple[int, bytes, _Layout | None]] = {}
        """The recent batches, by their bytes without the record values. Each has its base offset,
        and its layout if that has been confirmed.
        """
        self._undecoded_bytes = 0
        self._layouts: dict[tuple[int, int], _Layout] = {}
        """The probable layout of a batch, by batch length and record count."""
        self._open: dict[int, list[tuple[BatchHeader, bytes]]] = {}
        """The batches of the open transactions, by producer id."""
        self._sorted: list[Entry] = []  # This is a heap.

    @property
    def producers_in_transaction(self) -> Container[int]:
        """A live view of the ids of the producers that have an open transaction."""
        return self._open.keys()

    def add(self, header: BatchHeader, batch: bytes) -> None:
        """Add the next batch of the coordinator's log.

        Transactional batches are set aside until their marker arrives, and are kept only if the
        transaction commits. Raises `CorruptRecordError` if this or an earlier batch is malformed.
        """
        if header.is_control:
            if header.producer_id in self._open:
                self._end_transaction(header.producer_id, batch)
        elif header.is_transactional:
            self._open.setdefault(header.producer_id, []).append((header, batch))
        else:
            self._add_committed(header, batch)

    def _end_transaction(self, producer_id: int, control_batch: bytes) -> None:
        for record in decode_batch(control_batch, STORED_LIMITS):
            marker = decode_end_transaction(record.key, record.value)
            if marker is not None:
                ended = self._open.pop(producer_id, ())
                for header, batch in ended if marker.committed else ():
                    self._add_committed(header, batch)

    def _add_committed(self, header: BatchHeader, batch: bytes) -> None:
        if header.codec or not header.record_count:
            self._decode(batch)
            return
        size = header.batch_length, header.record_count
        layout = self._layouts.get(size)
        if layout is None:
            if len(self._layouts) >= _LAYOUTS_MAX:
                self._layouts.clear()
            layout = self._layouts[size] = _Layout(batch)
        keys = layout.without_values(batch)
        similar = self._undecoded.get(keys)
        if similar is None:
            # Make room first, so that even a batch above the limit can be replaced.
            while self._undecoded and self._undecoded_bytes + len(batch) > UNDECODED_BYTES_MAX:
                self._decode_oldest()
            self._undecoded[keys] = header.base_offset, batch, None
            self._undecoded_bytes += len(batch)
            return
        base_offset, similar_batch, confirmed = similar
        if confirmed is not layout and not (
            _widths(similar_batch) == layout.widths and layout.without_values(similar_batch) == keys
        ):
            self._decode(batch)  # The bytes that were taken for values may include keys.
        elif base_offset < header.base_offset:
            self._undecoded[keys] = header.base_offset, batch, layout

    def _decode_oldest(self) -> None:
        _, batch, _ = self._undecoded.pop(next(iter(self._undecoded)))
        self._undecoded_bytes -= len(batch)
        self._decode(batch)

    def _decode(self, batch: bytes) -> None:
        latest = self._records
        for record in decode_batch(batch, STORED_LIMITS):
            known = latest.get(record.key)
            if known is None or known.offset < record.offset:
                latest[record.key] = record

    def sort_some(self, count: int) -> bool:
        """Bring about `count` more records into log order, and return whether all are in order.

        Raises `CorruptRecordError` if a batch is malformed.
        """
        for _ in range(count):
            if self._undecoded:
                self._decode_oldest()
            elif self._records:
                heappush(self._sorted, self._records.popitem()[1])
            elif self._open:
                producer_id, batches = self._open.popitem()
                for _, batch in batches:
                    for record in decode_batch(batch, STORED_LIMITS):
                        heappush(self._sorted, PendingRecord(record.offset, producer_id, record))
            else:
                return True
        return False

    def take_oldest(self, count: int) -> list[Entry]:
        """Remove and return the next `count` records in log order, or as many as remain.

        The records of open transactions are included.
        """
        return [heappop(self._sorted) for _ in range(min(count, len(self._sorted)))]


def _widths(batch: bytes) -> list[tuple[int, int]]:
    """Describe where the record values are in an encoded batch, as a list of (gap, value length)
    pairs.

    The gap is the number of bytes since the previous value or the batch header. A final pair covers
    the one byte after the last value, which is a header count of 0. If a record does have headers,
    the range reported as its value is shifted, but it never includes a key.
    """
    widths, start, end = [], HEADER_BYTES, HEADER_BYTES
    for record in decode_batch(batch, STORED_LIMITS):
        length, at = read_varint(batch, end)
        end = at + length
        value_bytes = len(record.value or b"")
        widths.append((end - 1 - value_bytes - start, value_bytes))
        start = end - 1
    return [*widths, (1, 0)]
