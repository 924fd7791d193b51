"""Finds the aborted transactions that a read overlaps.

A read uses a transaction index only if it matches its checksum. Otherwise, the read waits while the
index is rebuilt from the whole segment, by the rules in `segments.rebuilding`. The result gets a
checksum, so a segment from Kafka or an earlier release is replayed only once.
"""

import logging
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from minikafka.records.batch import CONTROL_BIT, TRANSACTIONAL_BIT
from minikafka.runtime.jobs import restarting
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError, tolerating_shortage
from minikafka.server.log.formats.blocks import Block
from minikafka.server.log.formats.markers import MARKER_BYTES, read_marker
from minikafka.server.log.formats.segment_files import TRANSACTION_INDEX_SUFFIX
from minikafka.server.log.formats.transaction_index import AbortedEntries, AbortedTransaction
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.reading.batch_verifier import BatchVerifier
from minikafka.server.log.segments.indexing import find_offset
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.log.segments.rebuilding import join_rebuild
from minikafka.server.log.segments.segment import Segment
from minikafka.server.log.segments.transaction_index import Trust

_LOG = logging.getLogger("minikafka.log")

_ENTRIES_PER_STEP = 256


def find_aborted(
    segments: LogSegments, rebuilder: TransactionIndexRebuilder, start: int, end: int
) -> Steps[list[AbortedTransaction]]:
    """Return the aborted transactions that overlap the offsets [start, end)."""
    found: list[AbortedTransaction] = []
    for segment in segments.with_aborted_transactions(start):
        if segment.transaction_index.has_none_from(start):
            continue
        while (overlap := (yield from segment.transaction_index.search(start, end))) is None:
            yield from rebuilder.join(segment)
        found += overlap.transactions
        if overlap.is_complete:
            break
    return found


