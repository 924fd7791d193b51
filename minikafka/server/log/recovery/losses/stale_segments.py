"""Finds the segments that compaction has replaced, but that a restored backup still has.

A backup that is copied over an older one keeps such segments beside their replacement, which
reaches past their base offsets. A segment also seems to do that if the base offset of its last
batch is wrong, which the CRC does not show. So that one offset alone never makes a segment stale.

A later segment is *covered* if it begins before the end of that last batch, and *stale* if it has
really been replaced. The last covered segment is the *witness*. The first row that fits decides.

    Case          Evidence                                                 The covered segment is
    certain       It would still be covered if the last batch followed     stale
                  the preceding one without a gap.
    active        The witness is the active segment.                       kept
    confirmed     The witness has the last batch's records at the same     stale
                  offsets, and that batch does not repeat the preceding
                  one. If a segment begins where the last batch ends,
                  the weaker evidence in `_confirms` counts too, and an
                  emptied batch can be confirmed only by that.
    contradicted  The last batch cannot have come from the witness's       kept
                  first batch that reaches its last offset.
    doubtful      Neither is proved, for example because of damage.        left to the operator

There is one exception, which applies only if no segment is doubtful. If the covering segment has a
record for each of its offsets, and is followed by a loss or by nothing but stale segments, it may
merely overlap the last stale segment. That segment is then kept if it may reach further.

The broker sets stale segments aside only if their `Replacement` is intact, which it never is with
doubtful ones. `storage repair` handles the others.

See docs/design/replication.md#restored-backups.
"""

import logging
from collections.abc import Sequence
from contextlib import closing, suppress
from typing import NamedTuple

from minikafka.records.errors import CorruptRecordError
from minikafka.records.limits import STORED_LIMITS
from minikafka.records.record import decode_batch
from minikafka.runtime.disk import Disk, FileStatus
from minikafka.runtime.slices import Steps
from minikafka.server.log.formats.batches import NoBatchError, walk_headers
from minikafka.server.log.formats.indexes import OffsetIndex
from minikafka.server.log.formats.segment_files import INDEX_SUFFIX, KINDS, LOG_SUFFIX
from minikafka.server.log.recovery.cut_files import CutFiles
from minikafka.server.log.recovery.losses.loss_marks import has_losses
from minikafka.server.log.segments.discovery import attach_segments, refresh_files
from minikafka.server.log.segments.gaps import Gaps
from minikafka.server.log.segments.inventory import has_unlisted_segments
from minikafka.server.log.segments.scan_past_damage import Damage, WholeBatch, scan_with_pauses
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.segment_indexes import MAX_RELATIVE_OFFSET

_LOG = logging.getLogger("minikafka.log")


class Replacement(NamedTuple):
    """A compacted segment and the stale ones that it covers. `is_intact` is false if the compacted
    segment has corrupt batches or has lost its end. The `doubtful` segments are stale too, unless
    the base offset of the last batch is wrong.
    """

    segment: Segment
    stale: Sequence[Segment]
    is_intact: bool
    doubtful: Sequence[Segment]


class _Ending(NamedTuple):
    """The last valid batch of a segment. The segment reaches `certain_end` even if that batch's
    base offset is wrong. `is_repeated` is true if the batch before it has the same contents.
    `record_count` is that of the whole segment.
    """

    last: WholeBatch | None
    certain_end: int
    is_intact: bool
    is_repeated: bool
    record_count: int


def find_replacements(
    disk: Disk, directory: str, names: dict[str, FileStatus], gaps: Gaps, is_restored: bool = False
) -> Steps[list[Replacement]]:
    """Return the segments that cover later ones. This reads the end of each sealed segment.

    If `is_restored` is true, doubtful segments count as stale.
    """
    segments, found, at = attach_segments(disk, directory, names), [], 0
    has_surplus = has_unlisted_segments(names, len(segments))
    while at + 1 < len(segments):
        segment, at = segments[at], at + 1
        try:
            if (yield from _may_reach_past(segment, segments[at].base_offset)) and (
                replacement := (yield from _examine(segment, segments[at:], gaps, has_surplus))
            ):
                if is_restored:
                    stale = [*replacement.stale, *replacement.doubtful]
                    replacement = replacement._replace(stale=stale, doubtful=())
                found.append(replacement)
                at += len(replacement.stale)
        finally:
            segment.close()
    return found


