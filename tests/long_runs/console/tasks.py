"""Takes screenshots of the pages for daily tasks, and counts the clicks to a group's lag.

Run it with `python -m long_runs.console.tasks`. The screenshots are written to build/console.
"""

from playwright.sync_api import Browser, expect

from long_runs.console.chromium import DESKTOP, PHONE, chromium, window
from long_runs.console.pictures import GALLERY
from long_runs.console.samples import fill
from long_runs.console.shop import shop
from minikafka.console import open_console
from minikafka.testing import Cluster

PAGES = {
    "topics": ("topics", "latest per key"),
    "configs": ("configs?name=invoices", "3 days"),
    "broker": ("broker?id=1", "Log directories"),
    "groups": ("groups", "no members"),
    "group": ("group?id=archive", "records lost"),
    "dead-letters": ("dead-letters?name=invoices.dead", "KeyError"),
    "schemas": ("schemas", "BACKWARD"),
    "schema": ("schema?name=invoices-value", "currency"),
}
"""For each view of the sample data, its URL fragment and a text that shows it has loaded."""
_DIALOGS = {
    "empty": ("configs", "Empty"),
    "reset": ("group", "Reset invoices-1", "Preview the reset"),
    "resend": ("dead-letters", "Resend all", "Preview the resend"),
    "check": ("schema", "Check compatibility", "Check"),
}


def _journey(browser: Browser, url: str) -> int:
    """Find the group that is furthest behind and the reason, and return the number of clicks."""
    with window(browser) as page:
        page.goto(url)
        clicks = [page.get_by_role("link", name="Groups"), page.get_by_role("button", name="Lag")]
        for target in clicks:
            target.click()
        expect(page.locator("tbody tr").first).to_contain_text("archive1,650300no members")
    return len(clicks)


def _pictures(browser: Browser, url: str) -> None:
    for device, options in (("desktop", DESKTOP), ("phone", PHONE)):
        with window(browser, **options) as page:
            for name, (view, *buttons) in ({name: (name,) for name in PAGES} | _DIALOGS).items():
                address, text = PAGES[view]
                page.goto(f"{url}#/{address}")
                expect(page.locator("main")).to_contain_text(text)
                for button in buttons:
                    page.get_by_role("button", name=button, exact=True).click()
                page.wait_for_timeout(1200)  # Some parts of the page load separately.
                for theme in ("light", "dark"):
                    page.emulate_media(color_scheme=theme)
                    page.screenshot(path=GALLERY / f"tasks-{name}-{device}-{theme}.png")
                page.keyboard.press("Escape")


def main() -> None:
    with Cluster(3) as cluster, shop(cluster):
        fill(cluster)
        with open_console(cluster) as console, chromium() as browser:
            print(f"The cause of the lag was shown after {_journey(browser, console.url)} clicks.")  # noqa: T201 -- a program's output
            _pictures(browser, console.url)


if __name__ == "__main__":
    main()
