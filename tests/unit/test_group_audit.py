"""Checks that the audit of `make client-groups` notices each kind of wrong output."""

import pytest
from long_runs.client_groups.audit import audit

RIGHT = [0, 1, 2]


@pytest.mark.parametrize("may_repeat", [False, True])
@pytest.mark.parametrize(
    ("output", "failure"),
    [
        ([0, 2], "1 missing, from (partition, number) [(1, 1)] on"),
        ([0, 1], "1 missing, from (partition, number) [(1, 2)] on"),
        ([0, 2, 1], "1 reordered, from (partition, number) [(1, 1)] on"),
        ([0, 1, 2, 3], "1 invented, from (partition, number) [(1, 3)] on"),
    ],
)
def test_a_wrong_output_fails(output: list[int], failure: str, *, may_repeat: bool) -> None:
    assert audit(3, [RIGHT, output]).failures(may_repeat=may_repeat) == [failure]


def test_a_replay_fails_only_where_repeats_are_forbidden() -> None:
    found = audit(3, [RIGHT, [0, 1, 0, 1, 2]])
    assert found.failures(may_repeat=True) == []
    assert found.failures(may_repeat=False) == [
        "2 repeated, from (partition, number) [(1, 0), (1, 1)] on"
    ]
