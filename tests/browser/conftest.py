"""One Chromium, and one cluster with the shop and its console, for all tests here."""

from collections.abc import Iterator

import pytest
from long_runs.console.chromium import chromium, window
from long_runs.console.shop import shop
from playwright.sync_api import Browser, Page

from minikafka.console import open_console
from minikafka.testing import Cluster

PATIENT = {"broker.session.timeout.ms": 60_000, "replica.lag.time.max.ms": 60_000}
"""No test here kills a broker, and a slow machine must not look as if one had."""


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
