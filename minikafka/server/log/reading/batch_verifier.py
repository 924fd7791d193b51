"""Verifies the data that already existed when a log was opened, before serving it to clients.

A batch's CRC does not cover its base offset or leader epoch. However, offsets increase from batch
to batch, and the leader epoch cache knows each epoch. On a mismatch, the segment is marked as
damaged and the read fails. Reads trust the data that this process wrote itself.
"""

import weakref
from contextlib import suppress

from minikafka.records.batch import has_valid_crc
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.batches import NoBatchError
from minikafka.server.log.formats.blocks import Block
from minikafka.server.log.leader_epochs import LeaderEpochs
from minikafka.server.log.log_state import LogState
from minikafka.server.log.segments.empty_markers import note_if_empty_marker
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.log.segments.segment import Segment

WRONG_CRC = "the batch does not match its CRC"


class BatchVerifier:
    """Checks the batches of one log. All positions are byte positions in a segment."""

    __slots__ = ("_epochs", "_log", "_segments")

    def __init__(self, log: LogState, segments: LogSegments, epochs: LeaderEpochs) -> None:
        self._log: LogState = weakref.proxy(log)  # A cycle would keep a closed log in memory.
        self._segments = segments
        self._epochs = epochs

    def end_offset(self, segment: Segment) -> int:
        """Return the offset below which all batches of `segment` must lie."""
        return self._segments.end_offset(segment, self._log.log_end_offset)

    def intact_size(self, segment: Segment, start: int, size: int) -> Steps[int]:
        """Return how many of the `size` bytes at `start` precede the first batch with a wrong CRC.

        Raises `CorruptLogError` if that is the batch at `start`, or if `check_headers` would. Only
        batches from an earlier run are verified, and each of them only once.
        """
        position, stop = start, min(start + size, segment.verified.preexisting_bytes)
        while (position := segment.verified.first_unverified(position)) < stop:
            block = yield from self._read_ordered(segment, position, stop)
            position = yield from _check_crcs(segment, block, start)
            if position < block.end:
                return position - start
            del block  # Otherwise every paused read of a wide fetch would hold its headers.
        return size

    def check_headers(self, segment: Segment, start: int, end: int) -> Steps[None]:
        """Raise `CorruptLogError` unless the batches between `start` and `end` are in offset order,
        lie within the segment's offsets, and match the leader epoch cache.
        """
        position, stop = start, min(end, segment.verified.preexisting_bytes)
        while (position := segment.verified.first_unverified(position)) < stop:
            position = (yield from self._read_ordered(segment, position, stop)).end

    def read_intact(self, segment: Segment, start: int) -> Steps[Block]:
        """Read and check the block at `start`, even if it has been verified before.

        The block ends before a batch with a wrong CRC. Raises the errors of `intact_size`.
        """
        block = yield from self._read_ordered(segment, start, segment.size)
        end = yield from _check_crcs(segment, block, start)
        return block._replace(end=end, headers=[each for each in block.headers if each[0] < end])

    def _read_ordered(self, segment: Segment, start: int, stop: int) -> Steps[Block]:
        yield  # Pause first, because one request can ask for thousands of unverified ranges.
        block = yield from segment.read_block(start, stop)
        headers = block.headers
        if block.end < segment.size:
            # The following batch can reveal a wrong offset in the last one.
            with suppress(CorruptLogError):
                headers = [*headers, (block.end, (yield from segment.header_at(block.end)))]
        self.require_order(segment, block._replace(headers=headers), segment.base_offset)
        return block

    def require_order(self, segment: Segment, block: Block, next_offset: int) -> None:
        """Do the checks of `check_headers` on a block, which must not begin below `next_offset`."""
        epochs, end_offset = self._epochs, self.end_offset(segment)
        for at, header in block.headers:
            offset = header.base_offset
            if offset < next_offset:
                reason = f"offset {offset} follows offset {next_offset - 1}"
            elif at == block.end:
                break
            elif (next_offset := offset + header.last_offset_delta + 1) > end_offset:
                reason = f"the batch at offset {offset} is out of order"
            elif 0 <= (epoch := epochs.at(offset)) != header.partition_leader_epoch:
                reason = (
                    f"the batch has leader epoch {header.partition_leader_epoch}, but its offset "
                    f"belongs to epoch {epoch}"
                )
            else:
                continue
            raise segment.mark_damaged(NoBatchError(at, reason))


def _check_crcs(segment: Segment, block: Block, required: int) -> Steps[int]:
    """Mark the batches of an ordered block as verified up to the first wrong CRC, and return where
    they end. Raises `CorruptLogError` if the wrong one is at the position `required`.
    """
    if len(block.data) < (size := block.end - block.start):
        yield from segment.warm(block.start, size)
        block = block._replace(data=segment.open_file().pread(size, block.start))
    end = next((at for at, _, batch in block.batches() if not has_valid_crc(batch)), block.end)
    if end == required:
        raise segment.mark_damaged(NoBatchError(end, WRONG_CRC))
    for at, header in block.headers:
        if not header.record_count:
            note_if_empty_marker(segment, at, header)
    segment.verified.add(block.start, end)
    return end


def verify_if_read_again(segment: Segment, position: int, size: int) -> Steps[None]:
    """Check the CRC of the first batch of a read if the previous read started at the same position.

    The broker does not normally check CRCs when it serves data that it wrote itself, so clients are
    the first to notice corruption of that data. A client that cannot get past a batch fetches it
    again, which lets the broker detect and log the problem. Raises `CorruptLogError` if the CRC
    does not match.
    """
    is_repeated, segment.verified.last_read = segment.verified.last_read == position, position
    if is_repeated and position != segment.verified.last_rechecked:
        yield from segment.warm(position, size)
        if not has_valid_crc(segment.open_file().pread(size, position)):
            raise segment.mark_damaged(NoBatchError(position, WRONG_CRC))
        segment.verified.last_rechecked = position
