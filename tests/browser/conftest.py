"""Fixtures that the browser tests share: Chromium, a cluster with sample data, and its console."""

from collections.abc import Iterator

import pytest
from long_runs.console.chromium import chromium, window
from long_runs.console.shop import shop
from playwright.sync_api import Browser, Page

from minikafka.console import open_console
from minikafka.testing import Cluster

PATIENT = {"broker.session.timeout.ms": 60_000, "replica.lag.time.max.ms": 60_000}
"""Long timeouts, so that a slow machine does not look like a broker failure."""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(3, config=PATIENT) as started, shop(started):
        yield started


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
    with window(browser, timezone_id="Asia/Kolkata") as opened:
        yield opened
