"""Tests the controls for daily tasks in Chromium: sorting, resets, dead letters and schemas."""

from collections.abc import Iterator
from functools import partial

import pytest
from harness.tools.console import ConsoleClient
from long_runs.console.chromium import PATIENT, PHONE, click, in_other_thread, window
from long_runs.console.pictures import SAMPLE_PAGES
from long_runs.console.samples import (
    CURRENCY,
    ID,
    dead_letter_headers,
    fill,
    invoice_schema,
    reject_videos,
)
from playwright.sync_api import Locator, Page, expect

from minikafka.console import open_console
from minikafka.testing import Cluster, connect
from minikafka_client import Admin, Producer, TopicPartition

MARKUP = '<img src=x onerror="document.title=1">'


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(1, config=PATIENT) as started:
        fill(started)
        yield started


def column(scope: Page | Locator, number: int = 1) -> Locator:
    return scope.locator(f"tbody td:nth-child({number})")


def test_pages_fit_a_phone_and_offer_no_changes_if_read_only(browser, cluster):
    with open_console(cluster, read_only=True) as console, window(browser, **PHONE) as page:
        for name, (address, text) in SAMPLE_PAGES.items():
            page.goto(f"{console.url}#/{address}")
            expect(page.locator("main")).to_contain_text(text)
            expect(page.get_by_text("read-only")).to_be_visible()
            assert page.evaluate("document.documentElement.scrollWidth") <= 390, name
            labels = page.locator("main button:not(th *)").all_inner_texts()
            assert set(labels) <= {"Refresh", "Copy"}, name


def test_group_that_is_furthest_behind_is_found_and_one_partition_is_reset(page, url, cluster):
    page.goto(f"{url}#/groups?filter=a")
    expect(column(page)).to_have_text(["accounting", "archive"])
    click(page, "Lag")
    expect(page.locator("tbody tr").first).to_have_text(
        "archive1,650300no membersEmpty0invoicesclassic"
    )
    page.reload()
    expect(page.locator("[aria-sort=descending]")).to_have_text("Lag")
    page.get_by_role("link", name="archive").click()
    reasons = page.get_by_role("list", name="Why it is behind")
    expect(reasons).to_contain_text("the group has no members")
    expect(reasons).to_contain_text("deleted 300 offsets")
    click(page, "Lag")
    expect(column(page)).to_have_text(["invoices-1", "invoices-0"])

    page.goto(f"{url}#/topic?name=invoices")
    expect(page.locator(".mark.reader", has_text="archive").first).to_contain_text("100lag 800")

    page.goto(f"{url}#/group?id=accounting")
    click(page, "Reset invoices-1")
    page.get_by_label("Reset to").select_option("Shift by a number of offsets")
    page.get_by_label("Number", exact=True).fill("-5")
    click(page, "Preview the reset")
    expect(page.get_by_role("dialog").locator("tbody tr")).to_have_text("invoices-1895890rereads 5")
    click(page, "Reset")
    expect(column(page, 2)).to_have_text(["0", "10"])
    with connect(Admin, cluster.bootstrap) as admin:
        offsets = in_other_thread(partial(admin.list_group_offsets, "accounting"))
    assert offsets == {TopicPartition("invoices", 0): 1200, TopicPartition("invoices", 1): 890}


def test_table_in_a_dialog_sorts(page, url):
    page.goto(f"{url}#/group?id=archive")
    click(page, "Reset offsets")
    click(page, "Preview the reset")
    dialog = page.get_by_role("dialog")
    for order in ("01", "10"):
        click(dialog, "Current offset")
        expect(column(dialog)).to_have_text([f"invoices-{number}" for number in order])


