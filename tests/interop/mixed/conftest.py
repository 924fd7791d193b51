"""Marks the tests of clusters that mix Apache Kafka and minikafka.

They check that both kinds of node work in one cluster, and that a cluster can move from one to the
other in place, also from Kafka 3.9. They take half an hour, so `make mixed` runs them and `make
interop` does not. `MINIKAFKA_APACHE_VERSION=4.3.0 make mixed` checks the previous release at its
feature levels.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.third_party import apache

HERE = Path(__file__).parent


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if item.path.is_relative_to(HERE):
            item.add_marker(pytest.mark.mixed)


@pytest.fixture(scope="module", autouse=True)
def short_lived_jvms() -> Iterator[None]:
    """Start Kafka's nodes without the optimizing compiler, which costs more than it saves here."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(RunningBroker, "jvm_flags", apache.TOOL_FLAGS)
        yield
