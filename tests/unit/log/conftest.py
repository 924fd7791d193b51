"""Closes the logs that these tests leave open, which is how they imitate a crash."""

import pytest


@pytest.fixture(autouse=True)
def close_logs(abandoned_files):
    """Apply `abandoned_files` to every test in this directory."""
