"""The clients in other languages read what compaction leaves, with `read_committed`."""

import pytest
from harness.brokers.compacted_logs import assert_reads_everything, broker_with_compacted_topic
from harness.third_party.members import LIBRARIES, PYTHON_LIBRARIES

READERS = [each for each in LIBRARIES if each.name not in PYTHON_LIBRARIES]


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with broker_with_compacted_topic(tmp_path_factory.mktemp("compacted")) as running:
        yield running


@pytest.mark.parametrize("library", READERS, ids=lambda each: each.name)
def test_client_reads_every_committed_record(broker, library):
    assert_reads_everything(broker, library)
