"""Finds the aborted transactions that a read overlaps, and verifies them against the batches.

A transaction index has no checksum, so an index from an earlier run is not trusted. Replaying its
whole segment would take too long for a fetch. A scan therefore replays only the batches that are
being read, and continues until their transactions have ended. The whole segment is replayed only if
that scan disagrees with the index.
"""

import logging
from collections.abc import Iterator
from typing import NamedTuple

from minikafka.records.batch import CONTROL_BIT, HEADER_BYTES, TRANSACTIONAL_BIT, has_valid_crc
from minikafka.records.control import EndTransactionMarker
from minikafka.runtime.shared_steps import SharedSteps
from minikafka.runtime.slices import Steps
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.formats.batches import NoBatchError
from minikafka.server.log.formats.blocks import Block
from minikafka.server.log.formats.markers import read_marker
from minikafka.server.log.formats.transaction_index import AbortedEntries, AbortedTransaction
from minikafka.server.log.log_state import LogState
from minikafka.server.log.producers.snapshots import ProducerSnapshots
from minikafka.server.log.producers.state import ProducerStates
from minikafka.server.log.segments.indexing import find_offset
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.log.segments.segment import Segment

_LOG = logging.getLogger("minikafka.log")

_NEVER_EXPIRES_MS = 2**62
_ENTRIES_PER_STEP = 256
_MARKER_BYTES = 78
_SCANS_MAX = 8
"""The number of scans that a log remembers, so that each consumer can continue its own."""


class _Abort(NamedTuple):
    """An abort marker. `entry.first_offset` is the marker's offset if the scan saw no records of
    the transaction. `previous_marker` is the offset of the producer's previous marker, or -1.
    """

    entry: AbortedTransaction
    previous_marker: int


class _Scan:
    """Follows the transactions in the batches from the offset `start` up to `next_offset`.

    `open` maps the producers with an open transaction to its first offset, oldest first.
    """

    __slots__ = ("_last_markers", "next_offset", "open", "position", "segment", "start")

    def __init__(self, start: int, segment: Segment, position: int) -> None:
        self.start = self.next_offset = start
        self.segment = segment
        self.position = position
        self.open: dict[int, int] = {}
        self._last_markers: dict[int, int] = {}

    @property
    def stable_offset(self) -> int:
        """The offset below which the outcome of every scanned batch is known."""
        return next(iter(self.open.values()), self.next_offset)

    def read(self, block: Block) -> list[_Abort]:
        """Advance over the next block, and return its abort markers."""
        aborts = []
        markers: dict[bytes, EndTransactionMarker | None] = {}  # Most markers are identical.
        for _, header, batch in block.batches():
            producer_id, offset = header.producer_id, header.base_offset
            if producer_id < 0:
                continue
            if not header.attributes & CONTROL_BIT:
                if header.attributes & TRANSACTIONAL_BIT:
                    self.open.setdefault(producer_id, offset)
                continue
            body = bytes(batch[HEADER_BYTES:])
            marker = markers[body] = markers.get(body) or read_marker(header, batch)
            if marker is not None:
                first = self.open.pop(producer_id, offset)
                if not marker.committed:
                    stable = next(iter(self.open.values()), offset + 1)
                    entry = AbortedTransaction(producer_id, first, offset, stable)
                    aborts.append(_Abort(entry, self._last_markers.get(producer_id, -1)))
                self._last_markers[producer_id] = offset
        self.position, self.next_offset = block.end, block.headers[-1][1].next_offset
        return aborts

    def confirms(self, abort: _Abort, stored: AbortedTransaction | None, *, has_gaps: bool) -> bool:
        """Return whether `stored` can be the index entry for an abort marker."""
        seen = abort.entry
        has_records = seen.first_offset < seen.last_offset
        if stored is None:
            return not has_records
        # The first records may precede the scan, or compaction may have removed them.
        may_start_earlier = stored.first_offset < self.start or has_gaps or not has_records
        return (
            stored.producer_id == seen.producer_id
            and stored.last_stable_offset <= seen.last_stable_offset
            and abort.previous_marker < stored.first_offset <= seen.first_offset
            and (may_start_earlier or stored.first_offset == seen.first_offset)
        )


