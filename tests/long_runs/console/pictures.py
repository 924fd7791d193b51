"""`python -m long_runs.console.pictures`: renews README's picture, and takes one of every page.

The others go to build/console, to be looked at after a change: no test can tell what is ugly.
"""

from pathlib import Path

from playwright.sync_api import Browser, Page, expect

from long_runs.console.chromium import PHONE, chromium, window
from long_runs.console.shop import shop
from minikafka.console import open_console
from minikafka.testing import Cluster

ROOT = Path(__file__).parents[3]
GALLERY = ROOT / "build/console"
PAGES = {
    "cluster": ("cluster", "Metadata quorum"),
    "topics": ("topics", "customers"),
    "topic": ("topic?name=orders", "lag "),
    "configs": ("configs?name=orders", "this topic"),
    "records": ("records?name=orders", "espresso"),
    "transactional-records": ("records?name=payments", "not yet stable"),
    "record": ("record?name=orders&partition=0&offset=1", "trace"),
    "groups": ("groups", "shipping"),
    "group": ("group?id=billing", "billing-2"),
    "transactions": ("transactions", "till-1"),
    "access": ("access", "SCRAM-SHA-512"),
    "what-if": ("what-if", "Free play"),
}
"""Each view of the shop: its address, and a text that shows that it has come."""


def visit(page: Page, url: str, name: str) -> None:
    address, text = PAGES[name]
    page.goto(f"{url}#/{address}")
    expect(page.locator("main")).to_contain_text(text)


def take(page: Page, name: str) -> None:
    page.wait_for_timeout(1200)  # for what is loaded apart
    page.screenshot(path=GALLERY / f"{name}.png", full_page=True, animations="disabled")


def take_everywhere(browser: Browser, url: str, suffix: str, *addresses: str) -> None:
    """On a desktop, and in the dark on a phone."""
    for device, options in (("", {}), ("-phone", PHONE | {"color_scheme": "dark"})):
        with window(browser, **options) as page:
            for address in addresses:
                page.goto(f"{url}#/{address}")
                expect(page.locator(".card").first).to_be_visible()
                take(page, f"{address.partition('?')[0]}-{suffix}{device}")


def _front_page(browser: Browser, url: str, cluster: Cluster) -> None:
    """A topic while one of its followers lags."""
    size = {"viewport": {"width": 1280, "height": 720}, "device_scale_factor": 1.5}
    with window(browser, **size) as page:
        visit(page, url, "topic")
        page.wait_for_timeout(24_000)  # the chart fills
        leader, follower = (node for node in cluster.addresses if node != cluster.controller())
        with cluster.faults.slow(leader, peers=follower, latency="0.25s"):
            page.wait_for_timeout(3000)
            expect(page.locator(".mark.reader")).to_have_count(6)
            page.screenshot(path=ROOT / "docs/console.png", animations="disabled")


def main() -> None:
    with chromium() as browser, Cluster(3) as cluster, open_console(cluster) as console:
        url, both = console.url, ("cluster", "topic?name=orders")
        take_everywhere(browser, url, "empty", "cluster", "topics")
        with shop(cluster):
            _front_page(browser, url, cluster)
            with window(browser) as page:
                for name in PAGES:
                    visit(page, url, name)
                    take(page, name)
            with cluster.faults.kill(cluster.controller()):
                take_everywhere(browser, url, "dead", *both)
                with window(browser, color_scheme="dark") as page:
                    for name in ("cluster", "topic"):
                        visit(page, url, name)
                        take(page, f"{name}-dark")
    print(f"The pictures are in {GALLERY}.")  # noqa: T201 -- a program's output


if __name__ == "__main__":
    main()
