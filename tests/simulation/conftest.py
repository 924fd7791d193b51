import logging
from collections.abc import Iterator

import pytest


@pytest.fixture
def quiet() -> Iterator[None]:
    """Log only errors, which the scenarios check. Capturing the other messages would be slow."""
    logging.disable(logging.WARNING)
    yield
    logging.disable(logging.NOTSET)
