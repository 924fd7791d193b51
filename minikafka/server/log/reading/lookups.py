"""Finds records by timestamp, for ListOffsets.

These lookups have to decode batches. A batch header only has the largest timestamp in the batch,
but ListOffsets needs the offset of the exact record. A lookup raises `OversizedRecordError` if it
has to read a compressed record of more than `max_record_bytes`. As in Kafka, it does not read the
records after the one that it finds.

If a compressed batch is invalid or exceeds `PRODUCED_LIMITS`, a lookup returns its first offset. A
consumer that starts there may read some records that are too old, but it skips none.
"""

from collections.abc import Iterator
from typing import NamedTuple

from minikafka.records.batch import HEADER_BYTES, BatchHeader, has_valid_crc
from minikafka.records.errors import CorruptRecordError, OversizedRecordError
from minikafka.records.limits import PRODUCED_LIMITS
from minikafka.records.record import expand
from minikafka.records.varint import MalformedRecordError, int64, read_varint, read_varlong
from minikafka.runtime.slices import Steps
from minikafka.server.log.formats.batches import NoBatchError
from minikafka.server.log.segments.indexing import (
    find_offset,
    indexed_position,
    load_timestamps,
    time_entry,
)
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.log.segments.segment import Segment

_SEARCH_STEP_BYTES = 8192
"""A search usually ends within the distance between two index entries."""
_RECORDS_PER_STEP = 500


class RecordPosition(NamedTuple):
    """A record found by timestamp. `leader_epoch` is the epoch of its batch, or -1 if unknown."""

    offset: int
    timestamp: int
    leader_epoch: int


def first_at_or_after(
    segments: LogSegments, timestamp: int, start_offset: int, max_record_bytes: int
) -> Steps[RecordPosition | None]:
    """Return the first record at or after `start_offset` whose timestamp is at least `timestamp`
    (ms).
    """
    for at, segment in enumerate(segments.all):
        if not segment.indexes.has_timestamps:
            yield from load_timestamps(segment)
        if segment.indexes.largest.timestamp >= timestamp:
            entry = yield from time_entry(segment, lambda index: index.lookup(timestamp))
            position = yield from _position_of(segments, segment, max(entry.offset, start_offset))
            found = yield from _search(segment, position, timestamp, start_offset, max_record_bytes)
            if found is not None:
                if at and start_offset < found.offset == segment.base_offset:
                    # The right record may be among the lost ones before this segment.
                    yield from segments.gaps.check_end(segments.all[at - 1], found.offset)
                    segments.all[at - 1].forget_indexes()
                return found
    return None


def latest(segments: LogSegments, max_record_bytes: int) -> Steps[RecordPosition | None]:
    """Return the first record that has the largest timestamp in the log, or None if no record has a
    timestamp.
    """
    newest = segments.all[0]
    for segment in segments.all:
        if not segment.indexes.has_timestamps:
            yield from load_timestamps(segment)
        if segment.indexes.largest.timestamp > newest.indexes.largest.timestamp:
            newest = segment
    timestamp, last_offset = newest.indexes.largest
    if timestamp < 0:
        return None
    position = yield from _position_of(segments, newest, last_offset)
    return (yield from _search(newest, position, timestamp, 0, max_record_bytes))


def _position_of(segments: LogSegments, segment: Segment, offset: int) -> Steps[int]:
    """Return the position of the index entry before `offset`, and free unneeded indexes."""
    yield from find_offset(segment, offset)
    position = yield from indexed_position(segment, offset)
    if segment is not segments.active:
        segment.forget_indexes()
    return position


def _search(
    segment: Segment, position: int, timestamp: int, start_offset: int, max_record_bytes: int
) -> Steps[RecordPosition | None]:
    while position < segment.size:
        block = yield from segment.read_block(position, position + _SEARCH_STEP_BYTES)
        for at, header in block.headers:
            if header.max_timestamp >= timestamp and header.last_offset >= start_offset:
                yield from segment.warm(at, header.size_bytes)
                found = yield from _search_batch(
                    segment, at, header, timestamp, start_offset, max_record_bytes
                )
                if found is not None:
                    return found
                yield
        position = block.end
        yield
    return None


def _search_batch(
    segment: Segment,
    position: int,
    header: BatchHeader,
    timestamp: int,
    start_offset: int,
    max_record_bytes: int,
) -> Steps[RecordPosition | None]:
    batch = segment.open_file().pread(header.size_bytes, position)
    if not has_valid_crc(batch):
        reason = f"the CRC of the batch at offset {header.base_offset} is wrong"
        raise segment.corrupt(NoBatchError(position, reason))
    epoch = header.partition_leader_epoch
    try:
        for index, (offset, stamp) in enumerate(_stamps(batch, header, max_record_bytes), 1):
            if stamp >= timestamp and offset >= start_offset:
                return RecordPosition(offset, stamp, epoch)
            # Paused lookups would each hold their decompressed data.
            if not index % _RECORDS_PER_STEP and not header.codec:
                yield
    except CorruptRecordError:
        if not header.codec:
            raise
        # The leader did not check this batch (ADR 4).
        return RecordPosition(max(header.base_offset, start_offset), header.max_timestamp, epoch)
    return None


def _stamps(batch: bytes, header: BatchHeader, max_record_bytes: int) -> Iterator[tuple[int, int]]:
    """Yield the offset and the timestamp of each record, and skip its key, value and headers."""
    data, at = batch, HEADER_BYTES
    if header.codec and header.record_count:
        data, at = expand(memoryview(batch), header, PRODUCED_LIMITS), 0
    try:
        for _ in range(header.record_count):
            length, start = read_varint(data, at)
            if header.codec and length > max_record_bytes:
                raise OversizedRecordError(max_record_bytes)
            time_delta, at = read_varlong(data, start + 1)
            offset_delta, at = read_varint(data, at)
            if not at < start + length <= len(data):
                raise MalformedRecordError("a record has an invalid length")
            if header.codec and not 0 <= offset_delta <= header.last_offset_delta:
                raise MalformedRecordError("the offset of a record is outside its batch")
            at, stamp = start + length, int64(header.base_timestamp + time_delta)
            yield (
                header.base_offset + offset_delta,
                header.max_timestamp if header.timestamp_type else stamp,
            )
    except (MalformedRecordError, IndexError) as error:
        raise CorruptRecordError(f"malformed record: {error}") from error
