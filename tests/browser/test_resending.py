"""Tests that the console resends and exports only what the user has seen and allowed."""

import pytest
from browser.test_dialogs import hold
from browser.test_writes import Topics, edit, submit
from long_runs.console.chromium import click
from long_runs.console.samples import dead_letter_headers
from playwright.sync_api import Page, expect

ALLOW = "Allow replacing newer values"
RECREATED = "was deleted and created again"


@pytest.fixture(scope="module")
def topics(cluster, url) -> Topics:
    return Topics(cluster.bootstrap, url)


def values(topics: Topics, name: str) -> list[str]:
    return [value for _, _, value, _ in topics.read(name)]


def letters(origin: str, count: int, value: bytes = b"old") -> list[dict]:
    headers = (dead_letter_headers(origin, offset, "E") for offset in range(count))
    return [{"key": b"c1", "value": value, "headers": each} for each in headers]


def recreate(topics: Topics, name: str, *records: dict) -> None:
    before = topics.console.get("dead-letters", name=name)["topicId"]
    topics.console.post("topic/delete", name=name, confirm=name)
    topics.create(name)
    topics.send(name, *records)
    topics.console.until(lambda found: found["topicId"] != before, "dead-letters", name=name)


def tick(page: Page, place: str) -> None:
    page.get_by_label(f"Select {place}", exact=True).check()


@pytest.mark.parametrize("way", ["selected", "all", "target", "edited", "edited-record"])
def test_every_resend_to_a_compacted_topic_must_be_allowed(page, url, topics, way):
    name, dead, dialog = f"state.{way}", f"state.{way}.dead", page.get_by_role("dialog")
    topics.create(name, configs="cleanup.policy=compact")
    topics.create(dead)
    topics.send(name, {"key": b"c1", "value": b"old"}, {"key": b"c1", "value": b"new"})
    topics.send(dead, *letters(name, 1))
    if way.startswith("edited"):
        edit(page, url, dead if way == "edited" else name)
        action = "Send"
    else:
        page.goto(f"{url}#/dead-letters?name={dead}")
        tick(page, "0:0")
        click(page, "Resend all" if way == "all" else "Resend selected")
        page.get_by_label("Target topic").fill(name if way == "target" else "")
        click(page, "Preview the resend")
        action = "Resend"
    expect(dialog.locator(".notice.warn")).to_contain_text(f"{name} is compacted")
    expect(page.get_by_label(ALLOW)).not_to_be_checked()
    click(page, action)
    expect(dialog.get_by_role("alert")).to_contain_text(f"{name} is compacted")
    expect(dialog.get_by_role("alert")).to_contain_text(f"choose “{ALLOW}”")
    expect(dialog).not_to_contain_text("--to")
    assert values(topics, name) == ["old", "new"]
    page.get_by_label(ALLOW).check()
    with page.expect_response("**/resend"):
        click(page, action)
    assert values(topics, name) == ["old", "new", "old"]


def test_guard_follows_the_entered_target(page, url, topics):
    for name in ("stock", "stock.copy"):
        topics.create(name, configs="cleanup.policy=compact")
    topics.send("stock", {"key": b"c1", "value": b"v"})
    edit(page, url, "stock")
    expect(page.get_by_label(ALLOW)).to_be_visible()
    page.get_by_label("Target topic").fill("stock.copy")
    expect(page.get_by_role("dialog")).not_to_contain_text("is compacted")
    click(page, "Send")
    expect(page.get_by_role("alert")).to_contain_text("stock.copy is compacted")
    page.get_by_label(ALLOW).check()
    submit(page, "Send")
    assert values(topics, "stock.copy") == ["v"]


def test_missing_origin_is_not_called_compacted(topics):
    topics.create("gone.dead")
    topics.send("gone.dead", *letters("gone", 1))
    draft = topics.console.get("record/draft", name="gone.dead", partition=0, offset=0)
    assert (draft["topic"], draft["compactionWarning"]) == ("gone", "")