def test_topics_sort_by_their_figures_and_a_topic_is_emptied(page, url, cluster):
    for name, config in (("t-a", {"retention.ms": 5_400_000}), ("t-b", {"retention.bytes": 5000})):
        cluster.create_topic(name, 1, config=config)
    with connect(Producer, cluster.bootstrap) as producer:
        in_other_thread(partial(producer.send_many, "t-b", [b"v"] * 3))
    page.goto(f"{url}#/topics?filter=t-")
    expect(column(page, 8)).to_have_text(["1 h 30 min", "7 days, or 5.0 kB per partition"])
    for counts in (["3", "0"], ["0", "3"]):
        click(page, "Records")
        expect(column(page, 3)).to_have_text(counts)
    page.get_by_role("link", name="t-b").click()
    expect(page.locator("td.at-offset")).to_have_count(3)
    click(page, "Empty")
    page.get_by_label("Type the topic's name").fill("t-b")
    click(page, "Delete all records")
    expect(page.locator("main")).to_contain_text("There are no records in this range.")


def test_broker_shows_readable_configs_that_sort_by_value(page, url):
    page.goto(url)
    page.get_by_role("link", name="Configs and disks").click()
    page.get_by_role("searchbox").fill("log.retention.")
    configs = page.locator(".configs")
    expect(configs.locator("tr", has_text="log.retention.hours")).to_contain_text("7 days168")
    expect(configs.locator("tr", has_text="log.retention.bytes")).to_contain_text("unlimited")
    page.get_by_role("searchbox").fill("socket.re")
    sizes = ["64 KiB65536", "100 KiB102400", "100 MiB104857600"]
    for order in (sizes, sizes[::-1]):
        click(configs, "Value")
        expect(column(configs, 2)).to_have_text(order)


def test_dead_letters_are_filtered_selected_and_resent(page, url, cluster):
    for name in ("jobs", "jobs.dead"):
        cluster.create_topic(name, 1)
    with connect(Producer, cluster.bootstrap) as producer:
        for offset, cause in enumerate((f"KeyError: {MARKUP}", "Timeout", "Timeout")):
            headers = dead_letter_headers("jobs", offset, cause)
            in_other_thread(
                partial(producer.send, "jobs.dead", b"job %d" % offset, headers=headers)
            )

    def resend(button: str, what: str) -> None:
        click(page, button)
        click(page, "Preview the resend")
        expect(page.get_by_role("heading", name=f"Resend {what}?")).to_be_visible()
        click(page, "Resend")
        expect(page.get_by_role("heading", name=f"Resent {what}")).to_be_visible()
        click(page, "Close")

    page.goto(f"{url}#/records?name=jobs")
    page.get_by_role("link", name="Dead letters").click()
    page.get_by_role("link", name="jobs.dead").click()
    expect(column(page, 2).first).to_have_text(f"KeyError: {MARKUP}")
    page.get_by_label("Select 0:0").check()
    resend("Resend selected", "1 dead letter")
    expect(page.get_by_label("Select 0:0")).not_to_be_checked()
    page.get_by_label("Cause contains").fill("timeout")
    page.keyboard.press("Enter")
    expect(column(page)).to_have_text(["0:1", "0:2"])
    resend("Resend all matches", "2 dead letters")
    page.goto(f"{url}#/records?name=jobs&offset=1")
    expect(page.locator("td.of-value")).to_have_text(["job 1", "job 2"])


def test_brokers_dead_letters_are_resent_from_their_originals(page, url, cluster):
    in_other_thread(partial(reject_videos, cluster))
    with connect(Admin, cluster.bootstrap) as admin:
        in_other_thread(partial(admin.delete_records, {TopicPartition("videos", 0): 1}))
    client = ConsoleClient(url)
    client.until(lambda found: len(found["rows"]) == 3, "dead-letters", name="dlq.videos")
    page.goto(f"{url}#/dead-letters?name=dlq.videos")
    rows = page.locator("tbody tr")
    expect(rows.nth(1)).to_contain_text("Offset rejected by client.videos-0@1not copiedrenderers1")
    for label, wrong, right in (("Original topic", "x", "videos"), ("Group", "x", "renderers")):
        for text, count in ((wrong, 0), (right, 3)):
            page.get_by_label(label, exact=True).fill(text)
            page.keyboard.press("Enter")
            expect(page.locator(".letters-list b")).to_have_text(f"{count} dead letters")
    click(page, "Resend all matches")
    click(page, "Preview the resend")
    expect(page.get_by_text("Skipping 1 dead letter whose original record")).to_be_visible()
    expect(page.get_by_text("The original records are read from videos.")).to_be_visible()
    click(page, "Resend")
    expect(page.get_by_role("heading", name="Resent 2 dead letters")).to_be_visible()
    resent = client.everything("videos", order="oldest", offset=3, filter="header.codec = av1")
    assert [each["value"]["text"] for each in resent] == ["talk", "outro"]


