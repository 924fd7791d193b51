"""Reads and writes `.snapshot` files, which store the producer state at an offset.

A snapshot is written at each segment roll, at a clean shutdown and in the background (see
`snapshotter`), in Kafka's ProducerSnapshot format:

    int16 version 1 · uint32 CRC-32C of all that follows · int32 count · count × 46 bytes:
    int64 producer id · int16 epoch · int32 last sequence · int64 last offset · int32 offset delta
    · int64 timestamp · int32 coordinator epoch · int64 first offset of the open transaction

Only each producer's last data batch is stored. The `replay` module finds earlier batches in the
log. The file name is the first offset that the snapshot does not cover. The log keeps the snapshot
at each segment's base offset, and the newest one or two.
"""

import logging
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import starmap
from struct import Struct
from struct import error as StructError

from minikafka.protocol.ids import NO_OFFSET
from minikafka.records.crc import crc32c
from minikafka.runtime.disk import Disk
from minikafka.runtime.jobs import Job, start_eagerly
from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.log.producers.entry import NO_SEQUENCE, CachedBatch, ProducerState
from minikafka.server.log.producers.state import PRODUCERS_PER_STEP, ProducerStates
from minikafka.server.log.segments.segment import Segment

_LOG = logging.getLogger("minikafka.log")

_VERSION = 1
_PREFIX = Struct(">hI")
_COUNT = Struct(">i")
_ENTRY = Struct(">qhiqiqiq")
_SEQUENCES = 2**31

MIN_SEGMENT_BYTES = 64 << 10
"""A smaller segment is always recovered from its start, which takes a few milliseconds at most."""

SUFFIX = ".snapshot"


def encode_snapshot(entries: Iterable[ProducerState]) -> bytes:
    """Encode the given producer states as the contents of a snapshot file."""
    return bytes(run_to_completion(_encode(entries)))


def _encode(entries: Iterable[ProducerState]) -> Steps[bytearray]:
    data, count = bytearray(_PREFIX.size + _COUNT.size), 0
    for count, entry in enumerate(entries, 1):
        if entry.batches:
            last = entry.batches[-1]
            batch = (last.last_sequence, last.last_offset, last.offset_delta)
        else:
            batch = (NO_SEQUENCE, NO_OFFSET, 0)
        data += _ENTRY.pack(
            entry.producer_id,
            entry.epoch,
            *batch,
            entry.last_timestamp,
            entry.coordinator_epoch,
            entry.transaction_first_offset,
        )
        if not count % PRODUCERS_PER_STEP:
            yield
    _COUNT.pack_into(data, _PREFIX.size, count)
    with memoryview(data) as view:
        crc = crc32c(view[_PREFIX.size :])
    _PREFIX.pack_into(data, 0, _VERSION, crc)
    return data


def decode_snapshot(data: bytes) -> list[ProducerState]:
    """Decode the producer states in a snapshot file. Raises `ValueError` if the file is corrupt."""
    return list(iterate_snapshot(data))


def iterate_snapshot(data: bytes) -> Iterator[ProducerState]:
    """Check a snapshot file now, and return an iterator that decodes its producer states."""
    try:
        version, crc = _PREFIX.unpack_from(data)
        (count,) = _COUNT.unpack_from(data, _PREFIX.size)
    except StructError:
        raise ValueError("the snapshot is too short") from None
    body = memoryview(data)[_PREFIX.size :]
    if version != _VERSION:
        raise ValueError(f"unsupported version {version}, expected {_VERSION}")
    if crc32c(body) != crc:
        raise ValueError("the snapshot does not match its CRC")
    if len(body) != _COUNT.size + count * _ENTRY.size:
        raise ValueError(
            f"the snapshot has {len(data)} bytes, which is the wrong size for {count} producers"
        )
    return starmap(_entry, _ENTRY.iter_unpack(body[_COUNT.size :]))


def _entry(
    producer_id: int,
    epoch: int,
    last_sequence: int,
    last_offset: int,
    offset_delta: int,
    timestamp: int,
    coordinator_epoch: int,
    transaction_first_offset: int,
) -> ProducerState:
    entry = ProducerState(producer_id, epoch)
    entry.last_timestamp = timestamp
    entry.coordinator_epoch = coordinator_epoch
    entry.transaction_first_offset = transaction_first_offset
    if last_offset >= 0:
        first_sequence = (last_sequence - offset_delta) % _SEQUENCES
        entry.batches.append(
            CachedBatch(first_sequence, last_sequence, last_offset, offset_delta, timestamp)
        )
        entry.may_have_earlier_batches = True
    return entry


def is_resumable(segment: Segment) -> bool:
    """Return whether recovery may resume at a snapshot inside `segment`.

    See docs/design/log.md#snapshots.
    """
    return segment.size >= MIN_SEGMENT_BYTES


