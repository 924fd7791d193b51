"""In all tests of this directory, a planted bug that merely crashes does not count as found."""

import pytest
from mutants.mutant import rejecting_crashes


@pytest.fixture(autouse=True)
def no_crashes(expected_loop_errors):
    """A planted bug may leave other exceptions to the loop, which is one way to find it."""
    with rejecting_crashes():
        yield
