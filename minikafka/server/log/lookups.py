"""Finds records by timestamp, for ListOffsets.

These lookups have to decode batches. A batch header only has the largest timestamp in the batch,
but ListOffsets needs the offset of the exact record. A lookup raises `OversizedRecordError` if it
has to read a compressed record of more than `max_record_bytes`. As in Kafka, it does not read the
records after the one that it finds.
"""

from collections.abc import Sequence
from typing import NamedTuple

from minikafka.records.batch import HEADER_BYTES, BatchHeader, has_valid_crc
from minikafka.records.compression import decompress
from minikafka.records.errors import CorruptRecordError
from minikafka.records.record import DECOMPRESSED_LIMIT_BYTES, decode_records
from minikafka.records.record_sizes import ANY_RECORD_SIZE, require_record_sizes
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.indexes import TimeEntry
from minikafka.server.log.segment import Segment, matches_time_entry
from minikafka.server.log.segment_files import LOG_SUFFIX


class RecordPosition(NamedTuple):
    """A record found by timestamp. `leader_epoch` is the epoch of its batch, or -1 if unknown."""

    offset: int
    timestamp: int
    leader_epoch: int


def first_at_or_after(
    segments: Sequence[Segment], timestamp: int, start_offset: int, max_record_bytes: int
) -> RecordPosition | None:
    """Return the first record at or after `start_offset` whose timestamp is at least `timestamp`
    (ms).
    """
    for segment in segments:
        segment.load_timestamps()
        if segment.largest.timestamp >= timestamp:
            found = _search(segment, timestamp, start_offset, max_record_bytes)
            if found is not None:
                return found
    return None


def latest(segments: Sequence[Segment], max_record_bytes: int) -> RecordPosition | None:
    """Return the first record that has the largest timestamp in the log, or None if no record has a
    timestamp.
    """
    newest: Segment | None = None
    for segment in segments:
        segment.load_timestamps()
        if newest is None or segment.largest.timestamp > newest.largest.timestamp:
            newest = segment
    if newest is None or newest.largest.timestamp < 0:
        return None
    timestamp, last_offset = newest.largest
    for at, header in newest.headers(newest.find(last_offset)[0]):
        if header.max_timestamp == timestamp:
            return _search_batch(newest, at, header, timestamp, 0, max_record_bytes)
    return None


def _search(
    segment: Segment, timestamp: int, start_offset: int, max_record_bytes: int
) -> RecordPosition | None:
    known, relative = segment.time_index.lookup(timestamp)
    entry = TimeEntry(known, segment.base_offset + relative)
    if (known, relative) != (-1, 0) and not matches_time_entry(segment, entry):
        segment.rebuild_indexes(f"no batch has timestamp {known} at offset {entry.offset}")
        relative = segment.time_index.lookup(timestamp)[1]
    from_offset = segment.base_offset + relative
    relative_start = max(from_offset, start_offset) - segment.base_offset
    _, position = segment.index.lookup(relative_start)
    for at, header in segment.headers(position):
        if header.max_timestamp >= timestamp and header.last_offset >= start_offset:
            found = _search_batch(segment, at, header, timestamp, start_offset, max_record_bytes)
            if found is not None:
                return found
    return None


def _search_batch(
    segment: Segment,
    position: int,
    header: BatchHeader,
    timestamp: int,
    start_offset: int,
    max_record_bytes: int,
) -> RecordPosition | None:
    batch = segment.file.pread(header.size_bytes, position)
    if not has_valid_crc(batch):
        reason = f"the CRC of the batch at offset {header.base_offset} is wrong"
        raise CorruptLogError(segment.files.path(LOG_SUFFIX), position, reason)
    try:
        records = decode_records(batch)
    except CorruptRecordError:
        if not header.codec:
            raise
        # The producer sent invalid compressed data, which the leader did not check (ADR 4). Use the
        # batch header instead, so that timestamp lookups in this log keep working.
        offset = max(header.base_offset, start_offset)
        return RecordPosition(offset, header.max_timestamp, header.partition_leader_epoch)
    found, read_count = None, 0
    for record in records:
        read_count += 1
        if record.timestamp >= timestamp and record.offset >= start_offset:
            found = RecordPosition(record.offset, record.timestamp, header.partition_leader_epoch)
            break
    if header.codec and max_record_bytes < ANY_RECORD_SIZE:
        data = decompress(header.codec, batch[HEADER_BYTES:], DECOMPRESSED_LIMIT_BYTES)
        require_record_sizes(data, read_count, max_record_bytes)
    return found