def set_aside(
    replacement: Replacement, disk: Disk, directory: str, wall_ms: int
) -> Steps[list[str]]:
    """Rename the stale segments to `.cut` files, and return their paths. This needs no space."""
    # After a loss, they can hold records that the compacted segment never had.
    cut_files = CutFiles(disk, directory, wall_ms, is_permanent=has_losses(disk.listdir(directory)))
    paths = []
    for segment in replacement.stale:
        # An index without its `.log` file would show a loss.
        segment.files.remove(tuple(kind for kind in KINDS if kind != LOG_SUFFIX))
        paths.append(cut_files.keep_file(segment.files.path(LOG_SUFFIX), segment.base_offset))
        yield
    cut_files.flush()
    return paths


def set_aside_stale_segments(
    disk: Disk, directory: str, names: dict[str, FileStatus], gaps: Gaps, wall_ms: int
) -> Steps[None]:
    """Set aside the segments that an intact one covers, and update `names`."""
    replacements = yield from find_replacements(disk, directory, names, gaps)
    intact = [each for each in replacements if each.is_intact]
    for replacement in intact:
        paths = yield from set_aside(replacement, disk, directory, wall_ms)
        _LOG.warning(
            "%s: compaction has merged later segments into this one, but they still existed, as "
            "after copying a backup over an older one; they are kept in %s",
            replacement.segment.files.path(LOG_SUFFIX),
            ", ".join(paths),
        )
    if intact:
        refresh_files(disk, directory, names)


def _may_reach_past(segment: Segment, offset: int) -> Steps[bool]:
    """Return false if the last batch headers show that the segment ends at or before `offset`."""
    position = 0
    yield segment.files.prefetch(INDEX_SUFFIX)
    with suppress(FileNotFoundError):
        index = OffsetIndex.decode(segment.files.read(INDEX_SUFFIX))
        position = index.lookup(MAX_RELATIVE_OFFSET)[1]
    if not 0 <= position < segment.size:
        position = 0
    with suppress(NoBatchError):
        for _, header in walk_headers(segment.open_file(), position, segment.size):
            if header.last_offset >= offset:
                break
            yield
        else:
            return False
    return True


def _examine(
    segment: Segment, later: Sequence[Segment], gaps: Gaps, has_surplus: bool
) -> Steps[Replacement | None]:
    """Return which of the `later` segments `segment` has replaced, or None if it replaced none."""
    ending = yield from _read_ending(segment)
    if ending.last is None:
        return None
    end = ending.last.header.next_offset
    stale, doubtful = yield from _find_covered(segment, ending, later, has_surplus)
    if doubtful:
        return Replacement(segment, stale, False, doubtful)
    if not stale:
        return None
    rest = later[len(stale) :]  # Compaction never replaces the active segment.
    is_complete = bool(rest) and not gaps.is_loss(end, rest[0].base_offset)
    if not is_complete and ending.record_count == end - segment.base_offset:
        # Nothing was compacted, so the segments only overlap. The later one may fill the hole.
        with closing(stale[-1]) as overlapped:
            if (yield from _may_reach_past(overlapped, end)):
                stale.pop()
    is_intact = ending.is_intact and is_complete and end <= rest[0].base_offset
    return Replacement(segment, stale, is_intact, ()) if stale else None


def _find_covered(
    segment: Segment, ending: _Ending, later: Sequence[Segment], has_surplus: bool
) -> Steps[tuple[list[Segment], list[Segment]]]:
    """Return the `later` segments that `segment` certainly covers, and the doubtful ones."""
    assert ending.last is not None
    end = ending.last.header.next_offset
    covered = [each for each in later if each.base_offset < end]
    certain = [each for each in covered if each.base_offset < ending.certain_end]
    if covered == certain:
        return certain, []
    # Only the base offset of the last batch says that the others are covered.
    last, is_sealed = covered[-1], covered[-1] is not later[-1]
    if any(each.base_offset == end for each in later):
        is_confirmed = yield from _confirms(last, segment, ending, has_surplus)
    else:  # Kafka's compaction drops the batches at the end of a segment too.
        is_confirmed = is_sealed and (yield from _has_original(last, segment, ending))
    if is_confirmed:
        return covered, []
    if not is_sealed or (yield from _contradicts(last, segment, ending.last)):
        return certain, []
    return certain, covered[len(certain) :]


