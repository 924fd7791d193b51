"""The combined simulation finds the bugs that appear only when several features meet."""

import pytest
from long_runs.find_mutants import MUTANTS, recorded_seeds


@pytest.mark.weekly
@pytest.mark.parametrize("name", [name for name in MUTANTS if name.startswith("combined: ")])
def test_planted_bug_is_found_from_its_recorded_seed(name: str) -> None:
    """A change of timing only makes this slower, until `find_mutants combined --record` is run."""
    mutant, first = MUTANTS[name], recorded_seeds()[name]
    found = mutant.find(first)
    assert found is not None
    assert mutant.run(first + found[0] - 1).violations == [], "the seed fails without the bug too"
