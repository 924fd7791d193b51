from collections.abc import Iterator

import pytest
from harness.brokers.broker import RunningBroker
from harness.sdk.consumer_scenario import SETTINGS


@pytest.fixture(scope="session")
def scenario_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    """A real broker, which is started only when the scenarios run against Apache Kafka."""
    with RunningBroker(tmp_path_factory.mktemp("scenarios"), SETTINGS) as running:
        yield running