class ProducerSnapshots:
    """The producer snapshot files of one log. `offsets` lists their offsets in ascending order."""

    __slots__ = ("_directory", "_disk", "_unfinished", "offsets")

    def __init__(self, disk: Disk, directory: str, offsets: Iterable[int] = ()) -> None:
        self._disk = disk
        self._directory = directory
        self.offsets = sorted(offsets)
        # Maps the offset of each snapshot that `begin` could not complete to the remaining work.
        self._unfinished: dict[int, Job[None]] = {}

    def path(self, offset: int) -> str:
        return f"{self._directory}/{offset:020d}{SUFFIX}"

    def write(self, offset: int, producers: ProducerStates) -> Steps[None]:
        """Write the snapshot file for `offset`, with the state that `producers` has at the first
        step. The file is not flushed.
        """
        with producers.frozen() as entries:
            data = yield from _encode(entries)
        del entries  # This frees a copy of the table before the data is copied.
        self._disk.replace(self.path(offset), bytes(data))
        if offset not in self.offsets:
            self.offsets.append(offset)
            self.offsets.sort()

    def begin(self, offset: int, producers: ProducerStates) -> str:
        """Start writing a snapshot of the current state, and return its path.

        A snapshot of fewer than `PRODUCERS_PER_STEP` producers is written immediately. A larger one
        is completed by `finish`.
        """
        if offset not in self._unfinished:
            if len(self._unfinished) > 1:
                # Segments roll faster than their snapshots are written. Skipping a snapshot bounds
                # the memory, and only makes a replay start at the previous one.
                self._unfinished.popitem()[1].cancel()
            if (rest := start_eagerly(self._complete(offset, producers))) is not None:
                self._unfinished[offset] = rest
        return self.path(offset)

    @property
    def has_unfinished(self) -> bool:
        return bool(self._unfinished)

    def finish(self) -> Steps[None]:
        """Complete the snapshots that have been started so far."""
        for job in list(self._unfinished.values()):
            yield from job.join()

    def _complete(self, offset: int, producers: ProducerStates) -> Steps[None]:
        try:
            yield from self.write(offset, producers)
        finally:
            self._unfinished.pop(offset, None)

    def cancel_above(self, offset: int) -> None:
        """Give up the unfinished snapshots above `offset`."""
        for found in [found for found in self._unfinished if found > offset]:
            self._unfinished.pop(found).cancel()

    def newest(self, limit: int) -> int:
        """Return the offset of the newest snapshot at or below `limit`, or -1 if there is none."""
        return max((offset for offset in self.offsets if offset <= limit), default=-1)

    def read_newest(self) -> bytes:
        """Return the contents of the newest snapshot file, which are empty if there is none."""
        with suppress(FileNotFoundError):
            return self._disk.read_bytes(self.path(self.offsets[-1])) if self.offsets else b""
        return b""

    def restore(
        self, producers: ProducerStates, limit: int, *, only_open: bool = False
    ) -> Steps[int | None]:
        """Load the newest valid producer state snapshot at or below the offset `limit` into
        `producers`, and return its offset.

        Corrupt snapshots are deleted and skipped. If there is no valid snapshot, clear `producers`
        and return None. `only_open` saves the memory of producers without an open transaction.
        """
        for offset in [offset for offset in reversed(self.offsets) if offset <= limit]:
            path = self.path(offset)
            try:
                entries = iterate_snapshot(self._disk.read_bytes(path))
            except (ValueError, FileNotFoundError) as damage:
                _LOG.warning("%s: removed a damaged producer snapshot: %s", path, damage)
                self._remove(offset)
                continue
            yield from producers.load(entries, only_open=only_open)
            return offset
        producers.clear()
        return None

    def delete_above(self, offset: int) -> None:
        """Delete the producer state snapshots above `offset`, because they describe batches that
        were truncated.
        """
        self.cancel_above(offset)
        for found in [found for found in self.offsets if found > offset]:
            self._remove(found)

    def delete_superseded(self, segments: Sequence[Segment]) -> None:
        """Delete all snapshots except the newest and those at a segment's base offset.

        A large active segment keeps two, for recovery and truncation. The newest may be above the
        checkpointed recovery point, or cover records that are not committed yet.
        """
        newest_count = 2 if is_resumable(segments[-1]) else 1
        wanted = {*(segment.base_offset for segment in segments), *self.offsets[-newest_count:]}
        for found in [found for found in self.offsets if found not in wanted]:
            self._remove(found)

    def delete_below(self, offset: int) -> None:
        """Delete the producer state snapshots below `offset`, the start of the first segment.

        A replay cannot continue from them, so their open transactions would never end.
        """
        for found in [found for found in self.offsets if found < offset]:
            self._remove(found)

    def _remove(self, offset: int) -> None:
        with suppress(FileNotFoundError):
            self._disk.unlink(self.path(offset))
        self.offsets.remove(offset)
