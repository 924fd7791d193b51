"""A console on the shared broker, which is Apache Kafka in `make console`.

"Fault n" in a test's name is the n-th of those that docs/adr/0047 lists of other consoles.
"""

import re
from collections.abc import Callable, Iterator

import pytest
from harness.broker import RunningBroker
from harness.console import Visitor

from minikafka.console import ConsoleOptions, ConsoleThread
from minikafka.testing import BlockingAdmin, BlockingProducer, connect
from minikafka_client import Admin, Producer


@pytest.fixture(scope="module")
def console(shared_broker: RunningBroker) -> Iterator[Visitor]:
    with ConsoleThread(ConsoleOptions(shared_broker.bootstrap)) as running:
        yield Visitor(running.url)


@pytest.fixture(scope="module")
def admin(shared_broker: RunningBroker) -> Iterator[BlockingAdmin]:
    with connect(Admin, shared_broker.bootstrap) as connected:
        yield connected


@pytest.fixture(scope="module")
def producer(shared_broker: RunningBroker) -> Iterator[BlockingProducer]:
    with connect(Producer, shared_broker.bootstrap) as connected:
        yield connected


@pytest.fixture
def topic(console: Visitor, request: pytest.FixtureRequest) -> Callable[..., str]:
    """Makes the test's topic, as the page does."""

    def create(partitions: int = 1, configs: str = "") -> str:
        name = "console-" + re.sub(r"\W", "-", request.node.name)[5:60]
        console.post("topic/create", name=name, partitions=partitions, configs=configs)
        console.until(bool, "topic", name=name)
        return name

    return create
