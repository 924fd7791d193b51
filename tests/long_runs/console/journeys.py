"""Measures the speed of searches in 300,000 orders, and counts the clicks of two daily tasks.

Run it with `python -m long_runs.console.journeys`. The tasks are to find, copy, correct and resend
one order, and to find out which group is furthest behind and why.
"""

import json
import time

from harness.tools.console import ConsoleClient
from playwright.sync_api import Browser, Locator, expect

from long_runs.console.chromium import chromium, window
from long_runs.console.pictures import GALLERY
from long_runs.console.samples import fill
from long_runs.console.shop import ITEMS
from minikafka.console import open_console
from minikafka.testing import Cluster, connect
from minikafka_client import Producer

ORDERS = 300_000
NAMES = ("Ann Lee", "Jürgen Müller", "Priya Nair", "Tomás Ortega", "Mei Tanaka", "Sam Okafor")
QUERIES = ({"search": '"id": 104711'}, {"search": "Zoë"}, {"filter": "customer.id = 104711"})


def _order(number: int) -> bytes:
    order = {
        "order": 9007199254740993 + number,
        "status": ("paid", "shipped", "new")[number % 3],
        "customer": {"id": 100_000 + number, "name": NAMES[number % 6]},
        "items": [{"name": ITEMS[number % 5], "count": 1 + number % 3, "price": 3.5}],
        "gift": number % 7 == 0,
        "coupon": None,
    }
    return json.dumps(order).encode()


def _fill_orders(cluster: Cluster) -> None:
    cluster.create_topic("orders", 6)
    with connect(Producer, cluster.bootstrap) as producer:
        for start in range(0, ORDERS, 10_000):
            numbers = range(start, start + 10_000)
            values, keys = list(map(_order, numbers)), [b"order-%d" % each for each in numbers]
            producer.send_many("orders", values, keys=keys, headers=[("source", b"web")])


def _print_speed(console: ConsoleClient, query: dict[str, str]) -> None:
    """Print how fast a query scans all orders."""
    started_s, started_cpu_s = time.monotonic(), time.process_time()
    found = console.everything("orders", stepMs=400, **query)
    wall, cpu = (
        ORDERS / (time.monotonic() - started_s),
        ORDERS / (time.process_time() - started_cpu_s),
    )
    print(f"{query}: {len(found)} found, {wall:,.0f} records/s, {cpu:,.0f} per CPU second")  # noqa: T201 -- a program's output


def _correct_an_order(browser: Browser, url: str) -> int:
    """Find, copy, correct and resend an order, and return the number of clicks."""
    clicked: list[Locator] = []

    def click(target: Locator) -> None:
        target.click()
        clicked.append(target)

    with window(browser, permissions=["clipboard-read", "clipboard-write"]) as page:
        page.goto(url)
        click(page.get_by_role("link", name="Topics"))
        click(page.get_by_role("link", name="orders"))
        click(page.get_by_label("Filter"))
        page.keyboard.type("customer.id = 104711\n")
        expect(page.get_by_role("progressbar")).to_be_visible()
        page.screenshot(path=GALLERY / "records-searching.png")
        click(page.locator("td.of-value", has_text="104711"))
        click(page.get_by_role("button", name="Copy value"))
        click(page.get_by_role("button", name="Edit and resend"))
        click(editor := page.locator("[name=value]"))
        editor.fill(editor.input_value().replace('"shipped"', '"refunded"'))
        click(page.get_by_role("button", name="Send", exact=True))
        expect(page.get_by_role("heading", name="Partition")).to_be_visible()
        expect(page.get_by_role("region", name="Value")).to_contain_text("refunded")
        page.screenshot(path=GALLERY / "records-resent.png")
    return len(clicked)


def _find_the_lag(browser: Browser, url: str) -> int:
    """Find the group that is furthest behind and the reason, and return the number of clicks."""
    with window(browser) as page:
        page.goto(url)
        clicks = [page.get_by_role("link", name="Groups"), page.get_by_role("button", name="Lag")]
        for target in clicks:
            target.click()
        expect(page.locator("tbody tr").first).to_contain_text("archive1,650300no members")
    return len(clicks)


def main() -> None:
    with Cluster(1) as cluster:
        fill(cluster)
        _fill_orders(cluster)
        with open_console(cluster) as console:
            for query in QUERIES:
                _print_speed(ConsoleClient(console.url), query)
            with chromium() as browser:
                for journey in (_correct_an_order, _find_the_lag):
                    print(f"{journey.__name__}: {journey(browser, console.url)} clicks")  # noqa: T201 -- a program's output


if __name__ == "__main__":
    main()
