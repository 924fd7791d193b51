"""Updates the README's screenshot and takes a screenshot of every console page.

Run it with `python -m long_runs.console.pictures`. The screenshots are written to build/console.
Review them after changing the page, because no test checks its appearance.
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
"""For each view of the sample cluster, its URL fragment and a text that shows it has loaded."""


def visit(page: Page, url: str, name: str) -> None:
    address, text = PAGES[name]
    page.goto(f"{url}#/{address}")
    expect(page.locator("main")).to_contain_text(text)


def take(page: Page, name: str) -> None:
    page.wait_for_timeout(1200)  # Some parts of the page load separately.
    page.screenshot(path=GALLERY / f"{name}.png", full_page=True, animations="disabled")


def take_everywhere(browser: Browser, url: str, suffix: str, *addresses: str) -> None:
    """Take screenshots at desktop size, and at phone size with the dark theme."""
    for device, options in (("", {}), ("-phone", PHONE | {"color_scheme": "dark"})):
        with window(browser, **options) as page:
            for address in addresses:
                page.goto(f"{url}#/{address}")
                expect(page.locator(".card").first).to_be_visible()
                take(page, f"{address.partition('?')[0]}-{suffix}{device}")


def _front_page(browser: Browser, url: str, cluster: Cluster) -> None:
    """Take the README's screenshot, which shows a topic with a lagging follower."""
    size = {"viewport": {"width": 1280, "height": 720}, "device_scale_factor": 1.5}
    with window(browser, **size) as page:
        visit(page, url, "topic")
        page.wait_for_timeout(24_000)  # Let the chart fill.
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
