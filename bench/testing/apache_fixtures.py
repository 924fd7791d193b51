"""A pytest plugin that provides the `kafka` and `kafka_cluster` fixtures with Apache Kafka.

The brokers use the same settings as the test kit's brokers.
"""

from collections.abc import Iterator
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker, Software
from harness.brokers.cluster import RunningCluster

from minikafka.server.settings.presets import DEV, replicated
from minikafka.testing import connect
from minikafka_client import Admin

_SETTINGS = {key: value for key, value in DEV.items() if key != "listeners"}


@pytest.fixture(scope="session")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[RunningBroker, Any]]:
    with (
        RunningBroker(tmp_path_factory.mktemp("kafka"), _SETTINGS, Software.APACHE) as running,
        connect(Admin, running.bootstrap) as admin,
    ):
        yield running, admin


@pytest.fixture
def kafka(broker: tuple[RunningBroker, Any]) -> Iterator[RunningBroker]:
    running, admin = broker
    yield running
    for group in admin.list_groups():
        admin.delete_group(group.group_id)
    for topic in admin.list_topics():
        if not topic.startswith("__"):
            admin.delete_topic(topic)


@pytest.fixture
def kafka_cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningCluster]:
    directory, settings = tmp_path_factory.mktemp("cluster"), _SETTINGS | replicated(3)
    with RunningCluster(directory, 3, settings, Software.APACHE) as running:
        yield running
