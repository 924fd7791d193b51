"""Verifies stored data before serving it to clients.

A batch's CRC does not cover its base offset or leader epoch. However, offsets increase from batch
to batch, and the leader epoch cache knows each epoch. On a mismatch, the segment is marked as
damaged and the read fails. Reads trust the data that this process has written or verified, but only
until the next regular retention check.
"""

import weakref
from contextlib import suppress
from struct import Struct
from typing import NamedTuple

from minikafka.protocol.ids import NO_EPOCH
from minikafka.records.batch import (
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    MAGIC,
    has_valid_crc,
    read_header,
    walk,
)
from minikafka.records.crc_chain import RESTART, is_intact_chain, write_link
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.batches import WRONG_CRC, NoBatchError
from minikafka.server.log.formats.blocks import Block
from minikafka.server.log.leader_epochs import LeaderEpochs
from minikafka.server.log.log_state import LogState
from minikafka.server.log.segments.empty_markers import note_empty_markers
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.verified_ranges import VerifiedRanges

_SEGMENTS_PER_STEP = 1000
_MINIMUM_LENGTH = HEADER_BYTES - LOG_OVERHEAD_BYTES
_unpack_checked = Struct(">qiibI2xi30xi").unpack_from
"""Decodes the base offset, length, leader epoch, magic, CRC, last offset delta and record count."""


class _Run(NamedTuple):
    """The batches from a block's start to the position `end`, whose headers are right.

    `is_intact` is true if the block's data holds them completely and they match their CRCs. `empty`
    lists where in that data the batches without records begin.
    """

    end: int
    last_offset: int
    is_intact: bool
    empty: list[int]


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

    def forget(self) -> Steps[None]:
        """Treat all stored batches as unverified, including those that this process wrote."""
        self._segments.recent_positions.clear()  # A read at one of those checks no CRC.
        for count, segment in enumerate(self._segments.all, 1):
            segment.verified = VerifiedRanges(segment.size)
            if count % _SEGMENTS_PER_STEP == 0:
                yield

    def intact_size(self, segment: Segment, start: int, size: int) -> Steps[int]:
        """Return how many of the `size` bytes at `start` precede the first batch with a wrong CRC.

        Raises `CorruptLogError` if that is the batch at `start`, or if `check_headers` would. Only
        batches from before the last retention check or the start are verified, each of them once.
        """
        position, stop = start, min(start + size, segment.verified.preexisting_bytes)
        while (position := segment.verified.first_unverified(position)) < stop:
            block, run = yield from self._read_ordered(segment, position, stop)
            position = yield from _accept_intact(segment, block, run, start)
            if position < run.end:
                return position - start
            del block, run  # Otherwise every paused read of a wide fetch would hold its data.
        return size

    def check_headers(self, segment: Segment, start: int, end: int) -> Steps[None]:
        """Raise `CorruptLogError` unless the batches between `start` and `end` are in offset order,
        lie within the segment's offsets, and match the leader epoch cache.
        """
        position, stop = start, min(end, segment.verified.preexisting_bytes)
        while (position := segment.verified.first_unverified(position)) < stop:
            position = (yield from self._read_ordered(segment, position, stop))[1].end

    def read_intact(self, segment: Segment, start: int) -> Steps[Block]:
        """Read and check the block at `start`, even if it has been verified before.

        The block ends before a batch with a wrong CRC. Raises the errors of `intact_size`.
        """
        block, run = yield from self._read_ordered(segment, start, segment.size, decode=True)
        end = yield from _accept_intact(segment, block, run, start)
        return block._replace(end=end, headers=[each for each in block.headers if each[0] < end])

    def require_order(self, segment: Segment, block: Block, next_offset: int) -> None:
        """Do the checks of `check_headers` on a block, which must not begin below `next_offset`."""
        self._check(segment, block, block.end, next_offset)

    def _read_ordered(
        self, segment: Segment, start: int, stop: int, *, decode: bool = False
    ) -> Steps[tuple[Block, _Run]]:
        yield  # Pause first, because one request can ask for thousands of unverified ranges.
        block = yield from segment.read_block(start, stop, decode=decode)
        run = self._check(segment, block, block.end if decode else stop, segment.base_offset)
        following = None
        if run.end < segment.size:
            # The following batch can reveal a wrong offset in the last one.
            with suppress(CorruptLogError):
                following = yield from segment.header_at(run.end)
        if following is not None and following.base_offset <= run.last_offset:
            raise _overlap_error(segment, run.end, following.base_offset, run.last_offset)
        return block, run

    def _check(self, segment: Segment, block: Block, stop: int, next_offset: int) -> _Run:
        """Check the batches in a block's data that begin before the position `stop`.

        Raises `CorruptLogError` for a wrong offset or epoch. This loop is most of the time of
        `bench.aged --only catch-up`, so it builds no headers and looks up each epoch only once.
        """
        start, data, epochs = block.start, block.data, self._epochs
        end_offset, last_offset = self.end_offset(segment), next_offset - 1
        epoch, epoch_end = NO_EPOCH, next_offset
        chain, last_crc, empty = bytearray(data), 0, []
        at, size = 0, len(data)
        stop_at = min(stop - start, size - HEADER_BYTES + 1)
        while at < stop_at:
            offset, length, batch_epoch, magic, crc, delta, count = _unpack_checked(data, at)
            end = at + (LOG_OVERHEAD_BYTES + length)
            if (magic != MAGIC or length < _MINIMUM_LENGTH or delta < 0 or end > size) and at:
                break  # The next block starts here, and `read_block` judges its first header.
            if offset <= last_offset:
                raise _overlap_error(segment, start + at, offset, last_offset)
            last_offset = offset + delta
            if last_offset >= epoch_end:
                if last_offset >= end_offset:
                    reason = f"the batch at offset {offset} is out of order"
                    raise segment.mark_damaged(NoBatchError(start + at, reason))
                epoch, epoch_end = epochs.at(offset), epochs.next_start(offset, end_offset)
            if batch_epoch != epoch and epoch >= 0:
                reason = (
                    f"the batch has leader epoch {batch_epoch}, but its offset belongs to epoch "
                    f"{epoch}"
                )
                raise segment.mark_damaged(NoBatchError(start + at, reason))
            if not count:
                empty.append(at)
            write_link(chain, at, last_crc, RESTART)
            at, last_crc = end, crc
        return _Run(start + at, last_offset, is_intact_chain(chain, at, last_crc), empty)