class AbortedTransactionFinder:
    """Looks up the aborted transactions of one log.

    `trusted_from` is the offset from which this process wrote the log itself. A finder is valid
    only while `segments.version` equals `version`.
    """

    __slots__ = (
        "_log",
        "_replays",
        "_scans",
        "_segments",
        "_snapshots",
        "_trusted_from",
        "version",
    )

    def __init__(
        self, log: LogState, segments: LogSegments, snapshots: ProducerSnapshots, trusted_from: int
    ) -> None:
        self._log = log
        self._segments = segments
        self._snapshots = snapshots
        self._trusted_from = trusted_from
        self._scans: list[_Scan] = []
        self._replays: dict[Segment, SharedSteps] = {}
        self.version = segments.version

    def find(self, start: int, end: int) -> Steps[list[AbortedTransaction]]:
        """Return the aborted transactions that overlap the offsets [start, end)."""
        while True:
            replay_count = len(self._replays)
            found = yield from self._look_up(start, end)
            # An entry is confirmed at its marker, which may come after `end`.
            markers = [e.last_offset + 1 for e in found if e.first_offset < self._trusted_from]
            stable_end = min(end, self._trusted_from)
            scan_end = max([stable_end, *markers])
            if start < scan_end and any(self._unverified(start)):
                yield from self._scan(start, scan_end, stable_end)
            if len(self._replays) == replay_count and not any(self._suspected(start)):
                return found

    def forget_scans(self) -> None:
        """Free the memory of the remembered scans."""
        self._scans = []

    def _unverified(self, offset: int) -> Iterator[Segment]:
        return filter(_is_unverified, self._segments.with_aborted_transactions(offset))

    def _suspected(self, offset: int) -> list[Segment]:
        """Return the segments from `offset` on that have yet to be replayed completely."""
        return [s for s in self._unverified(offset) if s in self._replays] if self._replays else []

    def _suspect(self, segment: Segment) -> None:
        if segment not in self._replays or self._replays[segment].has_ended:
            self._replays[segment] = SharedSteps(self._replay(segment))

    def _look_up(self, start: int, end: int) -> Steps[list[AbortedTransaction]]:
        """Return what the indexes say, after replaying the segments whose indexes are suspect."""
        while suspected := self._suspected(start):
            self._suspect(suspected[0])  # An earlier attempt may have failed.
            yield from self._replays[suspected[0]].join()
        found: list[AbortedTransaction] = []
        for segment in self._segments.with_aborted_transactions(start):
            entries = yield from self._entries(segment)
            if _is_unverified(segment) and not self._is_well_formed(entries, segment):
                self._suspect(segment)
                return []
            for count, entry in enumerate(entries.between(start), 1):
                if entry.first_offset < end:
                    found.append(entry)
                if entry.last_stable_offset >= end:
                    # All transactions that were aborted later started at or after this offset.
                    return found
                if count % _ENTRIES_PER_STEP == 0:
                    yield
        return found

    def _is_well_formed(self, entries: AbortedEntries, segment: Segment) -> bool:
        end = self._segments.end_offset(segment, self._log.log_end_offset)
        return entries.is_ordered and entries.ends_before(end)

    def _entries(self, segment: Segment) -> Steps[AbortedEntries]:
        entries = yield from segment.transaction_index.load()
        self._segments.keep_indexes(segment)
        return entries

    def _scan(self, start: int, end: int, stable_end: int) -> Steps[None]:
        """Compare the indexes with the batches from the offset `start` to `end`, and further until
        the transactions that began before `stable_end` have ended.
        """
        scan = yield from self._scan_through(start)
        while scan.next_offset < end or (
            scan.stable_offset < stable_end and scan.next_offset < self._trusted_from
        ):
            if scan.position < scan.segment.size:
                try:
                    yield from self._compare_block(scan)
                except CorruptLogError:
                    # The damage is logged, and fails the reads that reach it. The index is now the
                    # only record of the transactions that end after it.
                    return
            elif (following := self._segments.after(scan.segment)) is not None:
                scan.segment, scan.position = following, 0
            else:
                return

    def _scan_through(self, offset: int) -> Steps[_Scan]:
        """Return a scan that has reached `offset`, or start one there."""
        for scan in self._scans:
            if scan.start <= offset <= scan.next_offset:
                return scan
        segment = self._segments.at(max(offset, self._segments.base_offsets[0]))
        scan = _Scan(offset, segment, (yield from find_offset(segment, offset))[0])
        self._scans = [scan, *self._scans[: _SCANS_MAX - 1]]
        return scan

    def _compare_block(self, scan: _Scan) -> Steps[None]:
        segment, position, offset = scan.segment, scan.position, scan.next_offset
        yield
        block = yield from segment.read_block(position)
        entries = yield from self._entries(segment)
        if (scan.segment, scan.position) != (segment, position):
            return  # Another reader has advanced the scan.
        aborts = scan.read(block)
        if _is_unverified(segment):
            stored = {each.last_offset: each for each in entries.between(offset, scan.next_offset)}
            has_gaps = self._log.may_have_gaps or "compact" in self._log.settings.cleanup_policy
            agree = all(
                scan.confirms(a, stored.pop(a.entry.last_offset, None), has_gaps=has_gaps)
                for a in aborts
            )
            if stored or not agree:
                self._suspect(segment)

    def _replay(self, segment: Segment) -> Steps[None]:
        """Derive all aborted transactions of a segment, and rebuild its index if it lacks any.

        Extra entries are allowed, because compaction may have removed their records. Raises
        `CorruptLogError` at a damaged batch, after correcting the entries before it.
        """
        index, derived = segment.transaction_index, AbortedEntries()
        stored = yield from self._entries(segment)
        missing: AbortedTransaction | None = None
        damage: CorruptLogError | None = None
        replayed_to = segment.base_offset
        try:
            scan = yield from self._scan_up_to(segment)
            while scan.position < segment.size:
                yield
                for entry, _ in scan.read((yield from _read_checked_block(segment, scan.position))):
                    if entry.first_offset < entry.last_offset:
                        derived.append(entry)
                        if entry not in stored.between(entry.last_offset, entry.last_offset + 1):
                            missing = missing or entry
                replayed_to = scan.next_offset
        except CorruptLogError as error:
            damage = error
        if missing or not self._is_well_formed(stored, segment):
            if damage is not None:
                # The index is the only record of the transactions that end after the damage.
                yield from self._copy_entries(segment, replayed_to, derived)
            reason = f"lacks {missing}" if missing else "is out of order or out of range"
            _LOG.error("%s: rebuilding the transaction index, which %s", index.path, reason)
            if derived or damage is None:
                index.store(derived)
            else:  # Without a file, no later run would verify the index.
                index.truncate(segment.base_offset, has_old_batches=True)
        index.is_verified = True  # Even after damage, or the records before it stay unreadable.
        if damage is not None:
            raise damage

    def _copy_entries(self, segment: Segment, start: int, target: AbortedEntries) -> Steps[None]:
        """Add the index entries whose markers are at or after `start` to `target`.

        The index may be out of order or contain garbage, and it may grow between the steps.
        """
        at = 0
        while at < len(entries := (yield from self._entries(segment))):
            entry = entries[at]
            end = self._segments.end_offset(segment, self._log.log_end_offset)
            if start <= entry.last_offset < end and entry.first_offset < entry.last_offset:
                target.insert(entry)
            at += 1
            if at % _ENTRIES_PER_STEP == 0:
                yield

    def _scan_up_to(self, segment: Segment) -> Steps[_Scan]:
        """Return a scan at the start of `segment` that knows the transactions open there."""
        states = ProducerStates(_NEVER_EXPIRES_MS)
        start = (yield from self._snapshots.restore(states, segment.base_offset, wall_ms=0)) or 0
        scan = _Scan(start, segment, 0)
        scan.open = {producer: first for first, producer in states.transactions.open.items()}
        for earlier in self._segments.from_offset(start):
            if earlier is segment:
                break
            scan.position = (yield from find_offset(earlier, start))[0]
            earlier.forget_indexes()
            while scan.position < earlier.size:
                yield
                scan.read((yield from _read_checked_block(earlier, scan.position)))
        scan.position = 0
        return scan


def _read_checked_block(segment: Segment, position: int) -> Steps[Block]:
    """Like `Segment.read_block`, but treat a transaction marker with a wrong CRC as damage.

    Such a marker must not overrule the index. It is recognized by its size, because the damage may
    be in its attributes.
    """
    block = yield from segment.read_block(position)
    for count, (at, _, batch) in enumerate(block.batches()):
        if len(batch) == _MARKER_BYTES and not has_valid_crc(batch):
            if not count:
                raise segment.corrupt(NoBatchError(at, "the batch does not match its CRC"))
            return block._replace(end=at, headers=block.headers[:count])
    return block


def _is_unverified(segment: Segment) -> bool:
    index = segment.transaction_index
    return segment.verified.preexisting_bytes > 0 and index.exists and not index.is_verified