def test_target_topic_is_trimmed(page, url, topics):
    for name in ("drafts", "finals"):
        topics.create(name)
    topics.send("drafts", {"value": b"v"})
    edit(page, url, "drafts")
    page.get_by_label("Target topic").fill(" finals ")
    submit(page, "Send")
    expect(page.get_by_role("heading", name="Partition 0, offset 0")).to_be_visible()
    assert "name=finals&" in page.url
    assert values(topics, "finals") == ["v"]


def test_deleted_dead_letters_leave_the_selection(page, url, topics):
    for name in ("mails", "mails.dead"):
        topics.create(name)
    topics.send("mails.dead", *letters("mails", 120))
    page.goto(f"{url}#/dead-letters?name=mails.dead")
    for place in ("0:0", "0:9"):
        tick(page, place)
    page.get_by_role("link", name="Next page").click()
    tick(page, "0:60")
    page.get_by_role("link", name="First page").click()
    expect(page.get_by_label("Select 0:9", exact=True)).to_be_checked()
    expect(page.get_by_text("3 selected")).to_be_visible()
    topics.delete_before("mails.dead", 0, 1)
    click(page, "Refresh")
    expect(page.get_by_text("2 selected")).to_be_visible()
    for button in ("Resend selected", "Preview the resend"):
        click(page, button)
    click(page.get_by_role("dialog", name="Resend 2 dead letters?"), "Cancel")
    click(page, "Clear selection")
    expect(page.get_by_role("button", name="Resend selected")).to_be_disabled()


def test_tick_survives_the_list_that_was_loading(page, url, topics):
    topics.create("bills.dead")
    topics.send("bills.dead", *letters("bills", 1), *letters("other", 1))
    page.goto(f"{url}#/dead-letters?name=bills.dead")
    expect(page.get_by_text("2 dead letters")).to_be_visible()
    release = hold(page, "dead-letters")
    page.get_by_label("Original topic").fill("bills")
    page.keyboard.press("Enter")
    page.wait_for_url("**origin=bills*")
    for place in ("0:0", "0:1"):
        tick(page, place)
    release()
    expect(page.get_by_label("Select 0:1")).to_have_count(0)
    expect(page.get_by_text("1 selected")).to_be_visible()


def test_selection_does_not_pass_to_a_recreated_topic(page, url, topics):
    for name in ("jobs", "jobs.dead"):
        topics.create(name)
    topics.send("jobs.dead", *letters("jobs", 1))
    page.goto(f"{url}#/dead-letters?name=jobs.dead")
    tick(page, "0:0")
    recreate(topics, "jobs.dead", *letters("jobs", 1, b"unseen"))
    for button in ("Resend selected", "Preview the resend"):
        click(page, button)
    expect(page.get_by_role("dialog")).to_contain_text(RECREATED)
    for button in ("Cancel", "Refresh"):
        click(page, button)
    expect(page.get_by_label("Select 0:0")).not_to_be_checked()


def test_page_of_a_recreated_topic_is_not_exported(page, url, topics):
    topics.create("sales")
    topics.send("sales", {"value": b"shown"})
    page.goto(f"{url}#/records?name=sales")
    expect(page.locator("td.of-value")).to_have_text(["shown"])
    recreate(topics, "sales", {"value": b"unseen"})
    click(page, "Export this page")
    expect(page.get_by_role("dialog")).to_contain_text(RECREATED)
    page.reload()
    expect(page.locator("td.of-value")).to_have_text(["unseen"])
    with page.expect_download() as download:
        click(page, "Export this page")
    assert "unseen" in download.value.path().read_text()


def test_record_of_a_recreated_topic_is_neither_resent_nor_downloaded(page, url, topics):
    topics.create("notes")
    topics.send("notes", {"value": b"shown"})
    edit(page, url, "notes")
    expect(page.locator("[name=value]")).to_have_value("shown")
    recreate(topics, "notes", {"value": b"unseen"})
    click(page, "Send")
    expect(page.get_by_role("dialog")).to_contain_text(RECREATED)
    assert values(topics, "notes") == ["unseen"]
    for button in ("Cancel", "Download the value's bytes"):
        click(page, button)
    expect(page.get_by_role("dialog", name="Could not download")).to_contain_text(RECREATED)
