"""Fixtures for tests against broker processes. These tests need only Python packages."""

import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer, Topic
from harness.third_party.clients import IGNORE_KAFKA_PYTHON_WARNINGS

HERE = Path(__file__).parent


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if item.path.is_relative_to(HERE):
            item.add_marker(IGNORE_KAFKA_PYTHON_WARNINGS)
            if "own_broker" in getattr(item, "fixturenames", ()):
                item.add_marker(pytest.mark.own_broker)


@pytest.fixture(scope="session")
def shared_broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    """A broker for tests that leave it running and use only their own topics."""
    # Tests write old timestamps, and retention must not delete those records meanwhile.
    settings = {"log.initial.task.delay.ms": "3600000"}
    settings["share.coordinator.state.topic.num.partitions"] = "1"
    # By default, a member learns of a new assignment only after up to five seconds.
    for kind in ("consumer", "share"):
        settings[f"group.{kind}.min.heartbeat.interval.ms"] = "200"
        settings[f"group.{kind}.heartbeat.interval.ms"] = "200"
    with RunningBroker(tmp_path_factory.mktemp("shared"), settings) as running:
        yield running
        running.assert_alive()


@pytest.fixture
def own_broker(tmp_path: Path) -> Iterator[RunningBroker]:
    """A new broker for a test that kills it, stops it or inspects its files."""
    with RunningBroker(tmp_path) as running:
        yield running


@pytest.fixture
def broker(shared_broker: RunningBroker) -> RunningBroker:
    """The broker that `peer` connects to. A module overrides this fixture to use other settings."""
    return shared_broker


@pytest.fixture
def peer(broker: RunningBroker) -> Iterator[Peer]:
    with Peer(broker.host, broker.port) as connected:
        yield connected


@pytest.fixture
def make_topic(peer: Peer) -> Callable[..., Topic]:
    """A function that creates a uniquely named topic. Write `_` for `.` in the names of configs."""

    def make(partitions: int = 1, **configs: str) -> Topic:
        dotted = {key.replace("_", "."): value for key, value in configs.items()}
        return Topic.create(peer, f"topic-{uuid.uuid4()}", partitions, dotted)

    return make
