"""Plays the console's scenes for beginners in Chromium."""

import re
from collections.abc import Iterator

import pytest
from long_runs.console.chromium import PATIENT, PHONE, expect_picture_on_first_screen
from playwright.sync_api import Page, Route, expect

from minikafka.console import open_console
from minikafka.testing import Cluster

REMOVED = ".cell.removed"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(3, config=PATIENT) as started:
        yield started


def start(page: Page, url: str, title: str) -> None:
    page.goto(f"{url}#/what-if")
    page.get_by_role("link", name=title).click()
    page.get_by_role("button", name="Start").click()
    expect(page.locator(".story")).to_contain_text("Step 1 of 5")
    expect(page.locator(".story button")).to_be_focused()


def advance(page: Page, *numbers: int) -> None:
    for number in numbers:
        expect(page.get_by_text("What to remember")).to_have_count(0)
        page.locator(".story button").click()
        expect(page.locator(".story")).to_contain_text(f"Step {number} of 5")


def finish(page: Page, explanation: str) -> None:
    expect(page.locator(".explanation")).to_contain_text(explanation)
    expect(page.locator("main")).not_to_contain_text("docs/")
    page.get_by_role("button", name="Finish").click()
    expect(page.get_by_role("link", name="Free play")).to_be_visible()


def expect_widest_tables_to_fit(page: Page) -> None:
    """Show the widest rows of the slower scenes in the current one, on a laptop and a phone."""
    kept = {"before": "B", "after": "B", "wasStopped": False}
    handover = {"assignor": "cooperative-sticky", "leaver": "A", "partitions": [kept] * 6}
    letter = {"name": "hello", "acks": "all", "state": "lost", "offset": "0", "isRead": False}
    rows = {}

    def widen(route: Route) -> None:
        state = route.fetch().json()
        state["playing"]["picture"] |= rows
        route.fulfill(json=state)

    page.set_viewport_size({"width": 1200, "height": 860})
    page.route("**/api/what-if", widen)
    for name, row, text in (("letters", letter, "but lost"), ("handovers", handover, "kept")):
        rows[name] = [row]
        expect(table := page.locator(f".{name} .scrolls")).to_contain_text(text)
        assert table.evaluate("each => each.scrollWidth - each.clientWidth") == 0, name
    page.set_viewport_size(PHONE["viewport"])
    for table in page.locator(".picture .scrolls").all():
        assert table.evaluate("each => each.scrollWidth - each.clientWidth") == 0
    page.unroute_all(behavior="wait")


def test_list_starts_with_the_basics_and_marks_a_scene_that_cannot_run(page, url):
    page.goto(f"{url}#/what-if")
    expect(page.locator(".scene:nth-child(-n+3) h2")).to_have_text(
        ["Keys and partitions", "Committed offsets and lag", "Retention and compaction"]
    )
    expect(page.locator(".scene.unavailable")).to_have_text(
        [re.compile("A broker dies.*needs 4 brokers"), re.compile("A rack fails.*three racks")]
    )


def test_controller_scene_shows_the_epoch_and_leads_to_the_votes(page, url):
    page.goto(f"{url}#/what-if?name=controller-dies")
    page.get_by_role("button", name="Start").click()
    expect(page.locator(".broker .epoch")).to_be_visible()
    page.get_by_role("link", name="See the votes").click()
    expect(page.locator(".sequence").first).to_contain_text(re.compile("vote in epoch.*granted"))
    page.get_by_role("link", name="Back to the scene").click()
    page.get_by_role("button", name="End the scene").click()
    expect(page.get_by_role("link", name="Free play")).to_be_visible()


def test_keys_scene_lets_the_reader_look_back(page, url):
    cells, story = page.locator(".cell"), page.locator(".story")
    start(page, url, "Keys and partitions")
    advance(page, 2, 3)
    expect(page.locator(".partition").nth(2).locator(".cell")).to_have_text(
        ["ann:1", "ann:2", "ann:3"]
    )
    expect(page.get_by_label("Step 4", exact=True)).not_to_have_attribute("href", re.compile(""))
    page.get_by_role("link", name="Previous step").click()
    expect(story).to_contain_text("Step 2 of 5")
    expect(cells).to_have_text(["bob:1", "joe:1", "ann:1"])
    expect(page.get_by_text("snapshot, not live")).to_be_visible()
    page.get_by_role("link", name="Step 1", exact=True).click()
    page.reload()
    expect(story).to_contain_text("Step 1 of 5")
    expect(cells).to_have_count(0)
    for number in (2, 3):
        page.get_by_role("link", name="Next step").click()
        expect(story).to_contain_text(f"Step {number} of 5")
    advance(page, 4, 5)
    expect(story).to_contain_text("bob moved from partition 0 to 2")
    expect(page.locator(".partition").nth(2).locator(".cell").last).to_have_text("bob:3")
    finish(page, "in order only within a partition")


