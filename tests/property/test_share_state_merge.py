"""Merging changes into a share partition's stored ranges equals combining all of them again."""

from hypothesis import given
from hypothesis import strategies as st

from minikafka.server.coordinators.share.state import StateBatch, combine, merge

OFFSETS = st.integers(-1, 30)
BATCHES = st.lists(
    st.builds(
        lambda first, extra, state, count: StateBatch(first, first + extra, state, count),
        OFFSETS,
        st.integers(-3, 6),
        st.sampled_from([0, 2, 4]),
        st.integers(1, 2),
    )
)


@given(BATCHES, BATCHES, OFFSETS, OFFSETS)
def test_merge_equals_combine(earlier, changes, old_start, new_start):
    stored = combine(earlier, old_start)
    assert merge(stored, tuple(changes), new_start) == combine([*stored, *changes], new_start)
