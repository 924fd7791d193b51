"""The search for a node's limits brackets the true limit in few steps."""

import pytest

from bench.limits.search import largest_size


@pytest.mark.parametrize(
    ("limit", "steps", "found"),
    [
        (300, 8, (280, 330)),
        (30, 8, (30, 35)),
        (5000, 8, (800, 0)),
        (0, 8, (0, 12)),
        (300, 2, (200, 0)),
    ],
)
def test_search_brackets_the_limit(limit, steps, found):
    assert largest_size(lambda size: size <= limit, 100, 800, steps) == found
