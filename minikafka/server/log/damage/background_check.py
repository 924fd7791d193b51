"""Reads a whole log from the storage device in order to find damage before a reader does."""

from collections.abc import AsyncGenerator

from minikafka.records.batch import ATTRIBUTES_AT, compute_crc
from minikafka.records.crc import crc32c
from minikafka.runtime.slices import Steps, in_slices
from minikafka.server.log.errors import is_unreadable
from minikafka.server.log.formats.batches import WRONG_CRC, NoBatchError
from minikafka.server.log.formats.blocks import BLOCK_BYTES, Block, decode_block
from minikafka.server.log.formats.segment_files import DAMAGE_SUFFIX, LOG_SUFFIX
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.reading.log_reader import LogReader
from minikafka.server.log.segments.indexing import find_offset
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.log.segments.segment import Segment


class SegmentCheck:
    """The check of one segment, from `offset` on. The segment's offsets end at `end_offset`."""

    def __init__(self, log: PartitionLog, offset: int) -> None:
        self._log = log
        self._offset = offset
        self._version = log.segments.version
        segment = self._segment = log.segments.from_offset(offset)[0]
        self.end_offset = log.segments.end_offset(segment, log.log_end_offset)
        # Only a check of all records that matter can show that earlier damage is gone.
        first_needed = max(segment.base_offset, log.damage_matters_from())
        self._may_clear = bool(segment.damage) and offset <= first_needed

    @property
    def is_outdated(self) -> bool:
        """Whether segments were truncated, deleted or replaced since the check began."""
        return self._log.segments.version != self._version

    def blocks(self) -> AsyncGenerator[Block]:
        """Verify the batches, and yield each intact block. See `check_segment`."""
        return check_segment(self._log.segments, self._log.reader, self._offset)

    def clear_damage(self) -> int | None:
        """Forget the damage of a segment that has passed the check, for example after a restore.

        Return the segment's base offset, or None if there was no damage to forget.
        """
        if not self._may_clear:
            return None
        self._segment.files.remove((DAMAGE_SUFFIX,))
        self._segment.damage = ""
        return self._segment.base_offset


async def check_segment(
    segments: LogSegments, reader: LogReader, offset: int
) -> AsyncGenerator[Block]:
    """Verify the batches from `offset` to the end of their segment, and yield each intact block.

    Stop early if segments are truncated, deleted or replaced. Raises `CorruptLogError` at damage,
    which includes unreadable data, `KafkaError` if the log is closed, and `OSError` otherwise.
    """
    version, segment = segments.version, segments.from_offset(offset)[0]
    position, next_offset, size = 0, segment.base_offset, segment.size
    if offset > next_offset:
        position = await in_slices(reader.consistently(lambda: _locate(segments, offset)))
    while position < size and segments.version == version:
        try:
            block = await _read_block(segment, position, size)
        except (NoBatchError, OSError) as error:
            if isinstance(error, OSError) and not is_unreadable(error):
                raise
            if segments.version != version:
                return
            fault = error if isinstance(error, NoBatchError) else NoBatchError(position, str(error))
            raise segment.mark_damaged(fault) from error
        if segments.version != version:
            return
        reader.verifier.require_order(segment, block, next_offset)
        position, next_offset = block.end, block.headers[-1][1].next_offset
        yield block
    following = segments.after(segment) if segments.version == version else None
    if following is not None and position == segment.size and next_offset < following.base_offset:
        await in_slices(reader.consistently(lambda: segments.mark_if_end_is_lost(segment)))


def first_modified(log: PartitionLog, since_ms: int) -> Steps[int | None]:
    """Return the base offset of the first segment whose file was modified after `since_ms`."""
    for segment in list(log.segments.all):
        if segment.created_ms > since_ms:  # For a loaded segment, this is its file's time.
            return segment.base_offset
        yield
    return None


def _locate(segments: LogSegments, offset: int) -> Steps[int]:
    return (yield from find_offset(segments.from_offset(offset)[0], offset)).position


async def _read(segment: Segment, position: int, size: int) -> bytes:
    """Read a range, and try again after a passing error or a rename that a shortage had delayed."""
    failed_path = ""
    while True:
        path = segment.files.path(LOG_SUFFIX)
        try:
            return await segment.files.disk.read_uncached(path, position, size)
        except OSError:
            if path == failed_path == segment.files.path(LOG_SUFFIX):
                raise
            failed_path = path


async def _read_block(segment: Segment, position: int, end: int) -> Block:
    data = await _read(segment, position, min(BLOCK_BYTES, end - position))
    block = decode_block(data, position, end, end)
    header = block.headers[0][1]
    if header.size_bytes <= len(data):
        crcs = [compute_crc(batch) for _, _, batch in block.batches()]
    else:  # A damaged length can span the whole segment, so a large batch is read in pieces.
        crcs = [crc32c(data[ATTRIBUTES_AT:])]
        for start in range(position + len(data), block.end, BLOCK_BYTES):
            piece = await _read(segment, start, min(BLOCK_BYTES, block.end - start))
            crcs[0] = crc32c(piece, crcs[0])
    for (at, header), crc in zip(block.headers, crcs, strict=True):
        if crc != header.crc:
            raise NoBatchError(at, WRONG_CRC)
    return block
