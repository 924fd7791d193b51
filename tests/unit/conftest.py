"""Keeps the speed of the machine from deciding where a unit test's work pauses."""

import pytest

from minikafka.runtime.slices import slices_of


@pytest.fixture(autouse=True)
def long_slices():
    """Let no time slice run out. Tests of slicing choose their own length with `slices_of`.

    The length is finite, because work with infinite slices would not wait for the disk either.
    """
    with slices_of(3600e9):
        yield
