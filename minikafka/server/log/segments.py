"""The segments of one log in order: which one holds an offset, when the active one is full, and
how segments come, go and are replaced on disk.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterator, Sequence
from random import Random

from minikafka.records.batch import BatchHeader
from minikafka.runtime.disk import Disk
from minikafka.server.log.indexes import OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES
from minikafka.server.log.leader_epochs import NO_EPOCH
from minikafka.server.log.segment import ROLL_TIME_UNKNOWN, Segment
from minikafka.server.log.segment_files import SWAP_SUFFIX
from minikafka.server.settings.topic import TopicSettings

_RECENTLY_READ_MAX = 4
"""Sealed segments of one log whose indexes stay in memory after a read."""

_NO_POSITION: tuple[int, Segment | None, int] = (-1, None, 0)


class LogSegments:
    """At least one segment: `all`, ascending; `base_offsets`, theirs; `active`, the last one.

    What the append path needs at hand: `segment_bytes` and `index_interval_bytes` from the topic's
    settings; `recent_positions`, where the last few batches lie, by their base offsets;
    `last_batch_epoch`, the leader epoch of the last batch if the checkpoint has it. Whatever else
    changes the segments resets the last two.

    `truncation_count` says how often the end of the log was truncated: what was read or flushed of
    it before is void. `wall_ms` is the time, as far as somebody has told.
    """

    __slots__ = (
        "_directory",
        "_disk",
        "_known_position",
        "_random",
        "_recently_read",
        "_with_aborted",
        "active",
        "all",
        "base_offsets",
        "deleted_files",
        "index_interval_bytes",
        "last_batch_epoch",
        "on_files_deleted",
        "recent_positions",
        "segment_bytes",
        "settings",
        "truncation_count",
        "wall_ms",
    )

    def __init__(
        self,
        disk: Disk,
        directory: str,
        segments: list[Segment],
        settings: TopicSettings,
        random: Random | None,
        wall_ms: int,
    ) -> None:
        self._disk = disk
        self._directory = directory
        self._random = random
        self._recently_read: tuple[Segment, ...] = ()
        # (when to remove it, path) of files renamed to `.deleted`.
        self.deleted_files: tuple[tuple[int, str], ...] = ()
        self.on_files_deleted: Callable[[], None] | None = None
        self.truncation_count = 0
        self.wall_ms = wall_ms
        self._use(segments)
        self.configure(settings)

    def configure(self, settings: TopicSettings) -> None:
        """Roll by these settings from the next append on."""
        self.settings = settings
        self.segment_bytes = settings.segment_bytes
        self.index_interval_bytes = settings.index_interval_bytes
        self.active.roll_at = ROLL_TIME_UNKNOWN

    def _use(self, segments: list[Segment]) -> None:
        """Take over another list of segments: remembered positions are void."""
        self.all = segments
        self.base_offsets = [segment.base_offset for segment in segments]
        self.active = segments[-1]
        self._recently_read = tuple(found for found in self._recently_read if found in segments)
        self.recent_positions: dict[int, int] = {}
        self.last_batch_epoch = NO_EPOCH
        # Where the last offset asked for lies: (offset, segment, position).
        self._known_position = _NO_POSITION
        # The places in `all` of the sealed segments with aborted transactions, once asked for.
        self._with_aborted: list[int] | None = None

    # -- finding ----------------------------------------------------------------------------------

    @property
    def size_bytes(self) -> int:
        """All bytes of all segments."""
        return sum(segment.size for segment in self.all)

    def largest_timestamp(self) -> int:
        """The largest timestamp of all records, -1 without any."""
        for segment in self.all:
            segment.load_timestamps()
        return max(segment.largest.timestamp for segment in self.all)

    def from_offset(self, offset: int) -> list[Segment]:
        """The segment that holds `offset` and all behind it; all if it lies before the first."""
        return self.all[max(0, bisect_right(self.base_offsets, offset) - 1) :]

    def with_aborted_transactions(self, offset: int) -> Iterator[Segment]:
        """Those of `from_offset` that may have any: most logs have none in a thousand."""
        places = self._with_aborted
        if places is None:
            indexes = enumerate(segment.transaction_index for segment in self.all[:-1])
            places = [at for at, index in indexes if index.exists or index.is_incomplete]
            self._with_aborted = places
        first = bisect_left(places, bisect_right(self.base_offsets, offset) - 1)
        for at in range(first, len(places)):
            yield self.all[places[at]]
        yield self.active

    def at(self, offset: int) -> Segment:
        """The segment that holds `offset`; only a few old ones keep their indexes in memory."""
        segment = self.all[bisect_right(self.base_offsets, offset) - 1]
        if segment is not self.active and segment not in self._recently_read:
            self._recently_read += (segment,)
            if len(self._recently_read) > _RECENTLY_READ_MAX:
                self._recently_read[0].forget_indexes()
                self._recently_read = self._recently_read[1:]
        return segment

    def after(self, segment: Segment) -> Segment | None:
        """The next segment."""
        at = bisect_right(self.base_offsets, segment.base_offset)
        return self.all[at] if at < len(self.all) else None

    def bytes_below(self, segment: Segment, offset: int) -> int:
        """How far into the segment batches lie wholly below `offset`."""
        known_offset, known_segment, position = self._known_position
        if known_offset == offset and known_segment is segment:
            return position
        following = self.after(segment)
        if following is not None and following.base_offset <= offset:
            return segment.size
        position, found_size, _, _ = segment.find(offset)
        if found_size:
            # Many readers share one high watermark: remember where it lies.
            self._known_position = (offset, segment, position)
        return position

    # -- rolling ----------------------------------------------------------------------------------

    def has_room(self, timestamp: int, last_offset: int, size: int, wall_ms: int) -> bool:
        """Whether `size` bytes up to `last_offset` surely fit; False asks for `is_roll_due`."""
        segment = self.active
        return (
            segment.size + size <= self.segment_bytes
            and last_offset <= segment.last_offset_limit
            and (timestamp if segment.first_timestamp >= 0 else wall_ms) <= segment.roll_at
        )

    def is_roll_due(self, header: BatchHeader, last_offset: int, size: int, wall_ms: int) -> bool:
        """Whether the batch needs a new segment: bytes, age, a full index, a too distant offset.

        An empty segment has room for any batch whose offset it can express.
        """
        active = self.active
        if not active.size:
            return last_offset > active.last_offset_limit
        if active.roll_at == ROLL_TIME_UNKNOWN:
            active.load_for_appending()
            self.set_roll_limits(active.first_timestamp)
        return not self.has_room(header.max_timestamp, last_offset, size, wall_ms)

    def set_roll_limits(self, first_timestamp: int) -> None:
        """Set from when on the active segment is too old, and when its indexes are full.

        Age counts from the first batch's timestamp, or from the segment's creation if that has
        none; `segment.jitter.ms` makes partitions that were created together roll apart.
        """
        segment, settings = self.active, self.settings
        jitter_ms, segment_ms = 0, settings.segment_ms
        if "compact" in settings.cleanup_policy:
            # What is in the active segment cannot be compacted.
            segment_ms = min(segment_ms, settings.max_compaction_lag_ms)
        if settings.segment_jitter_ms and self._random is not None:
            longest = min(settings.segment_jitter_ms, segment_ms)
            jitter_ms = int(self._random.random() * longest)
        began = first_timestamp if first_timestamp >= 0 else segment.created_ms
        segment.first_timestamp = first_timestamp
        segment.roll_at = began + segment_ms - jitter_ms
        index_bytes = settings.segment_index_bytes
        segment.index_entries_max = max(
            1, min(index_bytes // OFFSET_ENTRY_BYTES, index_bytes // TIME_ENTRY_BYTES - 1)
        )

    def add(self, base_offset: int) -> None:
        """Begin a new active segment."""
        self._use([*self.all, self._create(base_offset)])

    def _create(self, base_offset: int) -> Segment:
        reserved_bytes = self.settings.segment_bytes if self.settings.preallocate else 0
        return Segment.create(
            self._disk, self._directory, base_offset, self.wall_ms, reserved_bytes
        )

    # -- truncating, deleting, replacing ----------------------------------------------------------

    def truncate(self, offset: int) -> int:
        """Drop what reaches `offset`, which the first segment or a later one holds.

        Returns the new log end: `offset`, or the base of a batch that holds it in its middle.
        """
        self.truncation_count += 1
        count = bisect_right(self.base_offsets, offset)
        kept, dropped = self.all[:count], self.all[count:]
        # The last one first: a crash on the way must not leave a hole.
        self._delete(dropped[::-1])
        end_offset = kept[-1].truncate(offset)
        self._use(kept)
        return end_offset

    def start_anew(self, base_offset: int) -> None:
        """Delete all and begin an empty segment at `base_offset`."""
        self.truncation_count += 1
        self._delete(self.all)
        self._use([self._create(base_offset)])

    def delete_oldest(self, count: int) -> None:
        """Delete so many, but not the active one."""
        dropped, kept = self.all[:count], self.all[count:]
        self._delete(dropped)
        self._use(kept)

    def replace(self, old: Sequence[Segment], cleaned: Segment) -> Segment:
        """Let `cleaned`, whose files are durable, take the place of `old`; returns the new segment.

        `old` are sealed segments that follow each other. The renames follow each other without a
        pause, so nobody reads between them. A crash leaves a first part of them, for directories
        keep the order of what happens in them. Kafka uses the same names in the same order, so
        either finishes what the other began (`log_loader`).
        """
        at = self.all.index(old[0])
        assert self.all[at : at + len(old)] == list(old), "segments that follow each other"
        assert self.active is not old[-1], "the active segment is never replaced"
        segment = Segment(
            self._disk,
            self._directory,
            cleaned.base_offset,
            cleaned.size,
            cleaned.created_ms,
            has_transaction_index=cleaned.transaction_index.exists,
        )
        segment.indexes_written = True
        cleaned.close()
        cleaned.files.rename(SWAP_SUFFIX)
        self._delete(old)
        cleaned.files.rename("")
        self._use([*self.all[:at], segment, *self.all[at + len(old) :]])
        return segment

    def _delete(self, segments: Sequence[Segment]) -> None:
        """Rename their files; regions that are being sent stay readable."""
        due_ms = self.wall_ms + self.settings.file_delete_delay_ms
        paths = []
        for segment in segments:
            segment.close()
            paths += segment.files.delete()
        self.deleted_files += tuple((due_ms, path) for path in paths)
        if self.on_files_deleted is not None:
            self.on_files_deleted()

    async def purge(self, wall_ms: int) -> None:
        """Remove the files of segments deleted at least `file.delete.delay.ms` ago."""
        due = [path for due_ms, path in self.deleted_files if due_ms <= wall_ms]
        self.deleted_files = tuple(entry for entry in self.deleted_files if entry[0] > wall_ms)
        if due:
            await self._disk.remove(due)


def index_of_segment(segments: Sequence[Segment], offset: int) -> int:
    """Index of the segment that holds `offset`, -1 if it lies before the first."""
    at = len(segments) - 1
    while at >= 0 and segments[at].base_offset > offset:
        at -= 1
    return at
