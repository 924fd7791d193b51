import logging
from collections.abc import Iterator

import pytest


@pytest.fixture
def quiet() -> Iterator[None]:
    """Log only errors, which the scenarios check. Capturing the other messages would be slow."""
    logging.disable(logging.WARNING)
    yield
    logging.disable(logging.NOTSET)


@pytest.fixture
def logged(quiet: None, caplog: pytest.LogCaptureFixture) -> pytest.LogCaptureFixture:
    """Capture the warnings of one test in a module that is otherwise quiet."""
    logging.disable(logging.INFO)
    return caplog
