"""Opens the files of a log, and runs recovery if the broker did not shut down cleanly.

The loader first removes the leftovers of an interrupted deletion or compaction, and completes an
interrupted segment swap. After a clean shutdown, it then reads only the producer snapshot, the last
index entry and the batch headers after that entry. After a crash, it calls `recovery`.

minikafka is stricter than Kafka in two cases where Kafka silently loses data. An invalid log tail
is recovered even after a clean shutdown. A missing producer snapshot causes the producer state to
be rebuilt from the start of the log, instead of being treated as empty.
"""

import logging
from contextlib import suppress

from minikafka.runtime.disk import Disk, FileStatus
from minikafka.runtime.slices import Steps, run_to_completion
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.batches import NoBatchError, scan_batches, walk_headers
from minikafka.server.log.formats.segment_files import (
    CLEANED_SUFFIX,
    DELETED_SUFFIX,
    INDEX_SUFFIX,
    LOG_SUFFIX,
    SWAP_SUFFIX,
    TIME_INDEX_SUFFIX,
    TRANSACTION_INDEX_SUFFIX,
)
from minikafka.server.log.leader_epochs import LeaderEpochs
from minikafka.server.log.producers.replay import rebuild_producers
from minikafka.server.log.producers.snapshots import SUFFIX as SNAPSHOT_SUFFIX
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.recovery.crash_recovery import LoadedLog, recover
from minikafka.server.log.recovery.leader_epoch_recovery import (
    read_leader_epochs,
    verified_leader_epochs,
)
from minikafka.server.log.recovery.resumption import is_resumable
from minikafka.server.log.segments.indexing import load_indexes, load_offset_index
from minikafka.server.log.segments.rebuilding import rebuild_indexes
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.segment_indexes import MAX_RELATIVE_OFFSET
from minikafka.server.log.writing.snapshotter import delete_superseded
from minikafka.server.settings.topic import TopicSettings

_LOG = logging.getLogger("minikafka.log")

_OFFSET_DIGITS = 20
_HEADERS_PER_STEP = 256


def load(
    disk: Disk,
    directory: str,
    *,
    clean: bool,
    recovery_point: int,
    log_start_offset: int,
    settings: TopicSettings,
    producer_expiration_ms: int,
    wall_ms: int,
    may_have_gaps: bool,
    keep_below: int = 0,
) -> Steps[LoadedLog]:
    """Open the files of one log and repair them if necessary.

    `may_have_gaps` is true for compacted logs, in which offsets may be missing. Raises
    `CorruptLogError` for problems that truncation must not fix: an old message format, an
    unreadable sealed segment, or damage before the offset `keep_below`.
    """
    names = {status.name: status for status in disk.scan(directory)}
    yield from _remove_leftovers(disk, directory, names)
    segments = attach_segments(disk, directory, names)
    epochs = read_leader_epochs(disk, directory)
    loaded = LoadedLog(
        segments,
        epochs or LeaderEpochs(),
        ProducerStates(producer_expiration_ms),
        ProducerSnapshots(disk, directory, _offsets_of(names, SNAPSHOT_SUFFIX)),
        log_start_offset,
    )
    if not segments:
        reserved_bytes = settings.segment_bytes if settings.preallocate else 0
        segments.append(Segment.create(disk, directory, log_start_offset, wall_ms, reserved_bytes))
        loaded.snapshots.delete_above(-1)
        loaded.leader_epochs.clear()
        return loaded
    loaded.snapshots.delete_below(segments[0].base_offset)
    if clean and not (yield from _ends_with_whole_batch(segments[-1], loaded, may_have_gaps)):
        clean, recovery_point = False, segments[-1].base_offset
    if not clean:
        yield from recover(
            disk,
            directory,
            loaded,
            recovery_point=recovery_point,
            log_start_offset=log_start_offset,
            index_interval_bytes=settings.index_interval_bytes,
            may_have_gaps=may_have_gaps,
            keep_below=keep_below,
            wall_ms=wall_ms,
        )
    yield from _replace_lost_transaction_indexes(loaded, names)
    loaded.snapshots.delete_above(loaded.log_end_offset)
    if clean:
        delete_superseded(loaded.snapshots, segments)
        loaded.replayed_count = yield from rebuild_producers(
            segments,
            loaded.producers,
            loaded.snapshots,
            log_start_offset=log_start_offset,
            end_offset=loaded.log_end_offset,
            wall_ms=wall_ms,
        )
    loaded.leader_epochs = yield from verified_leader_epochs(
        epochs and loaded.leader_epochs,
        directory,
        segments,
        log_start_offset,
        loaded.log_end_offset,
    )
    loaded.leader_epochs.truncate_from_end(loaded.log_end_offset)
    if is_resumable(segments[-1]):
        # The first append would otherwise load or even rebuild large indexes without yielding.
        with suppress(CorruptLogError):  # The damage is logged, and fails the reads that reach it.
            yield from load_indexes(segments[-1])
    return loaded


