"""Lets recovery continue after damage to flushed data, instead of truncating the log there.

A crash can tear only what was not flushed. A fault below the recovery point has another cause, and
a truncation would remove intact records and reuse their offsets. So the segment is marked as
damaged, and recovery continues at the next intact batch.

See docs/design/replication.md#damage-and-repair.
"""

from collections.abc import Callable

from minikafka.runtime.slices import Steps
from minikafka.server.log.formats.batches import NoBatchError
from minikafka.server.log.formats.segment_files import TRANSACTION_INDEX_SUFFIX
from minikafka.server.log.formats.transaction_index import AbortedEntries
from minikafka.server.log.recovery.loaded_log import LoadedLog, LoadOptions
from minikafka.server.log.recovery.losses.loss_detection import is_cut_short, next_intact_batch
from minikafka.server.log.segments.gaps import mark_offsets_lost
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.transaction_index import Trust

AcceptBatches = Callable[[int], Steps[tuple[int, str | None]]]
"""A function that recovers batches from an offset on, and returns their end and the next fault."""


class FlushedDamage:
    """Marks and skips the damage in flushed data that one recovery meets.

    Recovery derives the leader epochs and the aborted transactions from the batches, which is
    impossible for damaged ones. So this class saves both before they are rebuilt. `saved_aborts`
    has the entries of the current segment's transaction index from `saved_aborts_offset` on. The
    earlier entries stay in that index.

    `has_lost_tail` becomes true if the last segment ends before the offset that was flushed.
    """

    def __init__(self, loaded: LoadedLog, options: LoadOptions) -> None:
        self._loaded = loaded
        self._expected, self._flushed_end = options.expected, options.flushed_end
        self._saved_epochs = loaded.leader_epochs.entries()
        self.saved_aborts = AbortedEntries()
        self.saved_aborts_offset = 0
        self.has_lost_tail = False

    def save_aborts(self, segment: Segment) -> Steps[None]:
        """Save the transaction index of a segment that is about to be recovered from its start."""
        if segment.base_offset < self._flushed_end:
            self.saved_aborts, self.saved_aborts_offset = AbortedEntries(), 0
            if segment.transaction_index.exists:
                yield segment.files.prefetch(TRANSACTION_INDEX_SUFFIX)
                self.saved_aborts.extend(segment.files.read(TRANSACTION_INDEX_SUFFIX))

    def mark_and_skip(
        self,
        segment: Segment,
        remaining: range,
        fault: str | None,
        next_base: int | None,
        accept: AcceptBatches,
    ) -> Steps[tuple[int, str | None]]:
        """Mark and skip each damaged part of a segment, and `accept` the batches that follow it.

        `remaining` are the offsets that the segment may hold after the accepted batches, and
        `fault` is why those stop, or None at the end of the file. `next_base` is the base offset of
        the next segment, if there is one. Return the new end offset, and the fault of a torn tail
        that is still to be truncated, if any.
        """
        end, limit = remaining.start, remaining.stop
        while (yield from self._is_damage(segment, end, fault, next_base)):
            lost_end = self._flushed_end if next_base is None else next_base
            if fault is None:
                mark_offsets_lost(segment, end, lost_end)
            else:
                segment.mark_damaged(NoBatchError(segment.size, fault))
            if not segment.size:  # The first batch would have allocated these.
                segment.indexes.start_empty()
            found = yield from next_intact_batch(segment, range(end, limit))
            if found is None:
                segment.size = segment.verified.preexisting_bytes = segment.open_file().size
                self.has_lost_tail = next_base is None
                end, fault = self._skip_offsets(end, lost_end), None
            else:
                segment.size = found.position
                end = self._skip_offsets(end, found.header.base_offset)
                end, fault = yield from accept(end)
        if segment.damage and segment.base_offset < self._flushed_end:
            yield from self._restore_aborts(segment)
        return end, fault

    def _is_damage(
        self, segment: Segment, end: int, fault: str | None, next_base: int | None
    ) -> Steps[bool]:
        """Return whether the segment must be marked because its valid batches stop at `end`."""
        if next_base is not None and next_base < self._flushed_end:  # See `restored_files`.
            return fault is not None or self._loaded.gaps.is_loss(end, next_base)
        if self._expected is None or not self._loaded.gaps.is_loss(end, self._flushed_end):
            return False
        if next_base is None and self._expected.may_end_early and not segment.damage:
            return not (yield from is_cut_short(segment, range(end, self._flushed_end)))
        return True

    def _skip_offsets(self, start: int, end: int) -> int:
        """Pass over the lost offsets [start, end), and return `end`.

        Their leader epochs are kept, or followers would take the same records for a divergence.
        """
        epochs = self._loaded.leader_epochs
        for epoch, start_offset in self._saved_epochs:
            if epoch > epochs.latest and start_offset < end:
                epochs.assign(epoch, max(start, start_offset))
        return end

    def _restore_aborts(self, segment: Segment) -> Steps[None]:
        """Restore the flushed part of a transaction index, because markers may be unreadable."""
        index = segment.transaction_index
        recovered = yield from index.load()
        entries = AbortedEntries(recovered.data)
        entries.truncate(self.saved_aborts_offset)
        entries.extend(self.saved_aborts.data)
        entries.truncate(self._flushed_end)
        for entry in recovered.from_offset(self._flushed_end):
            entries.append(entry)
        index.replace(entries, Trust.SALVAGED)
        index.write_missing()
