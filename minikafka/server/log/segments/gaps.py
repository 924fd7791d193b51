"""Tells the offsets that compaction has removed from those that a log has lost.

Each segment ends at the offset where the next one begins, because compaction keeps a segment's last
batch. The exceptions come from Kafka, from earlier releases, and from following a compacted leader.
Each of them has an empty file that is named after the first missing offset:

    00000000000000000123.gap

Any other gap after a segment means that a file has been shortened, emptied or removed. Reads,
compaction, recovery and the background check all apply this rule.

See docs/design/replication.md#detecting-damage.
"""

from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import pairwise

from minikafka.runtime.disk import Disk
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.batches import NoBatchError
from minikafka.server.log.segments.indexing import indexed_position
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.segment_indexes import MAX_RELATIVE_OFFSET
from minikafka.server.settings.topic import TopicSettings

GAP_SUFFIX = ".gap"


class Gaps:
    """Answers whether offsets may be missing from one log.

    `are_allowed` is true if the log has been compacted, or copied from a compacted log. Batches may
    then skip offsets, whatever the cleanup policy becomes. `DirectoryCheckpoints` stores this fact.

    `are_recorded` is true if each legitimate gap after a segment has its file. It is false if
    another broker may have written the log, and every such gap then counts as legitimate.
    """

    __slots__ = ("_directory", "_disk", "_starts", "are_allowed", "are_recorded")

    def __init__(
        self,
        disk: Disk,
        directory: str,
        starts: Iterable[int] = (),
        *,
        are_allowed: bool = False,
        are_recorded: bool = False,
    ) -> None:
        self._disk = disk
        self._directory = directory
        self._starts = tuple(starts)
        self.are_allowed = are_allowed
        self.are_recorded = are_recorded

    def are_expected(self, settings: TopicSettings) -> bool:
        """Return whether compaction can explain the offsets that batches skip."""
        return self.are_allowed or "compact" in settings.cleanup_policy

    def is_loss(self, end_offset: int, next_offset: int) -> bool:
        """Return whether records are lost if no batch lies in [end_offset, next_offset)."""
        return end_offset < next_offset and self.are_recorded and end_offset not in self._starts

    def mark_if_lost(self, segment: Segment, end_offset: int, next_offset: int) -> None:
        """Mark `segment` and raise `CorruptLogError` if it must not end at `end_offset`."""
        if self.is_loss(end_offset, next_offset):
            raise mark_offsets_lost(segment, end_offset, next_offset)

    def mark_if_end_is_lost(self, segment: Segment, next_offset: int) -> Steps[None]:
        """Find the end of a sealed segment, and then call `mark_if_lost`."""
        if self.are_recorded:
            self.mark_if_lost(segment, (yield from end_of_batches(segment)), next_offset)

    def add(self, start_offset: int) -> None:
        """Record a legitimate gap. The record is durable once the log's directory is flushed."""
        if start_offset not in self._starts:
            self._disk.open(f"{self._directory}/{start_offset:020d}{GAP_SUFFIX}").close()
            self._starts += (start_offset,)

    def add_existing(self, segments: Sequence[Segment]) -> Steps[None]:
        """Record the gaps that another broker has left between `segments` as legitimate."""
        known_count = len(self._starts)
        for segment, following in pairwise(segments):
            with suppress(CorruptLogError):  # The segment is now marked as damaged.
                if (end_offset := (yield from end_of_batches(segment))) < following.base_offset:
                    self.add(end_offset)
            segment.forget_indexes()
            segment.close()
            yield
        if len(self._starts) > known_count:
            self._disk.fsync_dir_now(self._directory)
        self.are_recorded = True


def mark_offsets_lost(segment: Segment, end_offset: int, next_offset: int) -> CorruptLogError:
    """Mark a segment as damaged because it lacks the offsets [end_offset, next_offset)."""
    reason = f"offsets {end_offset} to {next_offset - 1} are missing"
    return segment.mark_damaged(NoBatchError(segment.size, reason))


def end_of_batches(segment: Segment) -> Steps[int]:
    """Return the offset that follows a segment's last batch, or its base offset if it is empty.

    Raises `CorruptLogError` if the end of the segment is unreadable.
    """
    end_offset, limit = segment.base_offset, segment.base_offset + MAX_RELATIVE_OFFSET
    position = yield from indexed_position(segment, limit)
    while position < segment.size:
        block = yield from segment.read_block(position)
        position, end_offset = block.end, block.headers[-1][1].next_offset
    return end_offset
