"""The cluster simulation finds the bugs that are planted in the Raft runtime."""

import pytest
from long_runs.find_mutants import MUTANTS, recorded_seeds

NAMES = (
    "cluster: metadata acknowledged before the fsync",
    "cluster: vote sent before the fsync",
    "cluster: flush trusted across a truncation",
    "cluster: truncated metadata stays pending",
    "cluster: deposed controller keeps its decisions",
)


@pytest.mark.weekly
@pytest.mark.parametrize("name", NAMES)
def test_planted_bug_is_found_from_its_recorded_seed(name: str) -> None:
    """A change of timing only makes this slower, until `find_mutants --record` is run."""
    mutant, first = MUTANTS[name], recorded_seeds()[name]
    found = mutant.find(first)
    assert found is not None
    assert mutant.run(first + found[0] - 1).violations == [], "the seed fails without the bug too"
