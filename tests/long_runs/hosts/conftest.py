import pytest


@pytest.fixture(scope="module", autouse=True)
def no_leaked_files():
    """Allow open files, because the plugin keeps its cluster until the run ends."""
