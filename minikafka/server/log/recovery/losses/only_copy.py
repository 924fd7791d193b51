"""Lets a partition's only replica serve what it has after it has lost its start or end.

No other replica has those records, so an error would only keep consumers from the remaining ones.
Corrupt bytes and a hole in the middle still count as damage.

Each loss is noted before the files change, and a start that is interrupted finds the same loss
again. Only the batches that fill a lost end need free space. `loss_marks` keeps what is needed to
undo the loss.

A `.gap` file could not replace those batches, because it could not end a transaction, and would
leave consumers short of the end offset. The abort markers keep the producer's epoch, because a
higher one would fence the producer.

A lost end that is already marked as damaged stays so, because later records may continue its
transactions.

See docs/design/replication.md#partitions-with-one-replica.
"""

import logging
from collections.abc import Iterator
from contextlib import suppress
from itertools import pairwise

from minikafka.protocol.topic_names import TRANSACTION_STATE_TOPIC
from minikafka.records.control import EndTransactionMarker, end_transaction_batch
from minikafka.runtime.disk import Disk, FileStatus
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import tolerating_shortage
from minikafka.server.log.formats.loss_notes import loss_note_name
from minikafka.server.log.formats.placeholders import placeholder, transactional_placeholder
from minikafka.server.log.formats.segment_files import DAMAGE_SUFFIX, INDEX_SUFFIX, LOG_SUFFIX
from minikafka.server.log.producers.entry import ProducerState
from minikafka.server.log.producers.snapshots import SUFFIX as SNAPSHOT_SUFFIX
from minikafka.server.log.producers.snapshots import iterate_snapshot
from minikafka.server.log.producers.state import BROKEN_SEQUENCE
from minikafka.server.log.recovery.loaded_log import LoadedLog
from minikafka.server.log.recovery.losses.loss_detection import Expectations, missing_segments
from minikafka.server.log.recovery.losses.loss_marks import LossMarks
from minikafka.server.log.segments.discovery import offsets_of, refresh_files, remove_file
from minikafka.server.log.segments.gaps import GAP_SUFFIX
from minikafka.server.log.segments.inventory import Inventory, find_listed
from minikafka.server.log.segments.segment_indexes import MAX_RELATIVE_OFFSET

_LOG = logging.getLogger("minikafka.log")


def skip_lost_start(
    disk: Disk, directory: str, names: dict[str, FileStatus], expected: Expectations, start: int
) -> Steps[None]:
    """Remove the oldest segments if they are missing or emptied. `start` is the log start offset.

    An earlier start may have recreated such segments as empty files, so that damage is healed too.
    """
    sizes = _segment_sizes(names, expected) or {start: 0}
    gaps, lost = offsets_of(names, GAP_SUFFIX), range(0)
    for base, end in pairwise([*sizes, max([expected.flushed_end, *sizes])]):
        if end <= start:
            continue
        if sizes[base] or base >= expected.flushed_end:
            break
        if base not in gaps:
            lost = range(lost.start if lost else max(start, base), end)
    if not lost:
        return
    report_lost_start(disk, directory, lost)
    if not any(size for base, size in sizes.items() if base >= lost.stop):
        # No marker is left to end the transactions that the snapshots know.
        for offset in offsets_of(names, SNAPSHOT_SUFFIX):
            remove_file(disk, directory, names, f"{offset:020d}{SNAPSHOT_SUFFIX}")
    disk.open(f"{directory}/{lost.stop:020d}{LOG_SUFFIX}").close()  # The log needs one segment.
    LossMarks(disk, directory, names).add_skipped(lost)
    for base in reversed([base for base in sizes if base < lost.stop]):
        yield from _remove_segment(disk, directory, names, base)
    # The count stays too high, so that the loader looks for a further hole.
    if (listed := find_listed(names)) is not None:
        Inventory(disk, directory, listed).record(lost.stop, listed.segment_count)
    disk.fsync_dir_now(directory)
    refresh_files(disk, directory, names)


def report_lost_start(disk: Disk, directory: str, lost: range) -> None:
    _report(disk, directory, lost, f"The log now starts at offset {lost.stop}")


def expect_lost_end(
    disk: Disk, directory: str, names: dict[str, FileStatus], expected: Expectations
) -> Steps[Expectations]:
    """Let recovery end the log early, unless an earlier run has found damage at its end.

    If the newest segments are missing or emptied, remove them, so that the loss is one range.
    """
    sizes = _segment_sizes(names, expected)
    last = max((base for base, size in sizes.items() if size), default=-1)
    if last < 0 or any(base >= last for base in offsets_of(names, DAMAGE_SUFFIX)):
        return expected
    # After a legitimate gap, only the next segment shows that the log went on.
    if max(sizes) < expected.flushed_end and max(offsets_of(names, GAP_SUFFIX), default=0) <= last:
        for base in reversed([base for base in sizes if base > last]):
            yield from _remove_segment(disk, directory, names, base)
    return expected._replace(may_end_early=True)


