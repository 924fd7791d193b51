"""The test of the compaction tests: bugs planted one at a time, each of which they must find.

Every mutant is a change of one rule. The same random lives that pass with the real code are played
with it until one fails.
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
from minikafka.server.log.segment import Segment
from minikafka.server.log.segments import LogSegments

Patch = pytest.MonkeyPatch
STORIES_MAX = 400


def a_marker_goes_at_once(patch: Patch) -> None:
    patch.setattr(Compaction, "_keep_marker", lambda *_, **__: None)


def a_marker_goes_while_its_data_is_there(patch: Patch) -> None:
    def is_needless(*_: Any) -> bool:
        return True

    patch.setattr(CleanedTransactionMetadata, "on_control_batch_read", is_needless)


def a_tombstone_goes_at_once(patch: Patch) -> None:
    keep = RecordFilter.keep

    def without(self: RecordFilter, *given: Any, **_: bool) -> None:
        keep(self, *given, keep_tombstones=False)

    patch.setattr(RecordFilter, "keep", without)


def the_horizon_is_now(patch: Patch) -> None:
    encode = compaction_batches.replace_records

    def at_once(*given: Any) -> bytes:
        horizon_ms = given[-1]
        return encode(*given[:-1], None if horizon_ms is None else horizon_ms - 999)

    patch.setattr(compaction_batches, "replace_records", at_once)


def the_map_is_one_too_high(patch: Patch) -> None:
    latest = OffsetMap.latest
    patch.setattr(OffsetMap, "latest", lambda self, key: latest(self, key) + 1)


def the_map_is_one_too_low(patch: Patch) -> None:
    latest = OffsetMap.latest
    patch.setattr(OffsetMap, "latest", lambda self, key: latest(self, key) - 1)


def a_full_map_counts_as_whole(patch: Patch) -> None:
    note = Compaction.build_offset_map

    def to_the_end(self: Compaction) -> Any:
        yield from note(self)
        self._offsets.latest_offset = self._span.end - 1

    patch.setattr(Compaction, "build_offset_map", to_the_end)


def aborted_records_stay(patch: Patch) -> None:
    on_batch_read = CleanedTransactionMetadata.on_batch_read

    def committed(self: CleanedTransactionMetadata, header: BatchHeader) -> bool:
        on_batch_read(self, header)
        return False

    patch.setattr(CleanedTransactionMetadata, "on_batch_read", committed)


def aborted_records_supersede(patch: Patch) -> None:
    note = Compaction.build_offset_map

    def blindly(self: Compaction) -> Any:
        with pytest.MonkeyPatch.context() as within:
            aborted_records_stay(within)
            return iter(list(note(self)))

    patch.setattr(Compaction, "build_offset_map", blindly)


def transactions_end_with_their_segment(patch: Patch) -> None:
    rewrite = Compaction.rewrite

    def forgetful(self: Compaction, group: compaction.Group) -> Any:
        self._transactions = CleanedTransactionMetadata()
        return rewrite(self, group)

    patch.setattr(Compaction, "rewrite", forgetful)


def a_producer_is_forgotten(patch: Patch) -> None:
    patch.setattr(Compaction, "_is_last_of_producer", lambda *_: False)


def the_last_offset_shrinks(patch: Patch) -> None:
    encode = compaction_batches.encode_batch

    def renumbered(header: BatchHeader, body: bytes) -> bytes:
        delta = max(0, header.record_count - 1)
        return encode(header._replace(last_offset_delta=delta), body)

    patch.setattr(compaction_batches, "encode_batch", renumbered)


def the_timestamps_are_not_rewritten(patch: Patch) -> None:
    patch.setattr(compaction_batches, "restamp", lambda data, run, *_: data[slice(*run)])


def the_swap_is_not_flushed(patch: Patch) -> None:
    async def nothing(*_: Any) -> None:
        """The fsync left out."""

    patch.setattr(Segment, "flush", nothing)


def _renamed_at_once(segments: LogSegments, cleaned: Segment) -> Segment:
    """`.cleaned` becomes `.log` without the step between."""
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


def the_old_goes_before_the_new_is_there(patch: Patch) -> None:
    def wrong_order(self: LogSegments, old: Sequence[Segment], cleaned: Segment) -> Segment:
        at = self.all.index(old[0])
        self._delete(old)
        segment = _renamed_at_once(self, cleaned)
        self._use([*self.all[:at], segment, *self.all[at + len(old) :]])
        return segment

    patch.setattr(LogSegments, "replace", wrong_order)


def the_swap_name_is_left_out(patch: Patch) -> None:
    """`.cleaned` becomes `.log` directly, before the old segments are gone."""

    def direct(self: LogSegments, old: Sequence[Segment], cleaned: Segment) -> Segment:
        at = self.all.index(old[0])
        segment = _renamed_at_once(self, cleaned)
        self._delete([one for one in old if one.base_offset != segment.base_offset])
        self._use([*self.all[:at], segment, *self.all[at + len(old) :]])
        return segment

    patch.setattr(LogSegments, "replace", direct)


MUTANTS: tuple[Callable[[Patch], None], ...] = (
    a_marker_goes_at_once,
    a_marker_goes_while_its_data_is_there,
    a_tombstone_goes_at_once,
    the_horizon_is_now,
    the_map_is_one_too_high,
    the_map_is_one_too_low,
    a_full_map_counts_as_whole,
    aborted_records_stay,
    aborted_records_supersede,
    transactions_end_with_their_segment,
    a_producer_is_forgotten,
    the_last_offset_shrinks,
    the_timestamps_are_not_rewritten,
    the_swap_is_not_flushed,
    the_old_goes_before_the_new_is_there,
    the_swap_name_is_left_out,
)


FIRST_STORIES: dict[object, int] = {
    the_swap_name_is_left_out: 110,
    transactions_end_with_their_segment: 94,
}
"""Where the search begins, because that story found the bug last time."""


def stories_until_one_fails(first: int) -> int | None:
    """How many random lives it took; None if all of them passed."""
    with asyncio.Runner() as runner:
        for number in range(STORIES_MAX):
            try:
                runner.run(story(Random(first + number)))
            except (AssertionError, CorruptLogError):
                return number + 1
    return None


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.__name__)
def test_a_planted_bug_is_found(mutant: Callable[[Patch], None], monkeypatch: Patch) -> None:
    monkeypatch.setattr(logging.getLogger("minikafka.log"), "disabled", True)
    mutant(monkeypatch)
    assert stories_until_one_fails(FIRST_STORIES.get(mutant, 0)) is not None, "no test has noticed"