def _overlap_error(segment: Segment, at: int, offset: int, previous: int) -> CorruptLogError:
    return segment.mark_damaged(NoBatchError(at, f"offset {offset} follows offset {previous}"))


def _accept_intact(segment: Segment, block: Block, run: _Run, required: int) -> Steps[int]:
    """Mark the batches of a run as verified up to the first wrong CRC, and return where they end.

    Raises `CorruptLogError` if the wrong one is at the position `required`.
    """
    start, size = block.start, run.end - block.start
    if len(block.data) < size:
        yield from segment.warm(start, size)
        size = size if has_valid_crc(segment.open_file().pread(size, start)) else 0
    elif not run.is_intact:
        view = memoryview(block.data)[:size]
        batches = ((at, view[at : at + header.size_bytes]) for at, header in walk(view))
        size = next((at for at, batch in batches if not has_valid_crc(batch)), size)
    if start + size == required:
        raise segment.mark_damaged(NoBatchError(required, WRONG_CRC))
    empty = [(start + at, read_header(block.data, at)) for at in run.empty if at < size]
    note_empty_markers(segment, empty)
    segment.verified.add(start, start + size)
    return start + size


def verify_if_read_again(segment: Segment, position: int, size: int) -> Steps[None]:
    """Check the CRC of the first batch of a read if the previous read started at the same position.

    The broker does not normally check CRCs when it serves data that it has just written, so clients
    are the first to notice corruption of that data. A client that cannot get past a batch fetches
    it again, which lets the broker detect and log the problem. Raises `CorruptLogError` if the CRC
    does not match.
    """
    is_repeated, segment.verified.last_read = segment.verified.last_read == position, position
    if is_repeated and position != segment.verified.last_rechecked:
        yield from segment.warm(position, size)
        if not has_valid_crc(segment.open_file().pread(size, position)):
            raise segment.mark_damaged(NoBatchError(position, WRONG_CRC))
        segment.verified.last_rechecked = position
