"""The documentation site that `make docs` has built, opened from disk on a narrow phone."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from long_runs.console.chromium import chromium, window
from playwright.sync_api import Browser, Page, expect

SITE = (Path(__file__).parents[2] / "build/site").as_uri()


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with chromium() as started:
        yield started


@pytest.fixture
def page(browser: Browser) -> Iterator[Page]:
    requested: list[str] = []
    with window(browser, viewport={"width": 375, "height": 700}, offline=True) as opened:
        opened.on("request", lambda request: requested.append(request.url))
        yield opened
    assert [url for url in requested if not url.startswith(f"{SITE}/")] == []


@pytest.mark.parametrize(
    "name", ["index", "docs/reference/configuration", "docs/reference/api/consumer"]
)
def test_a_page_does_not_scroll_sideways(page: Page, name: str) -> None:
    page.goto(f"{SITE}/{name}.html")
    assert page.evaluate("document.documentElement.scrollWidth") <= 375


@pytest.mark.parametrize(
    ("query", "found"),
    [
        ("give_back", "#minikafka_client.blocking.Consumer.give_back"),
        ("kafka_cluster", "#minikafka.testing.plugin.kafka_cluster"),
        ("min.insync.replicas", "configuration.html#min.insync.replicas"),
        ("zero-copy", "answers/zero-copy.html"),
        ("9092", "getting-started/README.html"),
    ],
)
def test_search_works_offline(page: Page, query: str, found: str) -> None:
    page.goto(f"{SITE}/search.html?q={query}")
    expect(page.locator(f'#search-results a[href*="{found}"]').first).to_be_visible()


def test_the_tour_links_to_the_lines_of_a_function(page: Page) -> None:
    page.goto(f"{SITE}/docs/learning/tour.html")
    link = page.locator('a[href*="#line-"]').first
    name = link.inner_text().rpartition(".")[2]
    link.click()
    expect(page.locator(":target")).to_contain_text(name)
