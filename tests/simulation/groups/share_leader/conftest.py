from collections.abc import Iterator

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol import share_worker
from harness.sdk import consumer_scenario


@pytest.fixture(scope="module")
def scenario_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    """A broker process, which is started only when the scenarios run against Apache Kafka."""
    settings = consumer_scenario.SETTINGS | share_worker.SETTINGS
    with RunningBroker(tmp_path_factory.mktemp("queues"), settings) as running:
        yield running
