"""Tests the console's dialogs while requests are slow, and its use without a mouse or a screen."""

from collections.abc import Callable, Iterator
from itertools import pairwise

import pytest
from long_runs.console.chromium import PATIENT, click
from long_runs.console.pictures import visit
from long_runs.console.samples import fill
from playwright.sync_api import Locator, Page, expect

from minikafka.console.views import topic_changes
from minikafka.testing import Cluster

RECORD = "#/record?name=invoices.dead&partition=0&offset=0"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(1, config=PATIENT) as started:
        fill(started)
        yield started


def hold(page: Page, path: str) -> Callable[[], None]:
    """Delay the requests to a route. The returned function waits until the page has a response."""
    delay = """path => {
        const [send, gate, done] = [fetch, Promise.withResolvers(), Promise.withResolvers()];
        window.release = () => (gate.resolve(), done.promise);
        window.fetch = async (url, options) => {
            if (!url.startsWith(path)) return send(url, options);
            await gate.promise;
            const response = await send(url, options);
            for (const name of ["json", "text"]) {
                const read = response[name].bind(response);
                response[name] = () => read().finally(() => setTimeout(done.resolve));
            }
            return response;
        };
    }"""
    page.evaluate(delay, f"api/{path}")
    return lambda: page.evaluate("release()")


def tray(page: Page) -> Locator:
    return page.get_by_role("region", name="Earlier requests")


@pytest.mark.parametrize("succeeds", [True, False])
def test_a_late_result_is_shown_without_disturbing_the_next_task(page, url, cluster, succeeds):
    cluster.create_topic(name := f"late-{succeeds}", 1)
    page.goto(f"{url}#/topic?name={name}")
    release = hold(page, "topic/delete")
    click(page, "Delete")
    page.keyboard.type(f"{name if succeeds else 'typo'}\n\n")
    dialog = page.get_by_role("dialog")
    page.mouse.click(1, 1)
    expect(dialog).to_contain_text("does not stop it")
    expect(dialog.get_by_role("button")).to_have_text(["Close", "Delete the topic"])
    if succeeds:
        page.keyboard.press("Escape")
    else:
        click(page, "Close")
    expect(tray(page)).to_contain_text("does not stop it")

    page.goto(elsewhere := f"{url}#/configs?name=invoices")
    click(page, "Change retention.ms")
    expect(dialog).to_have_accessible_name("Change retention.ms of invoices")
    expect(dialog.locator("footer button")).to_have_text(["Cancel", "Change"])
    release()
    expect(tray(page)).to_contain_text(f"Delete {name}")
    expect(tray(page)).to_contain_text("has succeeded" if succeeds else "does not match")
    expect(page.get_by_label("Value")).to_be_focused()
    assert page.url == elsewhere
    assert (name not in cluster.topics()) == succeeds
    if succeeds:
        click(page, "Cancel")
    click(page, "Dismiss")
    expect(tray(page)).to_have_count(0)
    expect(page.locator("main") if succeeds else dialog).to_be_focused()


def test_cancel_returns_after_a_refusal_but_not_after_a_timeout(page, url, cluster, monkeypatch):
    monkeypatch.setattr(topic_changes, "_EMPTYING_TIMEOUT_S", 2)
    cluster.create_topic("stalled", 1)
    page.goto(f"{url}#/topic?name=stalled")
    click(page, "Empty")
    dialog = page.get_by_role("dialog")
    expect(dialog.get_by_role("textbox")).to_be_focused()
    page.keyboard.type("stall\n")
    expect(dialog.get_by_role("alert")).to_contain_text("does not match")
    expect(dialog.get_by_role("button").first).to_have_text("Cancel")
    with cluster.faults.drop_response("DeleteRecords"):
        with page.expect_response("**/api/topic/empty") as response:
            page.keyboard.type("ed\n")
        assert response.value.status == 502
        expect(dialog.get_by_role("alert")).to_contain_text("may still take effect")
    expect(dialog.get_by_role("button").first).to_have_text("Close")


def test_a_late_resend_still_reports_its_outcome(page, url):
    visit(page, url, "dead-letters")
    release = hold(page, "dead-letters/resend")
    for button in ("Resend all", "Preview the resend"):
        click(page, button)
    page.get_by_label("Allow data without a schema check").check()
    for button in ("Resend", "Close"):
        click(page, button)
    release()
    expect(tray(page)).to_contain_text("dead letters from invoices.dead")
    expect(page.get_by_role("button", name="Resend all")).to_be_focused()


def test_an_abandoned_read_opens_no_dialog(page, url):
    visit(page, url, "stopped-group")
    release = hold(page, "group/plan")
    for button in ("Reset offsets", "Preview the reset", "Cancel"):
        click(page, button)
    release()
    expect(page.locator("dialog, .tray")).to_have_count(0)

    page.goto(url + RECORD)
    release = hold(page, "record/draft")
    click(page, "Edit and resend")
    visit(page, url, "schemas")
    release()
    expect(page.locator("dialog, .tray")).to_have_count(0)


def test_the_focus_returns_to_its_button_or_stays_nearby(page, url, cluster):
    visit(page, url, "stopped-group")
    for button in ("Reset offsets", "Preview the reset", "Reset"):
        click(page, button)
    expect(page.get_by_role("button", name="Reset offsets")).to_be_focused()

    cluster.create_topic("tuned", 1, config={"segment.ms": "60001"})
    page.goto(f"{url}#/configs?name=tuned")
    click(page, "Reset to default")
    click(page.get_by_role("dialog", name="Reset segment.ms of tuned"), "Reset to default")
    expect(page.get_by_text("Reset to default")).to_have_count(0)
    expect(page.locator("tr:focus-within")).to_contain_text("segment.ms")

    click(page, "Write a record")
    page.get_by_role("button", name="Add a header").click()
    page.locator(".header-row button").click()
    expect(page.locator("form:focus-within")).to_be_visible()


def test_headings_skip_no_level_and_columns_have_titles(page, url):
    for address, part in (
        ("cluster", ".broker header"),
        ("configs?name=invoices", "td:last-child:has(button)"),
        ("records?name=invoices.dead", "tr.summary button"),
    ):
        page.goto(f"{url}#/{address}")
        page.locator(part).first.click(position={"x": 4, "y": 4})
        if "records" in address:
            expect(page.get_by_role("heading", name="Value")).to_be_visible()
        levels = page.get_by_role("heading").evaluate_all("all => all.map(h => +h.tagName[1])")
        assert all(after <= before + 1 for before, after in pairwise(levels)), address
        assert all(page.locator("th").all_text_contents()), address