def _read_ending(segment: Segment) -> Steps[_Ending]:
    last, certain_end, is_intact = None, segment.base_offset, True
    is_repeated, record_count = False, 0
    read, end = segment.open_file().pread, segment.base_offset
    for part in scan_with_pauses(read, 0, segment.size, segment.base_offset):
        if isinstance(part, WholeBatch):
            header = part.header
            is_intact &= header.base_offset >= end
            certain_end = min(end, header.base_offset) + header.last_offset_delta + 1
            is_repeated = last is not None and last.header.crc == header.crc
            record_count += header.record_count
            last, end = part, header.next_offset
        elif isinstance(part, Damage):
            is_intact = False
        yield
    return _Ending(last, certain_end, is_intact, is_repeated, record_count)


def _confirms(stale: Segment, segment: Segment, ending: _Ending, has_surplus: bool) -> Steps[bool]:
    """Return whether the last batch of `segment` belongs at the end of the segment `stale`.

    It does if `stale` has the batch from which it was compacted, or was copied before that was
    written. Kafka's compaction also leaves segments that end early, and an emptied batch resembles
    any other, so these cases need the timestamps or the inventory's surplus as well.
    """
    last = ending.last
    assert last is not None
    try:
        original = (yield from _read_ending(stale)).last
        if original is None:
            return has_surplus
        if original.header.next_offset <= last.header.base_offset:
            return has_surplus or original.header.max_timestamp < last.header.max_timestamp
        if not last.header.record_count:
            return has_surplus and original.header.base_offset == last.header.base_offset
        return (yield from _has_original(stale, segment, ending))
    finally:
        stale.close()


def _has_original(stale: Segment, segment: Segment, ending: _Ending) -> Steps[bool]:
    """Return whether `stale` has the records of the last batch of `segment` at the same offsets."""
    last = ending.last
    assert last is not None
    # A producer can send equal records many times, and their equality then proves nothing.
    if ending.is_repeated or not last.header.record_count:
        return False
    with closing(stale), suppress(CorruptRecordError):
        original = yield from _batch_reaching(stale, last.header.last_offset)
        return original is not None and _may_come_from(segment, last, stale, original)
    return False


def _contradicts(stale: Segment, segment: Segment, last: WholeBatch) -> Steps[bool]:
    """Return whether `stale` shows that the batch `last` of `segment` never had its offsets."""
    with closing(stale), suppress(CorruptRecordError):
        original = yield from _batch_reaching(stale, last.header.last_offset)
        return original is not None and not _may_come_from(segment, last, stale, original)
    return False


def _batch_reaching(segment: Segment, offset: int) -> Steps[WholeBatch | None]:
    """Return the first batch that ends at or after `offset`, unless damage may hide that batch."""
    follows_damage = False
    for part in scan_with_pauses(segment.open_file().pread, 0, segment.size, segment.base_offset):
        if isinstance(part, WholeBatch):
            if part.header.last_offset >= offset:
                return None if follows_damage and part.header.base_offset > offset else part
            follows_damage = False
        follows_damage |= isinstance(part, Damage)
        yield
    return None


def _may_come_from(
    segment: Segment, batch: WholeBatch, stale: Segment, original: WholeBatch
) -> bool:
    """Return whether compaction can have made `batch` from `original`."""
    if batch.header.last_offset != original.header.last_offset:
        return False
    return not batch.header.record_count or (
        _sender(batch) == _sender(original)
        and _records(segment, batch) <= _records(stale, original)
    )


def _sender(batch: WholeBatch) -> tuple[int, int]:
    return batch.header.producer_id, batch.header.base_sequence


def _records(segment: Segment, batch: WholeBatch) -> set[tuple[object, ...]]:
    records = decode_batch(segment.open_file().pread(batch.size, batch.position), STORED_LIMITS)
    return {(each.offset, each.timestamp, each.key, each.value) for each in records}
