"""In all tests of this directory, a planted bug that merely crashes does not count as found."""

import pytest
from mutants.mutant import rejecting_crashes


@pytest.fixture(autouse=True)
def no_crashes():
    with rejecting_crashes():
        yield
