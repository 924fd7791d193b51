"""Restores a segment's indexes up to a snapshot, so that recovery can skip the batches before it.

The batches below the recovery point are durable, but the index files may not be. A power failure
can have torn a later version of them, and they have no checksums. They are therefore used only as
far as they are consistent with themselves and with the batches that they point to. The skipped
batches and their aborted transactions are verified on first use, as after a clean shutdown.
"""

from contextlib import closing
from operator import lt

from minikafka.records.batch import BatchHeader
from minikafka.runtime.slices import Steps
from minikafka.server.log.formats.batches import NoBatchError, walk_headers
from minikafka.server.log.formats.indexes import TIME_ENTRY_BYTES, OffsetIndex, TimeEntry, TimeIndex
from minikafka.server.log.formats.transaction_index import (
    ENTRY_BYTES,
    AbortedEntries,
    decode_aborted,
)
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.segments.index_file import IndexFile
from minikafka.server.log.segments.segment import Segment

_SECTOR_BYTES = 512
_NOT_ASCENDING = "the index entries are not in ascending order"


def restore_indexes(segment: Segment, offset: int, index_interval_bytes: int) -> Steps[BatchHeader]:
    """Give `segment` the size, offset index and time index that it had when it ended at `offset`.

    Return the header of the last batch before `offset`. Raises `FileNotFoundError` if an index is
    missing, and `NoBatchError` if the indexes or the batches are inconsistent. The segment must
    then be recovered from its start.
    """
    index = IndexFile(OffsetIndex, segment.files, segment.indexes.memory)
    time_index = IndexFile(TimeIndex, segment.files, segment.indexes.memory)
    yield from index.load()
    yield from time_index.load()
    # A power failure cuts a file at a sector boundary, or leaves zeros at its end.
    size = segment.files.disk.stat(time_index.path).size
    may_be_torn = not size % _SECTOR_BYTES or size != len(time_index) * TIME_ENTRY_BYTES
    yield from _truncate(index, offset - segment.base_offset)
    yield from _truncate(time_index, offset - segment.base_offset)
    yield from _require_ascending(index)
    yield from _require_ascending(time_index)
    timestamp, relative_offset = time_index.newest.entries.last()
    if timestamp >= 0 and (yield from _timestamp_at(segment, index, relative_offset)) != timestamp:
        raise NoBatchError(0, "the last time index entry does not match its batch")
    last_indexed = yield from _timestamp_at(
        segment, index, index.newest.entries.offsets[-1] if index else 0
    )
    if last_indexed > timestamp or (may_be_torn and last_indexed < timestamp):
        # The time index may have lost its end, so index the batches after its last entry again.
        yield from _truncate(index, relative_offset + 1)
    first = yield from _timestamp_at(segment, index, 0)
    segment.size = index.newest.entries.positions[-1] if index else 0
    segment.use_indexes(indexes := segment.new_indexes(segment.size))
    indexes.offsets, indexes.times = index, time_index
    indexes.set_timestamps(first, TimeEntry(timestamp, segment.base_offset + relative_offset))
    return (yield from _index_up_to(segment, offset, index_interval_bytes))


def _truncate[EntriesT: (OffsetIndex, TimeIndex)](
    index: IndexFile[EntriesT], relative_offset: int
) -> Steps[None]:
    window = yield from index.around(index.newest.entries.BY_OFFSET, relative_offset)
    index.truncate(relative_offset, window)
    if index and not index.newest.entries:
        raise NoBatchError(0, _NOT_ASCENDING)


def _require_ascending[EntriesT: (OffsetIndex, TimeIndex)](
    index: IndexFile[EntriesT],
) -> Steps[None]:
    start, previous = 0, [-1, -1]
    while start < len(index):
        entries = yield from index.entries_from(start)
        for last, column in zip(previous, entries.columns(), strict=True):
            if column[0] <= last or not all(map(lt, column, column[1:], strict=False)):
                raise NoBatchError(0, _NOT_ASCENDING)
        start, previous = start + len(entries), [column[-1] for column in entries.columns()]


def _timestamp_at(
    segment: Segment, index: IndexFile[OffsetIndex], relative_offset: int
) -> Steps[int]:
    """Return the timestamp of the batch at an offset, checking the index entry before it."""
    window = yield from index.around(OffsetIndex.BY_OFFSET, relative_offset)
    indexed, position = window.entries.lookup(relative_offset)
    file, base_offset = segment.open_file(), segment.base_offset
    for at, header in walk_headers(file, position, file.size):
        if at == position and 0 <= indexed != header.last_offset - base_offset:
            raise NoBatchError(at, "an offset index entry does not match its batch")
        if header.last_offset >= base_offset + relative_offset:
            return header.max_timestamp
        yield
    raise NoBatchError(position, "an index points past the end of the file")


def _index_up_to(segment: Segment, offset: int, interval_bytes: int) -> Steps[BatchHeader]:
    """Index the batches from `segment.size` up to `offset`, and return the last header."""
    end_offset = segment.base_offset
    for _, header in walk_headers(segment.open_file(), segment.size, segment.open_file().size):
        if header.base_offset < end_offset or header.next_offset > offset:
            break
        end_offset = header.next_offset
        segment.batch_appended(
            end_offset - 1, header.max_timestamp, header.size_bytes, interval_bytes
        )
        if end_offset == offset:
            return header
        yield
    raise NoBatchError(segment.size, f"no batch ends at offset {offset - 1}")


def restore_transaction_index(
    segment: Segment, offset: int, producers: ProducerStates, removed: AbortedEntries
) -> Steps[None]:
    """Move the entries that were written after `offset` from a transaction index to `removed`.

    Such an entry may be torn, so an entry stays only if it describes a transaction that had ended
    at `offset`.
    """
    index = segment.transaction_index
    index.read_checksum(segment.size)  # It was written with the snapshot.
    if not index.exists:
        return
    with closing(segment.files.disk.open(index.path, create=False)) as file:
        size, last_offset = 0, segment.base_offset - 1
        while entries := decode_aborted(file.pread(ENTRY_BYTES, size)):
            entry = entries[0]
            is_in_order = max(last_offset, entry.first_offset) < entry.last_offset < offset
            if not is_in_order or entry.first_offset in producers.transactions.open:
                break
            size, last_offset = size + ENTRY_BYTES, entry.last_offset
            yield
        removed.extend(file.pread(file.size - size, size))
        file.truncate(size)
