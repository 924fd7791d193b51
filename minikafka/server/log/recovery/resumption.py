"""Restores a segment's indexes up to a snapshot, so that recovery can skip the batches before it.

The batches below the recovery point are durable, but the index files may not be. A power failure
can have torn a later version of them, and they have no checksums. They are therefore used only as
far as they are consistent with themselves and with the batches that they point to. The skipped
batches and their aborted transactions are verified on first use, as after a clean shutdown.
"""

from collections.abc import Sequence
from contextlib import closing
from operator import lt

from minikafka.records.batch import BatchHeader
from minikafka.runtime.slices import Steps
from minikafka.server.log.formats.batches import NoBatchError, walk_headers
from minikafka.server.log.formats.indexes import TIME_ENTRY_BYTES, OffsetIndex, TimeEntry, TimeIndex
from minikafka.server.log.formats.segment_files import INDEX_SUFFIX, TIME_INDEX_SUFFIX
from minikafka.server.log.formats.transaction_index import ENTRY_BYTES, decode_aborted
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.segment_indexes import SegmentIndexes

_ENTRIES_PER_STEP = 20_000
_SECTOR_BYTES = 512


def restore_indexes(segment: Segment, offset: int, index_interval_bytes: int) -> Steps[BatchHeader]:
    """Give `segment` the size, offset index and time index that it had when it ended at `offset`.

    Return the header of the last batch before `offset`. Raises `FileNotFoundError` if an index is
    missing, and `NoBatchError` if the indexes or the batches are inconsistent. The segment must
    then be recovered from its start.
    """
    index = OffsetIndex.decode(segment.files.read(INDEX_SUFFIX))
    yield
    data = segment.files.read(TIME_INDEX_SUFFIX)
    time_index = TimeIndex.decode(data)
    # A power failure cuts a file at a sector boundary, or leaves zeros at its end.
    may_be_torn = not len(data) % _SECTOR_BYTES or len(data) != len(time_index) * TIME_ENTRY_BYTES
    index.truncate(offset - segment.base_offset)
    time_index.truncate(offset - segment.base_offset)
    for column in (index.offsets, index.positions, time_index.timestamps, time_index.offsets):
        yield from _require_ascending(column)
    timestamp, relative_offset = time_index.last()
    if timestamp >= 0 and (yield from _timestamp_at(segment, index, relative_offset)) != timestamp:
        raise NoBatchError(0, "the last time index entry does not match its batch")
    last_indexed = yield from _timestamp_at(segment, index, index.offsets[-1] if index else 0)
    if last_indexed > timestamp or (may_be_torn and last_indexed < timestamp):
        # The time index may have lost its end, so index the batches after its last entry again.
        index.truncate(relative_offset + 1)
    first = yield from _timestamp_at(segment, index, 0)
    segment.size = index.positions[-1] if index else 0
    indexes = segment.indexes = SegmentIndexes(segment.base_offset, segment.size)
    indexes.offsets, indexes.times = index, time_index
    indexes.set_timestamps(first, TimeEntry(timestamp, segment.base_offset + relative_offset))
    return (yield from _index_up_to(segment, offset, index_interval_bytes))


def _require_ascending(values: Sequence[int]) -> Steps[None]:
    for start in range(0, len(values), _ENTRIES_PER_STEP):
        part = values[start : start + _ENTRIES_PER_STEP + 1]
        if part[0] < 0 or not all(map(lt, part, part[1:])):
            raise NoBatchError(0, "the index entries are not in ascending order")
        yield


def _timestamp_at(segment: Segment, index: OffsetIndex, relative_offset: int) -> Steps[int]:
    """Return the timestamp of the batch at an offset, checking the index entry before it."""
    file, base_offset = segment.open_file(), segment.base_offset
    indexed, position = index.lookup(relative_offset)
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
    segment: Segment, offset: int, producers: ProducerStates
) -> Steps[None]:
    """Cut the entries from the end of a transaction index that were written after `offset`.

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
        file.truncate(size)
