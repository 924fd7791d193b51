"""The documentation site that `make docs` has built, opened from disk, mostly on a narrow phone."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from long_runs.console.chromium import chromium, window
from playwright.sync_api import Browser, Page, expect

FOLDER = Path(__file__).parents[2] / "build/site"
SITE = FOLDER.as_uri()
GUIDE = ("getting-started", "learning", "testing", "client", "operating")
DESKTOP = {"width": 1280, "height": 800}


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


@pytest.mark.parametrize(
    ("query", "first"),
    [
        ("ISR", "docs/learning/"),
        ("SCRAM", "docs/operating/"),
        ("dead letter", "docs/client/"),
        ("Producer", "docs/reference/api/"),
        ("min.insync.replicas", "docs/reference/configuration"),
    ],
)
def test_search_puts_the_guide_first_unless_the_query_is_a_name(
    page: Page, query: str, first: str
) -> None:
    page.goto(f"{SITE}/search.html?q={query}")
    assert page.locator("#search-results a").first.get_attribute("href").startswith(first)


def test_the_sidebar_opens_only_the_current_section(page: Page) -> None:
    page.set_viewport_size(DESKTOP)
    page.goto(f"{SITE}/docs/client/consuming.html")
    expect(page.locator(".sidebar-tree details[open] > summary")).to_have_text(["The client"])
    glossary = page.locator('.sidebar-tree a[href$="glossary.html"]')
    expect(glossary).to_be_hidden()
    page.locator(".sidebar-tree summary", has_text="Learning").click()
    expect(glossary).to_be_visible()


def test_the_copy_button_takes_commands_without_their_output(page: Page) -> None:
    page.goto(f"{SITE}/docs/client/consuming.html")
    page.evaluate("addEventListener('copy', (event) => { window.copied = event.target.value; })")
    block = page.locator(".highlight-console").first
    commands = [
        line[2:] for line in block.locator("pre").inner_text().split("\n") if line[:2] == "$ "
    ]
    block.locator(".copybtn").click()
    assert commands
    assert [line for line in page.evaluate("window.copied").split("\n") if line] == commands


def test_the_guide_fits_a_phone_and_its_programs_fit_a_desktop(page: Page) -> None:
    too_wide = []
    for file in sorted(file for part in GUIDE for file in (FOLDER / "docs" / part).glob("*.html")):
        page.set_viewport_size({"width": 375, "height": 700})
        page.goto(file.as_uri())
        if page.evaluate("document.documentElement.scrollWidth") > 375:
            too_wide.append(file.name)
        page.set_viewport_size(DESKTOP)
        too_wide += page.locator("article :not(.highlight-text) > .highlight pre").evaluate_all(
            "(all) => all.filter((pre) => pre.scrollWidth > pre.clientWidth)"
            ".map((pre) => `${location.pathname}: ${pre.innerText.slice(0, 60)}`)"
        )
    assert too_wide == []


def test_the_tour_links_to_the_lines_of_a_function(page: Page) -> None:
    page.goto(f"{SITE}/docs/learning/tour.html")
    link = page.locator('a[href*="#line-"]').first
    name = link.inner_text().rpartition(".")[2]
    link.click()
    expect(page.locator(":target")).to_contain_text(name)