class TransactionIndexRebuilder(NamedTuple):
    """Derives transaction indexes from batches. `on_written` receives the paths to flush."""

    segments: LogSegments
    snapshots: ProducerSnapshots
    verifier: BatchVerifier
    on_written: Callable[..., None]

    def join(self, segment: Segment) -> Steps[None]:
        """Work on the rebuild of a segment's transaction index, and start it if necessary."""
        return join_rebuild(segment, TRANSACTION_INDEX_SUFFIX, partial(self._rebuild, segment))

    def _rebuild(self, segment: Segment) -> Steps[None]:
        index, derived = segment.transaction_index, AbortedEntries()
        stored = yield from index.load()
        stored_end = self.verifier.end_offset(segment)
        fault = "does not match its checksum" if index.trust is Trust.WRONG else ""
        damage: CorruptLogError | None = None
        position, offset = 0, segment.base_offset
        try:
            find_open = partial(self._open_transactions_before, segment, stored)
            ongoing = yield from restarting(find_open, self.segments, lambda: None)
            while position < segment.size:
                block = yield from self._read_block(segment, position)
                for entry in _follow_transactions(block, ongoing):
                    derived.append(entry)
                    # A transaction from the producer snapshot may have lost its batches and its
                    # entry to compaction. Its entry is restored, but not reported as missing.
                    began_here = entry.first_offset >= segment.base_offset
                    is_expected = began_here and entry.last_offset < stored_end
                    if not fault and is_expected and _lacks(stored, entry):
                        fault = f"lacks {entry}"
                position, offset = block.end, block.headers[-1][1].next_offset
            if following := self.segments.after(segment):
                self.segments.gaps.mark_if_lost(segment, offset, following.base_offset)
        except CorruptLogError as error:
            damage = error
            yield from self._keep_later_entries(segment, offset, derived)
        is_changed = index.replace(derived, Trust.SALVAGED if damage else Trust.CHECKSUMMED)
        if fault:
            _LOG.error("%s: rebuilding the transaction index, which %s", index.path, fault)
        else:
            _LOG.info("%s: replayed the segment, because the index had no checksum", index.path)
        with tolerating_shortage():  # The entries then stay in memory.
            self.on_written(*index.write(segment.size))
        if damage is not None and (fault or is_changed):
            raise damage

    def _read_block(self, segment: Segment, position: int) -> Steps[Block]:
        """Like `read_intact`, but accept records with a wrong CRC, because only a marker decides
        how a transaction ends. A marker with damaged attributes is recognized by its size.
        """
        try:
            return (yield from self.verifier.read_intact(segment, position))
        except CorruptLogError:
            header = yield from segment.header_at(position)
            if header.is_control or header.size_bytes == MARKER_BYTES:
                raise
        yield from self.verifier.check_headers(segment, position, position + 1)
        return (yield from segment.read_block(position, position + 1))

    def _open_transactions_before(
        self, segment: Segment, stored: AbortedEntries
    ) -> Steps[dict[int, int]]:
        """Return the transactions that are open where `segment` starts. There is normally a
        producer snapshot at that offset. Otherwise, earlier segments are replayed too.

        They are also replayed if the snapshot omits a transaction that the `stored` index names,
        because Kafka replaces deleted snapshots with empty ones.
        """
        states = ProducerStates(0)
        start = (
            yield from self.snapshots.restore(states, segment.base_offset, only_open=True)
        ) or 0
        oldest = start
        for entry in stored.from_offset(segment.base_offset):
            named = entry.first_offset, entry.last_stable_offset
            if min(named) >= start or entry.last_offset < segment.base_offset:
                break
            oldest = min([oldest, *(at for at in named if at not in states.transactions.open)])
            yield
        if oldest < start:
            start = (yield from self.snapshots.restore(states, oldest, only_open=True)) or 0
        ongoing = {producer: first for first, producer in states.transactions.open.items()}
        for earlier in self.segments.from_offset(start):
            if earlier is segment:
                break
            position = (yield from find_offset(earlier, start)).position
            while position < earlier.size:
                block = yield from self._read_block(earlier, position)
                _follow_transactions(block, ongoing)
                position = block.end
        return ongoing

    def _keep_later_entries(
        self, segment: Segment, start: int, target: AbortedEntries
    ) -> Steps[None]:
        """Add the stored entries whose markers are at or after `start` to `target`.

        The index may be out of order or contain garbage, and it may grow between the steps.
        """
        done_count, has_paused = 0, True
        while has_paused:
            entries, has_paused = (yield from segment.transaction_index.load()), False
            for count, at in enumerate(range(done_count, len(entries)), 1):
                entry, end = entries[at], self.verifier.end_offset(segment)
                if start <= entry.last_offset < end and entry.first_offset < entry.last_offset:
                    target.insert(entry)
                if count % _ENTRIES_PER_STEP == 0:
                    has_paused = True
                    yield
            done_count = len(entries)


def _follow_transactions(block: Block, ongoing: dict[int, int]) -> list[AbortedTransaction]:
    """Return the transactions that `block` aborts, and update `ongoing`, which maps the producers
    with an open transaction to its first offset, oldest first.
    """
    aborted = []
    for _, header, batch in block.batches():
        producer_id, offset = header.producer_id, header.base_offset
        if not header.attributes & CONTROL_BIT:
            if header.attributes & TRANSACTIONAL_BIT and producer_id >= 0:
                ongoing.setdefault(producer_id, offset)
        elif producer_id in ongoing and (marker := read_marker(header, batch)) is not None:
            first = ongoing.pop(producer_id)
            if not marker.committed:
                stable = next(iter(ongoing.values()), offset + 1)
                aborted.append(AbortedTransaction(producer_id, first, offset, stable))
    return aborted


def _lacks(stored: AbortedEntries, entry: AbortedTransaction) -> bool:
    """Return whether an index omits an abort. Its other offsets may differ after compaction."""
    found = next(stored.from_offset(entry.last_offset), None)
    return (
        not found
        or found.producer_id != entry.producer_id
        or found.last_offset != entry.last_offset
    )