def fill_lost_end(
    disk: Disk, directory: str, loaded: LoadedLog, flushed_end: int, wall_ms: int
) -> None:
    """Write a segment for the offsets that a sealed log lacks. Load the log again afterwards.

    The segment aborts the open transactions, whose markers may be lost, and skips the remaining
    offsets with an empty batch. It appears atomically, so that a crash cannot separate the two.
    """
    start = loaded.log_end_offset
    epoch = max(loaded.leader_epochs.latest, 0)
    batches = list(_abort_transactions(directory, loaded, epoch, wall_ms))
    if rest := range(start + len(batches), min(flushed_end, start + MAX_RELATIVE_OFFSET)):
        batches.append(placeholder(rest, epoch))
    loaded.marks.add_filled(range(start, flushed_end), b"".join(batches))
    _report(disk, directory, range(start, flushed_end), "Consumers skip these offsets")
    # The next recovery starts in the new segment, and relies on everything before it.
    last = loaded.segments[-1]
    disk.sync_paths_now([*loaded.written_paths, last.files.path(LOG_SUFFIX)])
    if last.base_offset == start:
        # With this file, a start that skips recovery would trust the empty transaction index.
        last.files.remove((INDEX_SUFFIX,))
    disk.replace_atomically_now(f"{directory}/{start:020d}{LOG_SUFFIX}", b"".join(batches))


def _abort_transactions(
    directory: str, loaded: LoadedLog, epoch: int, wall_ms: int
) -> Iterator[bytes]:
    """Yield an empty batch and an abort marker for each open transaction.

    A producer that is still running must not commit the rest of its transaction. The empty batch
    makes its further writes fail with `UNKNOWN_PRODUCER_ID`, so that it has to abort.
    """
    offset = loaded.log_end_offset
    for producer_id, producer in _open_at_hole(loaded).items():
        _LOG.error(
            "%s: aborting the transaction that producer %d began at offset %d, because its end "
            "may be among the lost records",
            directory,
            producer_id,
            producer.transaction_first_offset,
        )
        yield transactional_placeholder(
            offset, epoch, wall_ms, producer_id, producer.epoch, BROKEN_SEQUENCE
        )
        yield end_transaction_batch(
            EndTransactionMarker(
                committed=False, coordinator_epoch=max(producer.coordinator_epoch, 0)
            ),
            producer_id=producer_id,
            producer_epoch=producer.epoch,
            timestamp_ms=wall_ms,
            base_offset=offset + 1,
            leader_epoch=epoch,
        )
        offset += 2


def _open_at_hole(loaded: LoadedLog) -> dict[int, ProducerState]:
    """Return the producers whose transactions are open before the lost records, by producer id.

    A snapshot that has outlasted those records also knows the transactions that began in them.
    """
    producers = loaded.producers
    found = {each: producers.entries[each] for each in producers.transactions.open.values()}
    with suppress(ValueError):
        for entry in iterate_snapshot(loaded.last_snapshot):
            if entry.transaction_first_offset >= loaded.log_end_offset:
                found[entry.producer_id] = entry
    return found


def _segment_sizes(names: dict[str, FileStatus], expected: Expectations) -> dict[int, int]:
    """Map the base offsets of the segments to their sizes, in order. A missing one has size 0."""
    sizes = dict.fromkeys(offsets_of(missing_segments(names, expected), LOG_SUFFIX), 0)
    for base in offsets_of(names, LOG_SUFFIX):
        sizes[base] = names[f"{base:020d}{LOG_SUFFIX}"].size
    return dict(sorted(sizes.items()))


def _remove_segment(
    disk: Disk, directory: str, names: dict[str, FileStatus], base_offset: int
) -> Steps[None]:
    """Remove the files that show a segment's existence. Its other files are then orphans."""
    for suffix in (INDEX_SUFFIX, LOG_SUFFIX):
        remove_file(disk, directory, names, f"{base_offset:020d}{suffix}")
    yield


def _report(disk: Disk, directory: str, lost: range, consequence: str) -> None:
    if directory.rpartition("/")[2].rpartition("-")[0] == TRANSACTION_STATE_TOPIC:
        consequence += (
            ". The coordinator may have forgotten open transactions, which block consumers with "
            "read_committed. List them with `minikafka transactions find-hanging`, and abort each "
            "with `minikafka transactions abort` and its option --if-hanging"
        )
    _LOG.error(
        "%s: offsets %d to %d are lost, because their files are missing or end early, and the "
        "partition has no other replica. %s",
        directory,
        lost.start,
        lost.stop - 1,
        consequence,
    )
    with tolerating_shortage():
        disk.open(f"{directory}/{loss_note_name(lost)}").close()