def load_moved(
    disk: Disk, directory: str, epochs: LeaderEpochs, producers: ProducerStates, end_offset: int
) -> LoadedLog:
    """Attach the files of a log that was just closed and renamed, whose state is still known."""
    names = {status.name: status for status in disk.scan(directory)}
    run_to_completion(_remove_leftovers(disk, directory, names))
    snapshots = ProducerSnapshots(disk, directory, _offsets_of(names, SNAPSHOT_SUFFIX))
    segments = attach_segments(disk, directory, names)
    return LoadedLog(segments, epochs, producers, snapshots, end_offset)


# -- finding the files ----------------------------------------------------------------------------


def _remove_leftovers(disk: Disk, directory: str, names: dict[str, FileStatus]) -> Steps[None]:
    """Delete the files that an interrupted segment deletion or compaction left in a partition
    directory.

    A `.log.swap` file is a fully written compacted segment, so it is kept. It replaces the segments
    that it was built from, and its offset and time indexes are rebuilt later.
    """
    for name in [name for name in names if name.endswith(LOG_SUFFIX + SWAP_SUFFIX)]:
        yield from _finish_swap(disk, directory, names, names[name])
    for name in list(names):
        if name.endswith((DELETED_SUFFIX, CLEANED_SUFFIX, SWAP_SUFFIX, ".tmp")):
            disk.unlink(f"{directory}/{names.pop(name).name}")
            yield
    logs = set(_offsets_of(names, LOG_SUFFIX))
    for suffix in (INDEX_SUFFIX, TIME_INDEX_SUFFIX, TRANSACTION_INDEX_SUFFIX):
        for base in _offsets_of(names, suffix):
            if base not in logs:
                _LOG.warning(
                    "%s/%020d%s: deleted this index because its segment has no .log file",
                    directory,
                    base,
                    suffix,
                )
                disk.unlink(f"{directory}/{base:020d}{suffix}")
                del names[f"{base:020d}{suffix}"]


def _finish_swap(
    disk: Disk, directory: str, names: dict[str, FileStatus], swap: FileStatus
) -> Steps[None]:
    base = int(swap.name[:_OFFSET_DIGITS])
    path = f"{directory}/{swap.name}"
    end = base + 1
    file = disk.open(path, create=False)
    try:
        for _, header, _ in scan_batches(file, path, swap.size):
            end = header.next_offset
            yield
    except NoBatchError as fault:
        raise CorruptLogError(path, fault.position, fault.reason) from fault
    finally:
        file.close()
    for name in list(names):
        replaced = name[:_OFFSET_DIGITS].isdigit() and base <= int(name[:_OFFSET_DIGITS]) < end
        if replaced and name.endswith((LOG_SUFFIX, INDEX_SUFFIX, TIME_INDEX_SUFFIX)):
            disk.unlink(f"{directory}/{name}")
            del names[name]
    for final in (f"{base:020d}{TRANSACTION_INDEX_SUFFIX}", f"{base:020d}{LOG_SUFFIX}"):
        if (found := names.pop(final + SWAP_SUFFIX, None)) is not None:
            disk.rename(f"{directory}/{found.name}", f"{directory}/{final}")
            names[final] = FileStatus(final, found.size, found.modified_ms, is_directory=False)


def attach_segments(disk: Disk, directory: str, names: dict[str, FileStatus]) -> list[Segment]:
    """Create a `Segment` for each `.log` file in `names`, in order, without opening the files."""
    segments = []
    for base in sorted(_offsets_of(names, LOG_SUFFIX)):
        stem = f"{base:020d}"
        status = names[stem + LOG_SUFFIX]
        segment = Segment(
            disk,
            directory,
            base,
            status.size,
            status.modified_ms,
            has_transaction_index=stem + TRANSACTION_INDEX_SUFFIX in names,
        )
        segment.indexes.is_written = (
            stem + INDEX_SUFFIX in names and stem + TIME_INDEX_SUFFIX in names
        )
        segments.append(segment)
    return segments


