"""Fixtures that the browser tests share: Chromium, one broker, and its console.

A module that needs more brokers or a workload overrides `cluster`. Both cost CPU time for as long
as the module runs. A module that also runs on Apache Kafka, in `make console`, overrides `url` with
a console for `broker`, so that `cluster` is never started.
"""

from collections.abc import Iterator

import pytest
from harness.brokers.broker import RunningBroker
from long_runs.console.chromium import PATIENT, chromium, window
from playwright.sync_api import Browser, Page

from minikafka.console import open_console
from minikafka.testing import Cluster


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(1, config=PATIENT) as started:
        yield started


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    """A broker process, which is Apache Kafka if MINIKAFKA_INTEROP_TARGET is `kafka`."""
    settings = {name: str(value) for name, value in PATIENT.items()}
    # Tests write old timestamps, and retention must not delete those records meanwhile.
    settings["log.initial.task.delay.ms"] = "3600000"
    settings["share.coordinator.state.topic.num.partitions"] = "1"
    with RunningBroker(tmp_path_factory.mktemp("broker"), settings) as running:
        yield running
        running.assert_alive()


@pytest.fixture(scope="module")
def url(cluster: Cluster) -> Iterator[str]:
    with open_console(cluster) as console:
        yield console.url


@pytest.fixture(scope="module")
def browser(url: str) -> Iterator[Browser]:
    with chromium() as started:
        yield started


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    with window(browser, timezone_id="Asia/Kolkata", reduced_motion="reduce") as opened:
        yield opened
