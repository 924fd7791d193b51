import logging

import pytest


@pytest.fixture
def logged(quiet: None, caplog: pytest.LogCaptureFixture) -> pytest.LogCaptureFixture:
    """Capture the warnings of one test in a module that is otherwise quiet."""
    logging.disable(logging.INFO)
    return caplog
