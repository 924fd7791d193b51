"""Updates the README's screenshot and takes screenshots of every console page.

Run it with `python -m long_runs.console.pictures`. Each page is shown on a desktop and a phone, in
both themes, and with none, one and two of three brokers dead. The screenshots are written to
build/console. Review them after changing the page, because no test checks its appearance.
"""

from pathlib import Path

from playwright.sync_api import Browser, Page, expect

from long_runs.console.chromium import DESKTOP, PHONE, chromium, window
from long_runs.console.samples import fill, reject_videos
from long_runs.console.shop import shop
from minikafka.console import open_console
from minikafka.testing import Cluster

ROOT = Path(__file__).parents[3]
GALLERY = ROOT / "build/console"
SHOP_PAGES = {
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
"""For each view of the data of `shop`, its URL fragment and a text that shows it has loaded."""
SAMPLE_PAGES = {
    "broker": ("broker?id=1", "Log directories"),
    "stopped-group": ("group?id=archive", "records lost"),
    "dead-letters": ("dead-letters?name=invoices.dead", "KeyError"),
    "schemas": ("schemas", "BACKWARD"),
    "schema": ("schema?name=invoices-value", "currency"),
}
"""The same for the data of `fill`."""
_PAGES = SHOP_PAGES | SAMPLE_PAGES
_MORE_PAGES = {
    "broker-dead-letters": ("dead-letters?name=dlq.videos", "rejected"),
    "offsets": ("records?name=__consumer_offsets&columns=key.group", "billing"),
}
_CLICKS = {
    "expanded": ("records", "Details of"),
    "edit": ("record", "Edit and resend"),
    "empty": ("configs", "Empty"),
    "reset": ("stopped-group", "Reset invoices-1", "Preview the reset"),
    "resend": ("dead-letters", "Resend all", "Preview the resend"),
    "check": ("schema", "Check compatibility"),
}
"""For each further picture, the page and the buttons that lead to it."""


def visit(page: Page, url: str, name: str) -> None:
    address, text = (_PAGES | _MORE_PAGES)[name]
    page.goto(f"{url}#/{address}")
    expect(page.locator("main")).to_contain_text(text)


def take(page: Page, name: str) -> None:
    """Take screenshots of the first screen, at both sizes and in both themes."""
    page.wait_for_timeout(1200)  # Some parts of the page load separately.
    for device, options in (("phone", PHONE), ("desktop", DESKTOP)):
        page.set_viewport_size(options["viewport"])
        for theme in ("dark", "light"):
            page.emulate_media(color_scheme=theme)
            page.screenshot(path=GALLERY / f"{name}-{device}-{theme}.png", animations="disabled")


def take_each(page: Page, url: str, state: str, addresses: dict[str, str]) -> None:
    """Take screenshots of each address once it shows data or an error."""
    for name, address in addresses.items():
        page.goto(f"{url}#/{address}")
        expect(page.get_by_text("Loading…")).to_have_count(0)
        take(page, f"{state}-{name}")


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
            page.screenshot(path=ROOT / "docs/getting-started/console.png", animations="disabled")


def scene_picture(browser: Browser) -> None:
    """Take the screenshot of docs/learning/README.md, with a record that is not yet committed."""
    size = {"viewport": {"width": 1100, "height": 860}, "device_scale_factor": 1.5}
    with Cluster(4) as cluster, open_console(cluster) as console, window(browser, **size) as page:
        page.goto(f"{console.url}#/what-if?name=commit")
        for button in "Start", "Create a topic", "Send the record", "Let a follower copy":
            page.get_by_role("button", name=button).click()
        expect(page.locator("main")).to_contain_text("One follower has the record")
        page.screenshot(path=ROOT / "docs/learning/scene.png", animations="disabled")


def _healthy(page: Page, url: str) -> None:
    for name, (view, *buttons) in ({n: (n,) for n in _PAGES | _MORE_PAGES} | _CLICKS).items():
        visit(page, url, view)
        for button in buttons:
            page.get_by_role("button", name=button).first.click()
        take(page, f"healthy-{name}")
        page.keyboard.press("Escape")


def _outages(page: Page, url: str, cluster: Cluster) -> None:
    addresses = {name: address for name, (address, _) in _PAGES.items()}
    first = cluster.controller()
    with cluster.faults.kill(first):
        visit(page, url, "cluster")
        expect(page.locator(".broker.fenced")).to_have_count(1)
        take_each(page, url, "one-dead", addresses)
        with cluster.faults.kill(cluster.coordinator("billing")):
            expect(page.locator(".outage")).to_contain_text("no active controller")
            take_each(page, url, "two-dead", addresses)


def main() -> None:
    with Cluster(3) as cluster, shop(cluster):
        fill(cluster)
        reject_videos(cluster)
        with open_console(cluster) as console, chromium() as browser:
            _front_page(browser, console.url, cluster)
            with window(browser) as page:
                _healthy(page, console.url)
                _outages(page, console.url, cluster)
    with chromium() as browser:
        scene_picture(browser)
    print(f"The pictures are in {GALLERY}.")  # noqa: T201 -- a program's output


if __name__ == "__main__":
    main()
