"""Tests that the console's previews, refusals and filters fit what the user has entered."""

import socket
from functools import partial

from harness.tools.console import ConsoleClient
from long_runs.console.chromium import click, in_other_thread
from playwright.sync_api import Locator, Page, expect

from minikafka.console import ConsoleOptions, ConsoleThread
from minikafka.testing import connect
from minikafka_client import Admin


def create(url: str, name: str) -> None:
    client = ConsoleClient(url)
    client.post("topic/create", name=name, partitions=1)
    client.until(lambda found: not found["missing"], "records", name=name)


def change_config(page: Page, url: str, name: str, key: str) -> Locator:
    create(url, name)
    page.goto(f"{url}#/configs?name={name}")
    click(page, f"Change {key}")
    return page.get_by_role("dialog")


def test_preview_refuses_an_invalid_value(page, url):
    dialog = change_config(page, url, "invalid", "retention.ms")
    for value in ("1d", "abc", "86,400,000", "-2"):
        dialog.get_by_role("textbox").fill(value)
        expect(dialog.locator(".notice.warn")).to_contain_text("would be refused")
        expect(dialog.locator(".notice.warn")).to_contain_text(value)
    dialog.get_by_role("textbox").fill("86400000")
    expect(dialog).to_contain_text("which is 1 day")
    assert not any(
        each["isOwn"] for each in ConsoleClient(url).get("topic/configs", name="invalid")
    )


def test_refusal_goes_when_its_value_is_corrected(page, url):
    dialog = change_config(page, url, "corrected", "retention.ms")
    dialog.get_by_role("textbox").fill("1d")
    click(dialog, "Change")
    expect(dialog.get_by_role("alert")).to_contain_text("1d")
    dialog.get_by_role("textbox").fill("86400000")
    expect(dialog.get_by_role("alert")).to_have_count(0)


def test_preview_still_warns_after_a_change_with_an_unknown_outcome(page, url):
    dialog = change_config(page, url, "unanswered", "retention.ms")
    page.route("**/api/topic/configure", lambda route: route.abort())
    click(dialog, "Change")
    expect(dialog.get_by_role("alert")).to_contain_text("may still take effect")
    dialog.get_by_role("textbox").fill("1000")
    expect(dialog.locator(".notice.warn")).to_contain_text("can be deleted within minutes")


def test_preview_warns_of_a_minimum_above_the_replicas(page, url):
    dialog = change_config(page, url, "single", "min.insync.replicas")
    expect(dialog.locator(".notice.info")).to_contain_text("from 1 to 1")
    dialog.get_by_role("textbox").fill("2")
    expect(dialog.locator(".notice.warn")).to_contain_text("The topic has only 1 replica")


def test_invalid_number_is_quoted(page, url):
    create(url, "numbers")
    page.goto(f"{url}#/records?name=numbers&offset=-5")
    expect(page.get_by_role("alert")).to_have_text(
        "The offset must be an integer of at least 0, not “-5”."
    )


def test_refused_connection_to_the_registry_is_no_timeout(page, cluster):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        options = ConsoleOptions(
            cluster.bootstrap,
            schema_registry=f"http://127.0.0.1:{closed.getsockname()[1]}",
            registry_client={"timeout_ms": 2000},
        )
        with ConsoleThread(options) as console:
            page.goto(f"{console.url}#/schemas")
            expect(page.get_by_role("alert")).to_contain_text("Cannot connect")
            assert "timed out" not in page.get_by_role("alert").inner_text()


def test_filter_finds_the_rate_that_a_quota_shows(page, url, cluster):
    rates = {"producer_byte_rate": 1 << 20, "consumer_byte_rate": 2_500_000}
    with connect(Admin, cluster.bootstrap) as admin:
        in_other_thread(partial(admin.alter_client_quotas, {"user": "ann"}, rates))
    page.goto(f"{url}#/access?kind=quotas")
    cells = page.locator("tbody td:last-child")
    expect(cells).to_have_text(["2.5 MB/s2,500,000", "1 MiB/s1,048,576"])
    page.get_by_role("searchbox").fill("1 MiB")
    expect(cells).to_have_text(["1 MiB/s1,048,576"])
