"""Lets recovery continue after damage to flushed data, instead of truncating the log there."""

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


class FlushedDamage:
    """Marks and skips damage below the recovery point, and keeps what is known about those batches.

    `has_lost_tail` becomes true if the last segment ends before the offset that was flushed.
    """

    def __init__(self, loaded: LoadedLog, options: LoadOptions) -> None:
        self._loaded = loaded
        self._expected, self._flushed_end = options.expected, options.flushed_end
        # If flushed batches turn out to be damaged, only these still describe them.
        self._flushed_epochs = loaded.leader_epochs.entries()
        self.aborts = AbortedEntries()  # The earlier ones stay in the segment's index.
        self.aborts_from = 0
        self.has_lost_tail = False

    def read_aborts(self, segment: Segment) -> Steps[None]:
        """Keep the transaction index of a segment that is about to be recovered from its start."""
        if segment.base_offset < self._flushed_end:
            self.aborts, self.aborts_from = AbortedEntries(), 0
            if segment.transaction_index.exists:
                yield segment.files.prefetch(TRANSACTION_INDEX_SUFFIX)
                self.aborts.extend(segment.files.read(TRANSACTION_INDEX_SUFFIX))

    def skip(
        self,
        segment: Segment,
        offsets: range,
        fault: str | None,
        next_base: int | None,
        accept: Callable[[int], Steps[tuple[int, str | None]]],
    ) -> Steps[tuple[int, str | None]]:
        """Let `accept` continue if the intact batches stop before the offset that was flushed.

        A crash cannot tear flushed data, so the segment is marked as damaged instead of truncated.
        """
        end, limit = offsets.start, offsets.stop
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
                end, fault = self._skip(end, lost_end), None
            else:
                segment.size, end = found.position, self._skip(end, found.header.base_offset)
                end, fault = yield from accept(end)
        if segment.damage and segment.base_offset < self._flushed_end:
            yield from self._keep_flushed_aborts(segment)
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

    def _skip(self, start: int, end: int) -> int:
        """Pass over the lost offsets [start, end), and return `end`.

        Their leader epochs are kept, or followers would take the same records for a divergence.
        """
        epochs = self._loaded.leader_epochs
        for epoch, start_offset in self._flushed_epochs:
            if epoch > epochs.latest and start_offset < end:
                epochs.assign(epoch, max(start, start_offset))
        return end

    def _keep_flushed_aborts(self, segment: Segment) -> Steps[None]:
        """Restore the flushed part of a transaction index, because markers may be unreadable."""
        index = segment.transaction_index
        recovered = yield from index.load()
        entries = AbortedEntries(recovered.data)
        entries.truncate(self.aborts_from)
        entries.extend(self.aborts.data)
        entries.truncate(self._flushed_end)
        for entry in recovered.from_offset(self._flushed_end):
            entries.append(entry)
        index.replace(entries, Trust.SALVAGED)
        index.write_missing()
