"""Fixtures for a console on the shared broker, which is Apache Kafka in `make console`.

The tests with "fault n" in their names, here and in `tests/browser`, cover twenty bugs that are
reported again and again for kafka-ui, AKHQ, Redpanda Console and Kafdrop.
"""

import re
from collections.abc import Callable, Iterator

import pytest
from harness.brokers.broker import RunningBroker
from harness.tools.console import ConsoleClient

from minikafka.console import ConsoleOptions, ConsoleThread
from minikafka.testing import BlockingAdmin, BlockingProducer, connect
from minikafka_client import Admin, Producer


@pytest.fixture(scope="module")
def console(shared_broker: RunningBroker) -> Iterator[ConsoleClient]:
    with ConsoleThread(ConsoleOptions(shared_broker.bootstrap)) as running:
        yield ConsoleClient(running.url)


@pytest.fixture(scope="module")
def admin(shared_broker: RunningBroker) -> Iterator[BlockingAdmin]:
    with connect(Admin, shared_broker.bootstrap) as connected:
        yield connected


@pytest.fixture(scope="module")
def producer(shared_broker: RunningBroker) -> Iterator[BlockingProducer]:
    with connect(Producer, shared_broker.bootstrap) as connected:
        yield connected


@pytest.fixture
def topic(console: ConsoleClient, request: pytest.FixtureRequest) -> Callable[..., str]:
    """Return a function that creates the test's topic through the console's API."""

    def create(partitions: int = 1, configs: str = "") -> str:
        name = "console-" + re.sub(r"\W", "-", request.node.name)[5:60]
        console.post("topic/create", name=name, partitions=partitions, configs=configs)
        console.until(bool, "topic", name=name)
        return name

    return create
