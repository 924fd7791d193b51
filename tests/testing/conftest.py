"""Fixtures for the test kit's own tests: a one-broker and a three-broker cluster, without the
plugin.
"""

from collections.abc import Iterator
from contextlib import ExitStack, closing
from functools import cache

import pytest
from testing.foreign_clients import Clients

from minikafka.testing import Cluster, Launcher


@pytest.fixture(scope="package")
def launcher() -> Iterator[Launcher]:
    with closing(Launcher()) as started:
        yield started


@pytest.fixture(scope="module")
def clusters(launcher: Launcher) -> Iterator:
    with ExitStack() as stack:
        yield cache(lambda brokers: stack.enter_context(Cluster(brokers, launcher=launcher)))


def used(cluster: Cluster) -> Iterator[Cluster]:
    yield cluster
    print(*cluster.events(), sep="\n")  # noqa: T201 -- shown when the test fails
    cluster.reset()


@pytest.fixture
def one(clusters) -> Iterator[Cluster]:
    yield from used(clusters(1))


@pytest.fixture
def three(clusters) -> Iterator[Cluster]:
    yield from used(clusters(3))


@pytest.fixture
def clients(request: pytest.FixtureRequest) -> Iterator[Clients]:
    cluster = request.getfixturevalue("three" if "three" in request.fixturenames else "one")
    with ExitStack() as stack:
        yield Clients(cluster.bootstrap, stack)
        cluster.faults.end_all()
