"""Checks that the randomized compaction tests detect deliberately planted bugs.

Each mutant breaks one compaction rule. The random scenarios that pass with the real code run
against the mutant until one fails.
"""

import asyncio
import logging
from collections.abc import Callable, Sequence
from random import Random
from typing import Any

import pytest
from unit.log.compaction_world import story

from minikafka.records.batch import BatchHeader
from minikafka.server.log.compaction import batch_filter as compaction_batches
from minikafka.server.log.compaction import compaction_pass as compaction
from minikafka.server.log.compaction.batch_filter import RecordFilter
from minikafka.server.log.compaction.cleaned_transactions import CleanedTransactionMetadata
from minikafka.server.log.compaction.compaction_pass import Compaction
from minikafka.server.log.compaction.offset_map import OffsetMap
from minikafka.server.log.errors import CorruptLogError
from minikafka.server.log.recovery import log_loader
from minikafka.server.log.segments.log_segments import LogSegments
from minikafka.server.log.segments.segment import Segment

Patch = pytest.MonkeyPatch
RUNS_MAX = 400


def marker_is_removed_immediately(patch: Patch) -> None:
    patch.setattr(Compaction, "_keep_marker", lambda *_, **__: None)


def marker_is_removed_while_its_data_remains(patch: Patch) -> None:
    def is_needless(*_: Any) -> bool:
        return True

    patch.setattr(CleanedTransactionMetadata, "on_control_batch_read", is_needless)


def tombstone_is_removed_immediately(patch: Patch) -> None:
    keep = RecordFilter.keep

    def without(self: RecordFilter, *given: Any, **_: bool) -> None:
        keep(self, *given, keep_tombstones=False)

    patch.setattr(RecordFilter, "keep", without)


def delete_horizon_is_too_early(patch: Patch) -> None:
    encode = compaction_batches.replace_records

    def at_once(*given: Any) -> bytes:
        horizon_ms = given[-1]
        return encode(*given[:-1], None if horizon_ms is None else horizon_ms - 999)

    patch.setattr(compaction_batches, "replace_records", at_once)


def offset_map_is_one_too_high(patch: Patch) -> None:
    latest = OffsetMap.latest
    patch.setattr(OffsetMap, "latest", lambda self, key: latest(self, key) + 1)


def offset_map_is_one_too_low(patch: Patch) -> None:
    latest = OffsetMap.latest
    patch.setattr(OffsetMap, "latest", lambda self, key: latest(self, key) - 1)


def full_offset_map_is_treated_as_complete(patch: Patch) -> None:
    note = Compaction.build_offset_map

    def to_the_end(self: Compaction) -> Any:
        yield from note(self)
        self._offsets.latest_offset = self._span.end - 1

    patch.setattr(Compaction, "build_offset_map", to_the_end)


def aborted_records_are_retained(patch: Patch) -> None:
    on_batch_read = CleanedTransactionMetadata.on_batch_read

    def committed(self: CleanedTransactionMetadata, header: BatchHeader) -> bool:
        on_batch_read(self, header)
        return False

    patch.setattr(CleanedTransactionMetadata, "on_batch_read", committed)


def aborted_records_supersede_committed_ones(patch: Patch) -> None:
    note = Compaction.build_offset_map

    def blindly(self: Compaction) -> Any:
        with pytest.MonkeyPatch.context() as within:
            aborted_records_are_retained(within)
            steps = list(note(self))
        yield from steps

    patch.setattr(Compaction, "build_offset_map", blindly)


def transactions_end_with_their_segment(patch: Patch) -> None:
    rewrite = Compaction.rewrite

    def forgetful(self: Compaction, group: compaction.Group) -> Any:
        self._transactions = CleanedTransactionMetadata()
        return rewrite(self, group)

    patch.setattr(Compaction, "rewrite", forgetful)


def last_batch_of_producer_is_removed(patch: Patch) -> None:
    patch.setattr(Compaction, "_is_last_of_producer", lambda *_: False)


