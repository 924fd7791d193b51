"""Tests that compaction skips a batch only if all of its records are superseded."""

from itertools import combinations_with_replacement, compress

import pytest

from minikafka.server.log.compaction.offset_map import LiveOffsets


@pytest.mark.parametrize("max_bytes", [1, 7, 20, 100])
def test_no_live_or_unmapped_offset_is_called_superseded(max_bytes):
    live = LiveOffsets(10, 50, max_bytes, only_newest=True)
    live.add([13, 14, 50, 53])
    superseded = set(range(10, 50)) - {13, 14}
    for low, high in combinations_with_replacement(range(60), 2):
        truth = superseded.issuperset(range(low, high + 1))
        assert live.are_superseded(low, high) in ({truth} if max_bytes == 100 else {truth, False})
        offsets = range(low, high + 1)
        marks = zip(offsets, live.candidates(offsets), strict=True)
        assert superseded.issuperset(offset for offset, is_candidate in marks if not is_candidate)
        if live.is_exact(offsets):
            assert {*compress(offsets, live.candidates(offsets))} <= {13, 14, 50}
