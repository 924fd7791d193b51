"""Finds the latest record of each key in a coordinator's log, as compaction would.

The log cleaner may already have removed all older records, so a coordinator must reach the same
state without them. This module also implements Kafka's rule for transactional offsets: of two
commits, the one with the later record wins, regardless of the order of their markers.

Only the records' offsets are kept, in about 32 bytes for each key. Keeping the records would save
the second read of the log, but they take twice the memory of the state that is built from them, and
deleted keys take as much as live ones.
"""

from __future__ import annotations

from array import array
from heapq import merge
from itertools import islice
from struct import Struct
from typing import TYPE_CHECKING

from minikafka.protocol.ids import NO_OFFSET
from minikafka.records.batch import HEADER_BYTES
from minikafka.records.control import decode_end_transaction
from minikafka.records.limits import STORED_LIMITS
from minikafka.records.record import decode_batch
from minikafka.records.varint import read_varint
from minikafka.server.log.compaction.offset_map import PackedOffsets

if TYPE_CHECKING:
    from collections.abc import Container, Iterator

    from minikafka.records.batch import BatchHeader
    from minikafka.records.record import Record
    from minikafka.runtime.slices import Steps

UNDECODED_BYTES_MAX = 128 << 10
"""The total size of the batches that stay undecoded in the hope that later batches replace them."""
_LAYOUT_RECORDS_MAX = 5000
"""The total number of records that the remembered layouts describe, at about 130 bytes each."""
_KEYS_PER_STEP = 200
_RUN_OFFSETS = 2000


class _Layout:
    """The positions of the record values in a batch. `without_values` extracts all other bytes."""

    __slots__ = ("widths", "without_values")

    def __init__(self, batch: bytes) -> None:
        self.widths = _widths(batch)
        fields = "".join(f"{gap}s{value}x" for gap, value in self.widths)
        self.without_values = Struct(f"{HEADER_BYTES}x{fields}").unpack_from


class LatestRecords:
    """Collects the offset of each key's latest record while a coordinator's log is being read.

    Call `add` for each batch, and `index_keys` after every few batches. At the end of the log, call
    `finish`, which returns the records to replay. No step depends on the length of the log.
    `key_count` is an estimate, which affects only the speed.

    Most batches have the same keys as a recent batch, because a group commits the same partitions
    repeatedly. If two batches are equal except for their record values, the newer one replaces the
    older one, which is then never decoded.
    """

    __slots__ = (
        "_highest_offset",
        "_layout_records",
        "_layouts",
        "_offsets",
        "_open",
        "_undecoded",
        "_undecoded_bytes",
        "_unindexed",
    )

    def __init__(self, key_count: int = 0) -> None:
        self._offsets = PackedOffsets(key_count)
        self._highest_offset = NO_OFFSET
        self._unindexed: list[bytes] = []
        """The batches whose keys `index_keys` has yet to add to `_offsets`."""
        self._undecoded: dict[tuple[bytes, ...], tuple[int, bytes, _Layout | None]] = {}
        """The recent batches, by their bytes without the record values. Each has its base offset,
        and its layout if that has been confirmed.
        """
        self._undecoded_bytes = 0
        self._layouts: dict[tuple[int, int], _Layout] = {}
        """The probable layout of a batch, by batch length and record count."""
        self._layout_records = 0
        self._open: dict[int, list[tuple[BatchHeader, bytes]]] = {}
        """The batches of the open transactions, by producer id."""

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
            self._unindexed.append(batch)
            return
        size = header.batch_length, header.record_count
        layout = self._layouts.get(size)
        if layout is None:
            if self._layout_records >= _LAYOUT_RECORDS_MAX:
                self._layouts.clear()
                self._layout_records = 0
            self._layout_records += header.record_count
            layout = self._layouts[size] = _Layout(batch)
        keys = layout.without_values(batch)
        similar = self._undecoded.get(keys)
        if similar is None:
            # Make room first, so that even a batch above the limit can be replaced.
            while self._undecoded and self._undecoded_bytes + len(batch) > UNDECODED_BYTES_MAX:
                self._give_up_oldest()
            self._undecoded[keys] = header.base_offset, batch, None
            self._undecoded_bytes += len(batch)
            return
        base_offset, similar_batch, confirmed = similar
        if confirmed is not layout and not (
            _widths(similar_batch) == layout.widths and layout.without_values(similar_batch) == keys
        ):
            self._unindexed.append(batch)  # The bytes that were taken for values may include keys.
        elif base_offset < header.base_offset:
            self._undecoded[keys] = header.base_offset, batch, layout

    def _give_up_oldest(self) -> None:
        _, batch, _ = self._undecoded.pop(next(iter(self._undecoded)))
        self._undecoded_bytes -= len(batch)
        self._unindexed.append(batch)

    def index_keys(self) -> Steps[None]:
        """Decode the added batches that no later batch can replace any more, and forget them.

        Raises `CorruptRecordError` if a batch is malformed.
        """
        offsets, count = self._offsets, 0
        batches, self._unindexed = self._unindexed, []
        for batch in batches:
            for record in decode_batch(batch, STORED_LIMITS):
                key, offset = record.key or b"", record.offset
                if offset > self._highest_offset:  # This spares most records the lookup.
                    self._highest_offset = offset
                    offsets.put(key, offset)
                elif offsets.get(key, NO_OFFSET) < offset:
                    offsets.put(key, offset)
                count += 1
                if not count % _KEYS_PER_STEP:
                    yield

    def finish(self) -> Steps[SelectedRecords]:
        """Select the latest record of each key, and all records of the open transactions.

        Raises `CorruptRecordError` if a batch is malformed.
        """
        self._unindexed += [batch for _, batch, _ in self._undecoded.values()]
        self._undecoded.clear()
        yield from self.index_keys()
        # Sorting all offsets at once would be one long step, and need an object for each.
        runs, offsets = [], self._offsets.values()
        while run := array("q", sorted(islice(offsets, _RUN_OFFSETS))):
            runs.append(iter(run))
            yield
        pending = sorted(
            (header.base_offset, header.next_offset)
            for batches in self._open.values()
            for header, _ in batches
        )
        pending_offsets = (offset for start, end in pending for offset in range(start, end))
        return SelectedRecords(merge(pending_offsets, *runs), {start for start, _ in pending})


class SelectedRecords:
    """The offsets of the records that a loading coordinator has to replay, in log order.

    `next_offset` is the first one that has not been taken, or `NO_OFFSET` if none is left.
    `pending_batches` holds the base offsets of the batches whose transactions are still open.
    """

    __slots__ = ("_offsets", "next_offset", "pending_batches")

    def __init__(self, offsets: Iterator[int], pending_batches: Container[int]) -> None:
        self._offsets = offsets
        self.next_offset = next(offsets, NO_OFFSET)
        self.pending_batches = pending_batches

    def take(self, header: BatchHeader, batch: bytes) -> Iterator[Record]:
        """Yield the selected records of the log's next batch, which is decoded only if it has any.

        Selected records that the log cleaner has removed in the meantime are skipped.
        """
        if not 0 <= self.next_offset < header.next_offset:
            return
        for record in decode_batch(batch, STORED_LIMITS):
            self.skip_to(record.offset)
            if record.offset == self.next_offset:
                yield record
        self.skip_to(header.next_offset)

    def skip_to(self, offset: int) -> None:
        """Give up the selected records below `offset`."""
        while 0 <= self.next_offset < offset:
            self.next_offset = next(self._offsets, NO_OFFSET)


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
