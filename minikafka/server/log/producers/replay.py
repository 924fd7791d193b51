"""Rebuilds the producer state that snapshots lack, by reading batch headers from the log.

A snapshot contains only the last batch of each producer, and nothing that was appended after the
snapshot.
"""

import logging
from bisect import bisect_left
from collections.abc import Sequence

from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.blocks import BLOCK_BYTES
from minikafka.server.log.formats.markers import read_marker
from minikafka.server.log.producers.entry import CachedBatch, ProducerState
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.segments.indexing import entries_at_offset, find_offset
from minikafka.server.log.segments.log_segments import index_of_segment
from minikafka.server.log.segments.scan_past_damage import Pause, WholeBatch, scan_with_pauses
from minikafka.server.log.segments.segment import Segment

_LOG = logging.getLogger("minikafka.log")

_INDEX_ENTRIES_BACK = 64
"""The number of index entries to search backwards for a producer's earlier batches.

This covers 64 large batches, or 256 KiB of small batches.
"""


def rebuild_producers(
    segments: Sequence[Segment],
    producers: ProducerStates,
    snapshots: ProducerSnapshots,
    *,
    log_start_offset: int,
    end_offset: int,
) -> Steps[int]:
    """Restore `producers` to the state at `end_offset`, and return the number of replayed batches.

    Load the newest snapshot and then replay the batch headers after it. Unreadable parts of the log
    are skipped with an error in the broker's log. A client that fetches them gets an error too.
    The segments must not change between the steps.
    """
    found = yield from snapshots.restore(producers, end_offset)
    # Records below the log start offset can still end a transaction that is open in the snapshot.
    start = log_start_offset if found is None else found
    batch_count = 0
    for segment in segments[index_of_segment(segments, start) :]:
        if start >= end_offset or segment.base_offset >= end_offset:
            break
        if segment.size:
            batch_count += yield from _replay(segment, producers, start, end_offset)
            if segment is not segments[-1]:
                segment.forget_indexes()
    return batch_count


def _replay(segment: Segment, producers: ProducerStates, start: int, end_offset: int) -> Steps[int]:
    count, last_position = 0, -1
    try:
        position = yield from _position_of(segment, start)
        while position < segment.size:
            block = yield from segment.read_block(position)
            for _, header, batch in block.batches():
                if header.base_offset >= end_offset:
                    return count
                if header.producer_id >= 0 and header.last_offset >= start:
                    producers.replay(header, read_marker(header, batch))
                count += 1
            position, last_position = block.end, block.headers[-1][0]
            producers.transactions.forget_all_but_recent()
            yield
    except CorruptLogError as fault:
        _LOG.error(
            "skipping a corrupt part of the log while rebuilding the producer state: %s", fault
        )
        if not segment.is_missing():
            count += yield from _replay_intact(segment, producers, start, end_offset, last_position)
    return count


def _replay_intact(
    segment: Segment, producers: ProducerStates, start: int, end_offset: int, last_position: int
) -> Steps[int]:
    """Replay the intact batches of a damaged segment that begin after the byte `last_position`.

    Consumers can read these batches and a repair keeps them, so the producer state must have them.
    """
    count, read = 0, segment.open_file().pread
    # The scan starts at the last replayed batch, because the damage may be in its length field.
    for part in scan_with_pauses(read, max(0, last_position), segment.size, segment.base_offset):
        if isinstance(part, Pause):
            yield
            yield from segment.warm(part.position, min(BLOCK_BYTES, segment.size - part.position))
        elif isinstance(part, WholeBatch) and part.position > last_position:
            header = part.header
            if header.base_offset >= end_offset:
                break
            if header.producer_id >= 0 and header.last_offset >= start:
                marker = read_marker(header, read(part.size, part.position))
                producers.replay(header, marker)
                producers.transactions.forget_all_but_recent()
            count += 1
    return count


def has_producer_batches(segments: Sequence[Segment], offset: int) -> Steps[bool]:
    """Return whether any batch from `offset` on has a producer id, or is unreadable or lost."""
    try:
        for segment in segments[index_of_segment(segments, offset) :]:
            if segment.damage:
                return True
            position = yield from _position_of(segment, offset)
            while position < segment.size:
                block = yield from segment.read_block(position)
                if any(header.producer_id >= 0 for _, header in block.headers):
                    return True
                position = block.end
                yield
    except CorruptLogError:
        return True
    return False


def _position_of(segment: Segment, offset: int) -> Steps[int]:
    if offset <= segment.base_offset:
        return 0
    return (yield from find_offset(segment, offset)).position


def earlier_batches(segments: Sequence[Segment], producer: ProducerState) -> list[CachedBatch]:
    """Return the producer's batches that precede its oldest cached batch, oldest first.

    When a whole cluster stops, the log can contain several unacknowledged batches of one producer.
    The producer resends all of them, and without this lookup all but the last would be rejected as
    out of sequence. Only batches of the current producer epoch are returned. The result is empty if
    they are too far back or unreadable.
    """
    if not producer.batches:
        return []
    end_offset = producer.batches[0].first_offset
    at = index_of_segment(segments, end_offset - 1)
    found = ProducerStates(0)
    try:
        # The batches may span a segment boundary.
        for segment in segments[max(0, at - 1) : at + 1]:
            for _, header in segment.headers(_search_position(segment, end_offset)):
                if header.base_offset >= end_offset:
                    break
                if (header.producer_id, header.producer_epoch) == (
                    producer.producer_id,
                    producer.epoch,
                ):
                    found.update(header, header.base_offset)
    except CorruptLogError as fault:
        _LOG.error("cannot read a producer's earlier batches to check for duplicates: %s", fault)
        return []
    known = found.entries.get(producer.producer_id)
    return [] if known is None else known.batches


def _search_position(segment: Segment, end_offset: int) -> int:
    """Return the byte position in a segment that is 64 offset index entries before `end_offset`, or
    0 if there are fewer entries.
    """
    index = run_to_completion(entries_at_offset(segment, end_offset, _INDEX_ENTRIES_BACK + 1))
    nearest = bisect_left(index.offsets, end_offset - segment.base_offset)
    if nearest <= _INDEX_ENTRIES_BACK:
        return 0
    # The search checks the entry. A wrong position would make an intact segment look damaged.
    offset = segment.base_offset + index.offsets[nearest - _INDEX_ENTRIES_BACK]
    return run_to_completion(find_offset(segment, offset)).position
