"""Loads the leader epoch checkpoint when a log is opened, and verifies it against the batches.

The checkpoint has no checksum, but each batch stores its leader epoch, so the entries can be
cross-checked. A checkpoint that is corrupt or contradicts the batches is rebuilt from the batch
headers.
"""

import logging
from collections.abc import Sequence
from itertools import pairwise

from minikafka.protocol.ids import NO_EPOCH
from minikafka.records.batch import BatchHeader
from minikafka.runtime.disk import Disk
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.checkpoints import LEADER_EPOCHS, decode_leader_epochs
from minikafka.server.log.leader_epochs import LeaderEpochs
from minikafka.server.log.segments.indexing import find_offset
from minikafka.server.log.segments.log_segments import index_of_segment
from minikafka.server.log.segments.segment import Segment

_LOG = logging.getLogger("minikafka.log")


def read_leader_epochs(
    disk: Disk, directory: str, *, is_unflushed: bool = False
) -> LeaderEpochs | None:
    """Read the leader epoch checkpoint. Return None if it is corrupt.

    A missing file results in an empty cache. So do the zeros that a power failure can leave in a
    log that `is_unflushed`, because recovery then replays all its batches.
    """
    path = f"{directory}/{LEADER_EPOCHS}"
    try:
        data = disk.read_bytes(path)
    except FileNotFoundError:
        return LeaderEpochs()
    if is_unflushed and b"\0" in data:
        epochs = LeaderEpochs()
        epochs.dirty = True
        return epochs
    try:
        return LeaderEpochs(decode_leader_epochs(data))
    except ValueError as damage:
        _LOG.error("%s: the leader epoch checkpoint is corrupt: %s", path, damage)
        return None


def verified_leader_epochs(
    epochs: LeaderEpochs | None,
    directory: str,
    segments: Sequence[Segment],
    log_start_offset: int,
    log_end_offset: int,
) -> Steps[LeaderEpochs]:
    """Return the leader epoch cache `epochs` if it matches the log's batches, or else a rebuilt
    cache.

    Unreadable batches are skipped. A client that fetches them gets an error.
    """
    if epochs is not None:
        fault = yield from _contradiction(epochs, segments, log_start_offset, log_end_offset)
        if fault is None:
            return epochs
        start = min((offset for _, offset in epochs.entries()), default=0)
        if start > log_start_offset and not (
            yield from _contradiction(epochs, segments, start, log_end_offset)
        ):
            # This is not damage. A crash has undone the deletion of whole epochs.
            return (yield from _read_from_batches(segments, log_end_offset, epochs))
        _LOG.error(
            "%s/%s: the checkpoint does not match the log: %s", directory, LEADER_EPOCHS, fault
        )
    found = yield from _read_from_batches(segments, log_end_offset, epochs or LeaderEpochs())
    if epochs is None or found.entries() != epochs.entries():
        _LOG.error(
            "%s/%s: this checkpoint was rebuilt from the batches in the log",
            directory,
            LEADER_EPOCHS,
        )
        found.dirty = True
    return found


def _read_from_batches(
    segments: Sequence[Segment], log_end_offset: int, known: LeaderEpochs
) -> Steps[LeaderEpochs]:
    """Build the leader epoch cache from the batch headers.

    A batch's epoch is accepted only if the next batch's epoch is not lower. The epoch of the log's
    last batch is accepted if it does not exceed the latest epoch in `known`, or if there is none.
    The epochs that begin in the unreadable part of a segment are taken from `known`.
    """
    found, latest = LeaderEpochs(), known.latest
    previous: BatchHeader | None = None
    ends = [*(segment.base_offset for segment in segments[1:]), log_end_offset]
    for segment, end_offset in zip(segments, ends, strict=True):
        try:
            for _, header in segment.headers():
                if (
                    previous is not None
                    and previous.partition_leader_epoch <= header.partition_leader_epoch
                ):
                    _take(found, previous, log_end_offset)
                previous = header
                yield
        except CorruptLogError:  # The segment has reported it.
            reached = 0 if previous is None else previous.base_offset
            for epoch, start_offset in known.entries():
                if epoch > found.latest and reached <= start_offset < end_offset:
                    found.assign(epoch, start_offset)
    if previous is not None and (latest == NO_EPOCH or previous.partition_leader_epoch <= latest):
        _take(found, previous, log_end_offset)
    return found


def _take(epochs: LeaderEpochs, header: BatchHeader, log_end_offset: int) -> None:
    epoch = header.partition_leader_epoch
    if epoch > epochs.latest and header.base_offset < log_end_offset:
        epochs.assign(epoch, header.base_offset)


def _contradiction(
    epochs: LeaderEpochs, segments: Sequence[Segment], log_start_offset: int, log_end_offset: int
) -> Steps[str | None]:
    """Compare the leader epoch cache with the batches in the log. Return a description of the first
    mismatch, or None if they agree.

    A crash can undo a recent deletion of records, so the oldest epoch is extended to cover them.
    """
    first_offset = max(log_start_offset, segments[0].base_offset)
    oldest = yield from _batch_reaching(segments, first_offset)
    if oldest is not None:
        offset, epoch = max(oldest.base_offset, first_offset), oldest.partition_leader_epoch
        epochs.extend_oldest(epoch, offset)
        # A power failure can leave an empty checkpoint file, which parses as having no entries.
        if epochs.at(offset) != epoch:
            return (
                f"offset {offset} has leader epoch {epoch} in the log, but epoch "
                f"{epochs.at(offset)} in the checkpoint"
            )
    entries = [entry for entry in epochs.entries() if entry[1] < log_end_offset]
    inside = [entry for entry in entries if entry[1] >= first_offset]
    for epoch, start_offset in inside:
        first = yield from _batch_reaching(segments, start_offset)
        if first is None:
            continue  # An unreadable batch is no evidence against the checkpoint.
        if first.partition_leader_epoch < epoch:
            return f"leader epoch {epoch} does not begin at offset {start_offset} in the log"
        # Compaction may have removed the epoch's first batch. If the batch exists, it must match.
        begins_inside = first.base_offset < start_offset and start_offset != first_offset
        if begins_inside or (
            first.base_offset <= start_offset and first.partition_leader_epoch != epoch
        ):
            return (
                f"offset {start_offset} has leader epoch {first.partition_leader_epoch}, not "
                f"{epoch}"
            )
    for (epoch, _), (_, next_offset) in pairwise([*entries, (NO_EPOCH, log_end_offset)]):
        if next_offset <= first_offset:
            continue
        last = yield from _batch_reaching(segments, next_offset - 1)
        if last is None or last.base_offset >= next_offset:
            continue
        if last.partition_leader_epoch != epoch:
            found = last.partition_leader_epoch
            return f"offset {next_offset - 1} has leader epoch {found}, not {epoch}"
    return None


def _batch_reaching(segments: Sequence[Segment], offset: int) -> Steps[BatchHeader | None]:
    """Return the header of the first batch whose last offset is at least `offset`, if any."""
    first = index_of_segment(segments, offset)
    for segment in segments[:first]:
        segment.forget_indexes()  # The checks proceed in offset order.
    for segment in segments[first:]:
        if not segment.size:
            continue
        yield
        try:
            position, size, _, _ = yield from find_offset(segment, offset)
            if size:
                return next(segment.headers(position))[1]
        except CorruptLogError:  # The segment has reported it.
            return None
    return None