def _replace_lost_transaction_indexes(
    loaded: LoadedLog, names: dict[str, FileStatus]
) -> Steps[None]:
    """Create an empty transaction index for each unrecovered segment that has lost its indexes.

    Kafka rebuilds all indexes of a segment whose offset index is missing, so operators delete them
    together.
    """
    indexed = set(_offsets_of(names, INDEX_SUFFIX))
    for segment in loaded.segments:
        index = segment.transaction_index
        if (
            segment.verified.preexisting_bytes
            and segment.base_offset not in indexed
            and not index.exists
        ):
            index.open_or_create().close()
            loaded.written_paths.append(index.path)
            yield


def _offsets_of(names: dict[str, FileStatus], suffix: str) -> list[int]:
    length = _OFFSET_DIGITS + len(suffix)
    return [
        int(name[:_OFFSET_DIGITS])
        for name in names
        if len(name) == length and name.endswith(suffix) and name[:_OFFSET_DIGITS].isdigit()
    ]


# -- finding the log end offset after a clean shutdown --------------------------------------------


def _ends_with_whole_batch(active: Segment, loaded: LoadedLog, may_have_gaps: bool) -> Steps[bool]:
    """Return whether the log ends with a complete batch. If so, set the log end offset."""
    # Suppress the repair hint, because recovery handles this damage.
    active.is_corruption_logged = True
    try:
        loaded.log_end_offset = yield from _end_offset(active, may_have_gaps)
    except CorruptLogError as fault:
        _LOG.error("%s: the log is damaged despite a clean shutdown; recovering the segment", fault)
        return False
    finally:
        active.is_corruption_logged = False
    return True


def _end_offset(segment: Segment, may_have_gaps: bool) -> Steps[int]:
    """Return the segment's end offset, using the last index entry and the headers after it.

    If the last index entry does not point at a batch, rebuild the segment's indexes first. Raises
    `CorruptLogError` if the file does not end with a complete batch, or if it has offset gaps that
    are not allowed.
    """
    if segment.size and not segment.indexes.is_written:
        yield from load_indexes(segment)  # This rebuilds the missing files.
    relative, position = (yield from load_offset_index(segment)).lookup(MAX_RELATIVE_OFFSET)
    expected = segment.base_offset + relative if relative >= 0 else -1
    try:
        return (yield from _end_offset_from(segment, position, expected, may_have_gaps))
    except NoBatchError as fault:
        if relative < 0 or fault.position > position:
            raise segment.corrupt(fault) from fault
        yield from rebuild_indexes(segment, str(fault))
    try:
        position = (yield from load_offset_index(segment)).lookup(MAX_RELATIVE_OFFSET)[1]
        return (yield from _end_offset_from(segment, position, -1, may_have_gaps))
    except NoBatchError as fault:
        raise segment.corrupt(fault) from fault


def _end_offset_from(
    segment: Segment, position: int, expected_last_offset: int, may_have_gaps: bool
) -> Steps[int]:
    """Return the segment's end offset by reading the headers from `position` on.

    `expected_last_offset` is the last offset that the index records for the batch at `position`.
    """
    end_offset = segment.base_offset
    if expected_last_offset >= 0 and position >= segment.size:
        raise NoBatchError(
            position, f"the index points past the end of the file ({segment.size} bytes)"
        )
    for count, (at, header) in enumerate(walk_headers(segment.file, position, segment.size), 1):
        if not count % _HEADERS_PER_STEP:  # An index that has lost its end leaves much to read.
            yield
        is_gap = header.base_offset > end_offset and (at > position or not position)
        if header.base_offset < end_offset or (is_gap and not may_have_gaps):
            raise NoBatchError(at, f"offset {header.base_offset} follows offset {end_offset - 1}")
        end_offset = header.next_offset
        if at == position and 0 <= expected_last_offset != end_offset - 1:
            raise NoBatchError(
                at, f"a batch ends at offset {end_offset - 1}, which contradicts the index"
            )
    return end_offset
