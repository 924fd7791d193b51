"""Appends the journal's copies to a recovered log, as a follower appends its leader's batches.

Replay never removes or overwrites a record, so it can be repeated, and an outdated journal cannot
destroy newer data. Entries that do not fit are saved for the operator instead.

See docs/design/log.md#replaying-the-journal.
"""

import logging
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from itertools import chain
from typing import Final

from minikafka.records.errors import CorruptRecordError
from minikafka.runtime.disk import Disk
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import BatchAroundStartError
from minikafka.server.log.formats.journal import Entry
from minikafka.server.log.formats.segment_files import LOG_SUFFIX
from minikafka.server.log.partition_log import PartitionLog
from minikafka.server.log.recovery.cut_files import CUT_SUFFIX, CutFiles
from minikafka.server.log.recovery.journal_index import LogEntries, missing_batches

_LOG = logging.getLogger("minikafka.log")

_SAVED_SUFFIX: Final = f".journal{CUT_SUFFIX}"


def drop_cached_tail(disk: Disk, folder: str, recovery_point: int) -> None:
    """Make recovery see what the disk has of a log's segments from the recovery point on.

    After a failed writeback, the page cache shows data that no flush will ever write.
    """
    names = sorted(name for name in disk.listdir(folder) if name.endswith(LOG_SUFFIX))
    first = bisect_right(names, f"{recovery_point:020d}{LOG_SUFFIX}") - 1
    for name in names[max(0, first) :]:
        disk.drop_cached(f"{folder}/{name}")


def replay(log: PartitionLog, entries: LogEntries, wall_ms: int) -> Steps[None]:
    """Append the batches that a log lacks, and stop at the first entry that does not fit."""
    start_offset = log.log_end_offset
    for entry in entries.beyond(start_offset):
        if not _append(log, entry, wall_ms):
            break
        yield
    if log.log_end_offset > start_offset:
        offsets = start_offset, log.log_end_offset - 1
        _LOG.info("%s: restored offsets %d to %d from the journal", log.directory, *offsets)


def _append(log: PartitionLog, entry: Entry, wall_ms: int) -> bool:
    batches = missing_batches(entry, log.log_end_offset, log.leader_epochs.latest)
    if batches is None:
        return False
    try:
        log.append_replicated(batches, wall_ms)
    except BatchAroundStartError as found:  # The log is empty, so this removes nothing.
        log.truncate_fully_and_start_at(found.base_offset, reset_recovery_point=True)
        log.append_replicated(batches, wall_ms)
    except CorruptRecordError:  # The log ends inside the first batch.
        return False
    return True


def save_unreplayed(
    disk: Disk, folder: str, journaled: Sequence[LogEntries], end_offset: int, wall_ms: int
) -> Steps[None]:
    """Save the entries beyond `end_offset`, if any, in the folder of a log that ends there."""

    def entries() -> Iterator[Entry]:
        return chain.from_iterable(each.beyond(end_offset) for each in journaled)

    if (first := next(entries(), None)) is None:
        return
    # A journal can stay for many starts, whose copies would evict the log's other `.cut` files.
    for name in disk.listdir(folder):
        path = f"{folder}/{name}"
        if name.endswith(_SAVED_SUFFIX) and (yield from _is_copy_of(entries(), disk, path)):
            disk.sync_paths_now([path])
            break
    else:
        cut_files = CutFiles(disk, folder, wall_ms, suffix=_SAVED_SUFFIX)
        batches = (entry.batches for entry in entries())
        path = yield from cut_files.keep_batches(batches, first.start_offset)
    _LOG.error(
        "%s: the journal has records from offset %d on, which were not appended to this log; they "
        "are saved in %s",
        folder,
        first.start_offset,
        path,
    )


def _is_copy_of(entries: Iterable[Entry], disk: Disk, path: str) -> Steps[bool]:
    disk.drop_cached(path)  # Its writeback may have failed.
    position = 0
    with closing(disk.open(path, create=False)) as file:
        for entry in entries:
            if file.pread(len(entry.batches), position) != entry.batches:
                return False
            position += len(entry.batches)
            yield
    return True