def test_dead_letters_are_paged_refreshed_and_sent_to_another_topic(page, url, cluster):
    def add(offsets: range) -> None:
        with connect(Producer, cluster.bootstrap) as producer:
            for offset in offsets:
                producer.post("mails.dead", b"v", headers=dead_letter_headers("mails", offset, "E"))

    for name in ("mails.dead", "retries"):
        cluster.create_topic(name, 1)
    in_other_thread(partial(add, range(51)))
    page.goto(f"{url}#/dead-letters?name=mails.dead")
    page.get_by_role("link", name="Next page").click()
    expect(column(page)).to_have_text(["0:50"])
    in_other_thread(partial(add, range(51, 52)))
    click(page, "Refresh")
    expect(column(page)).to_have_text(["0:50", "0:51"])
    page.get_by_role("link", name="First page").click()
    expect(column(page)).to_have_count(50)
    click(page, "Resend all")
    page.get_by_label("Target topic").fill("retries")
    click(page, "Preview the resend")
    expect(page.get_by_role("dialog").locator("tbody tr")).to_have_text("retries52")


def test_schema_versions_are_compared_and_a_new_one_is_checked(page, url):
    page.goto(url)
    page.get_by_role("link", name="Schemas").click()
    click(page, "Latest version")
    expect(column(page)).to_have_text(["invoices-value", "invoices-key"])
    page.get_by_role("link", name="invoices-value").click()
    expect(page.locator("ins", has_text="currency")).to_be_visible()
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    click(page, "Copy schema")
    expect(page.get_by_text("Copied")).to_be_visible()
    assert '"currency"' in page.evaluate("navigator.clipboard.readText()")
    page.get_by_label("Show").select_option("Version 1")
    expect(page.locator("main")).to_contain_text("This is the first version.")
    page.get_by_label("Compare with").select_option("Version 2")
    expect(page.locator("del", has_text="currency")).to_be_visible()
    click(page, "Check compatibility")
    dialog = page.get_by_role("dialog")
    dialog.get_by_role("textbox").fill(invoice_schema(ID, {"name": "vat", "type": "int"}))
    click(dialog, "Check")
    expect(dialog.get_by_role("alert")).to_contain_text("vat")
    dialog.get_by_role("textbox").fill(invoice_schema(CURRENCY))
    expect(dialog.get_by_role("alert")).to_have_count(0)
    click(dialog, "Check")
    expect(dialog).to_contain_text("The schema is compatible.")


def test_partitions_without_a_commit_are_shown_and_can_be_reset(page, url, cluster):
    cluster.create_topic("skipped", 2)
    with connect(Producer, cluster.bootstrap) as producer:
        in_other_thread(partial(producer.send_many, "skipped", [b"v"] * 3, partition=1))
    with connect(Admin, cluster.bootstrap) as admin:
        in_other_thread(partial(admin.alter_group_offsets, "partly", {("skipped", 0): 0}))
    page.goto(f"{url}#/group?id=partly")
    expect(column(page, 2)).to_have_text(["0", "up to 3"])
    click(page, "Delete offsets")
    click(page, "Delete the offsets")
    expect(page.locator("main")).to_contain_text("no committed offsets and no assigned")
    click(page, "Reset offsets")
    page.get_by_label("Topic name").fill("skipped")
    click(page, "Preview the reset")
    click(page, "Reset")
    expect(column(page, 2)).to_have_text(["0", "3"])