def the_last_offset_shrinks(patch: Patch) -> None:
    encode = compaction_batches.encode_batch

    def renumbered(header: BatchHeader, body: bytes) -> bytes:
        delta = max(0, header.record_count - 1)
        return encode(header._replace(last_offset_delta=delta), body)

    patch.setattr(compaction_batches, "encode_batch", renumbered)


def the_timestamps_are_not_rewritten(patch: Patch) -> None:
    patch.setattr(compaction_batches, "restamp", lambda data, run, *_: data[slice(*run)])


def new_segment_is_not_flushed(patch: Patch) -> None:
    async def nothing(*_: Any) -> None:
        """Skip the fsync."""

    patch.setattr(Segment, "flush", nothing)


def _rename_without_swap(segments: LogSegments, cleaned: Segment) -> Segment:
    """Rename `.cleaned` to `.log` without the `.swap` step."""
    segment = Segment(
        segments._disk,
        segments._directory,
        cleaned.base_offset,
        cleaned.size,
        created_ms=0,
        has_transaction_index=cleaned.transaction_index.exists,
    )
    cleaned.close()
    cleaned.files.rename("")
    return segment


def old_segments_are_deleted_before_the_rename(patch: Patch) -> None:
    def wrong_order(self: LogSegments, old: Sequence[Segment], cleaned: Segment) -> Segment:
        at = self.all.index(old[0])
        self._delete(old)
        self.pending.finish()
        segment = _rename_without_swap(self, cleaned)
        self._use([*self.all[:at], segment, *self.all[at + len(old) :]])
        return segment

    patch.setattr(LogSegments, "replace", wrong_order)


def swap_suffix_is_skipped(patch: Patch) -> None:
    """Rename `.cleaned` directly to `.log` before the old segments are deleted."""

    def direct(self: LogSegments, old: Sequence[Segment], cleaned: Segment) -> Segment:
        at = self.all.index(old[0])
        segment = _rename_without_swap(self, cleaned)
        self._delete([one for one in old if one.base_offset != segment.base_offset])
        self._use([*self.all[:at], segment, *self.all[at + len(old) :]])
        return segment

    patch.setattr(LogSegments, "replace", direct)
    # The start would set the old segments aside, as in a restored backup, but Kafka would not.
    patch.setattr(log_loader, "set_aside_stale_segments", lambda *_: iter(()))


MUTANTS: tuple[Callable[[Patch], None], ...] = (
    marker_is_removed_immediately,
    marker_is_removed_while_its_data_remains,
    tombstone_is_removed_immediately,
    delete_horizon_is_too_early,
    offset_map_is_one_too_high,
    offset_map_is_one_too_low,
    full_offset_map_is_treated_as_complete,
    aborted_records_are_retained,
    aborted_records_supersede_committed_ones,
    transactions_end_with_their_segment,
    last_batch_of_producer_is_removed,
    the_last_offset_shrinks,
    the_timestamps_are_not_rewritten,
    new_segment_is_not_flushed,
    old_segments_are_deleted_before_the_rename,
    swap_suffix_is_skipped,
)


FIRST_SEEDS: dict[object, int] = {
    swap_suffix_is_skipped: 110,
    transactions_end_with_their_segment: 94,
}
"""The first seed to try for each mutant, which is a seed that is known to detect it."""


def runs_until_failure(first: int) -> int | None:
    """Return the number of random scenarios run until one failed, or None if all passed."""
    with asyncio.Runner() as runner:
        for number in range(RUNS_MAX):
            try:
                runner.run(story(Random(first + number)))
            except AssertionError, CorruptLogError:
                return number + 1
    return None


@pytest.mark.weekly
@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.__name__)
def test_a_planted_bug_is_found(mutant: Callable[[Patch], None], monkeypatch: Patch) -> None:
    monkeypatch.setattr(logging.getLogger("minikafka.log"), "disabled", True)
    mutant(monkeypatch)
    assert runs_until_failure(FIRST_SEEDS.get(mutant, 0)) is not None, "no test has noticed"