def test_offsets_scene_shows_the_lag_and_repeats_uncommitted_work(page, url, cluster):
    page.set_viewport_size(PHONE["viewport"])
    start(page, url, "Committed offsets and lag")
    for number, mark in ((2, "3lag 2"), (3, "3lag 5"), (4, "3lag 5"), (5, "8lag 0")):
        advance(page, number)
        expect(page.locator(".mark.reader")).to_have_text(f"committed offset{mark}")
        expect_picture_on_first_screen(page)
    expect(page.locator(".story")).to_contain_text("processed D, E, F, G and H")
    finish(page, "at-least-once")
    assert "what-if" not in cluster.topics()


@pytest.mark.parametrize("ahead_s", [0, 3600])
def test_retention_scene_shows_what_the_broker_removed(page, ahead_s):
    with Cluster(1, config=PATIENT) as cluster, open_console(cluster) as console:
        cluster.advance(ahead_s)
        play_retention(page, console.url)
        assert cluster.advance(0) == (ahead_s and ahead_s + 60)


def play_retention(page: Page, url: str) -> None:
    start(page, url, "Retention and compaction")
    removed = []
    for number, more in enumerate(([], ["ann:1", "bob:1"], ["ann:2", "eva:1"], ["eva:2"]), 2):
        advance(page, number)
        removed += more
        expect(page.locator(REMOVED)).to_have_text(removed)
    expect(page.locator(f".cell:not({REMOVED})")).to_have_text(["ann:3", "bob:2", "eva:∅"])
    finish(page, "Use compaction")


def test_lost_acknowledgement_scene_shows_the_numbers_of_the_retry(page, url):
    start(page, url, "An acknowledgement is lost")
    expect(row := page.locator(".sent tr").last).to_contain_text("stored at 1response lost")
    advance(page, 2, 3, 4)
    expect(row.locator("td:visible")).to_have_text(
        ["Bretry", re.compile(r"^\d+$"), "1", "already stored at 1"]
    )
    advance(page, 5)
    expect(page.locator(".track")).to_have_text(["ABB", "ABCC"])
    finish(page, "a producer's own retries")


def test_order_scene_shows_the_batches_and_leads_to_the_answers(page, url):
    page.set_viewport_size(PHONE["viewport"])
    start(page, url, "A retry changes the order")
    advance(page, 2, 3, 4, 5)
    expect(page.locator(".together")).to_have_text(["AB", *["CD", "EF", "GH"] * 2])
    expect(page.locator(".track")).to_have_text(["ABEFGHCD", "ABCDEFGH"])
    expect_picture_on_first_screen(page)
    for link, title in (("cost throughput", "preserving order"), ("how large", "batch.size")):
        page.get_by_role("link", name=link).click()
        expect(page.locator(".story h2")).to_contain_text(title)
        page.get_by_role("link", name="Back to the scene").click()
    finish(page, "one partition")


def test_commit_scene_runs_to_the_end(page, url, cluster):
    page.goto(f"{url}#/what-if")
    page.get_by_role("link", name="How a record is committed").click()
    for action in ("Start", "Create a topic", "Send the record"):
        page.get_by_role("button", name=action).click()
    expect(page.locator(".story")).to_contain_text("The leader stores the record")
    expect(page.locator(".lane .number")).to_have_text(["1", "0"])
    expect(page.locator(".lane .track")).to_have_text(["hello", ""])
    expect(page.locator(".mark.high")).to_have_text("high watermark0")
    expect(page.locator("tbody")).to_contain_text("waitingnot read")
    page.locator(".story button").press("Enter")
    expect(page.locator(".mark.high")).to_have_text("high watermark1")
    expect(page.locator("tbody")).to_contain_text("acknowledgedread")
    expect_widest_tables_to_fit(page)
    expect(page.get_by_role("button", name="Finish")).to_be_focused()
    page.keyboard.press("Enter")
    expect(page.get_by_role("link", name="Free play")).to_be_visible()
    assert "what-if" not in cluster.topics()
