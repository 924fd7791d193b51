"""Marks the tests of clusters that mix Apache Kafka and minikafka.

They take minutes, so `make mixed` runs them and `make interop` does not.
"""

from pathlib import Path

import pytest

HERE = Path(__file__).parent


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if item.path.is_relative_to(HERE):
            item.add_marker(pytest.mark.mixed)
