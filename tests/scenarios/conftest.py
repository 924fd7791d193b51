"""The option that records transcripts. pytest offers it if a path in this directory is given."""

import pytest

# Without this, a mismatch would not show which lines differ.
pytest.register_assert_rewrite("harness.transcripts")


def pytest_addoption(parser):
    parser.addoption(
        "--record",
        action="store_true",
        help="replace the expected output of the selected transcripts with the actual output",
    )


@pytest.fixture(autouse=True)
def recording(pytestconfig, monkeypatch):
    monkeypatch.setattr("harness.transcripts.is_recording", pytestconfig.getoption("record"))
