"""Fixtures that the browser tests share: Chromium, one broker, and its console.

A module that needs more brokers or a workload overrides `cluster`. Both cost CPU time for as long
as the module runs.
"""

from collections.abc import Iterator

import pytest
from long_runs.console.chromium import PATIENT, chromium, window
from playwright.sync_api import Browser, Page

from minikafka.console import open_console
from minikafka.testing import Cluster


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(1, config=PATIENT) as started:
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
    with window(browser, timezone_id="Asia/Kolkata", reduced_motion="reduce") as opened:
        yield opened
