"""Fixtures for tests that run third-party clients and Kafka's tools against a broker process."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.third_party import apache, kcat
from harness.third_party.clients import IGNORE_KAFKA_PYTHON_WARNINGS

HERE = Path(__file__).parent
LONGEST = {
    "test_directory_handover",
    "test_compaction",
    "test_members_in_a_cluster",
    "test_members_of_every_client",
    "test_stdlib_groups",
    "test_stdlib_lines",
}
"""These files run first, so that all pytest workers finish at about the same time."""
SPREAD = {"test_client_settings", "test_consumer_protocol_groups", "test_members_of_every_client"}
"""Each test of these files is long and has its own broker, so any worker can take it."""


@pytest.hookimpl(tryfirst=True)  # xdist reads its marks in this hook too.
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if item.path.is_relative_to(HERE):
            item.add_marker(pytest.mark.interop)
            item.add_marker(IGNORE_KAFKA_PYTHON_WARNINGS)
            if item.path.stem not in SPREAD:
                item.add_marker(pytest.mark.xdist_group(item.path.stem))
    items.sort(key=lambda item: item.path.parent != HERE or item.path.stem not in LONGEST)


@pytest.fixture(scope="session", autouse=True)
def foreign_tools() -> None:
    """Fail every test if a tool is missing, because skipping would hide the lack of coverage."""
    kcat.executable()
    apache.java()
    assert apache.installed(), "Apache Kafka's jars are absent; see `make interop`"


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    with RunningBroker(tmp_path_factory.mktemp("broker")) as running:
        yield running
        running.assert_alive()
