"""Tests that the console checks each write, and that its buttons act on what the page shows.

`make console` also runs these tests against Apache Kafka. The cases of the schema check are in
`cluster/console/test_on_any_broker_editing.py`.
"""

import asyncio
import json
import re
from collections.abc import Iterator
from functools import partial
from typing import Any

import pytest
from harness.brokers.broker import RunningBroker
from harness.schemas.protobuf_schemas import add_shop_schema
from harness.schemas.registry_stand_in import StandIn, framed, standing_in_thread
from harness.tools.console import ConsoleClient
from long_runs.console.chromium import PATIENCE_MS, click, in_other_thread
from long_runs.console.samples import ID, dead_letter_headers, invoice_schema, reject_all_videos
from playwright.sync_api import Page, expect

from minikafka.console import ConsoleOptions, ConsoleThread
from minikafka.testing import connect
from minikafka_client import Admin, Producer, TopicPartition

ALLOW = "Allow data without a schema check"


class Topics:
    """Creates, fills and reads topics behind the page's back."""

    def __init__(self, bootstrap: str, url: str) -> None:
        self.bootstrap, self.console = bootstrap, ConsoleClient(url)

    def create(self, name: str, partitions: int = 1, configs: str = "") -> None:
        self.console.post("topic/create", name=name, partitions=partitions, configs=configs)
        self.console.until(lambda page: not page["missing"], "records", name=name)

    def send(self, name: str, *records: dict[str, Any]) -> None:
        def post() -> None:
            with connect(Producer, self.bootstrap) as producer:
                for record in records:
                    producer.post(name, **record)

        in_other_thread(post)

    def delete_before(self, name: str, partition: int, offset: int) -> None:
        with connect(Admin, self.bootstrap) as admin:
            ends = {TopicPartition(name, partition): offset}
            in_other_thread(partial(admin.delete_records, ends))

    def read(self, name: str) -> list[tuple[Any, ...]]:
        """Return the partition, the key, the value and the headers of each record."""
        listed = self.console.everything(name)
        places = ",".join(f"{each['partition']}:{each['offset']}" for each in listed)
        lines = self.console.download("records/export", name=name, places=places).splitlines()
        return [
            (each["partition"], each["key"], each["value"], each["headers"])
            for each in map(json.loads, lines)
        ]


@pytest.fixture(scope="module")
def registry() -> Iterator[StandIn]:
    with standing_in_thread() as running:
        yield running


@pytest.fixture(scope="module")
def url(broker: RunningBroker, registry: StandIn) -> Iterator[str]:
    patient = {"timeout_ms": PATIENCE_MS}
    options = ConsoleOptions(
        broker.bootstrap, schema_registry=registry.url, registry_client=patient
    )
    with ConsoleThread(options) as console:
        yield console.url


@pytest.fixture(scope="module")
def topics(broker: RunningBroker, url: str) -> Topics:
    return Topics(broker.bootstrap, url)


def edit(page: Page, url: str, name: str, offset: int = 0) -> None:
    page.goto(f"{url}#/record?name={name}&partition=0&offset={offset}")
    expect(page).to_have_title(re.compile(f"^{name} "))
    expect(page.get_by_role("heading", name=f"Partition 0, offset {offset}")).to_be_visible()
    click(page, "Edit and resend")


def submit(page: Page, action: str) -> None:
    click(page, action)
    expect(page.get_by_role("dialog")).to_have_count(0)


def slow_click(page: Page, name: str) -> None:
    """Hold a button down until the list that its click has filtered starts to load."""
    page.get_by_role("button", name=name, exact=True).hover()
    with page.expect_request(re.compile("cause=|filter=id")):
        page.mouse.down()
    page.mouse.up()


def test_record_of_another_format_is_written_only_if_allowed(page, url, topics, registry):
    for name in ("avro", "protobuf"):
        topics.create(name)
    add_shop_schema(registry, "protobuf-value")
    topics.send("avro", {"value": framed(registry.add("avro-value", invoice_schema(ID)), b"\2")})
    edit(page, url, "avro")
    page.get_by_label("Target topic").fill("protobuf")
    click(page, "Send")
    expect(page.get_by_role("alert")).to_contain_text("have a schema (PROTOBUF")
    assert topics.read("protobuf") == []
    page.get_by_label(ALLOW).check()
    submit(page, "Send")
    assert topics.read("protobuf") == topics.read("avro")


def test_failing_registry_stops_a_write_and_a_blank_key_is_null(page, url, topics, registry):
    topics.create("unchecked")
    registry.status = 501
    try:
        page.goto(f"{url}#/records?name=unchecked")
        click(page, "Write a record")
        expect(page.get_by_role("dialog")).to_contain_text("The schema could not be looked up")
        page.locator("[name=value]").fill("text")
        click(page, "Write")
        expect(page.get_by_role("alert")).to_contain_text("HTTP 501")
        assert topics.read("unchecked") == []
        page.get_by_label(ALLOW).check()
        submit(page, "Write")
    finally:
        registry.status = 0
    assert topics.read("unchecked") == [(0, None, "text", [])]


def test_dead_letters_that_lack_the_targets_schema_need_permission(page, url, topics, registry):
    for name in ("bills", "bills.dead"):
        topics.create(name)
    registry.add("bills-value", invoice_schema(ID))
    headers = dead_letter_headers("bills", 0, "E: " + "x" * 600)
    topics.send("bills.dead", {"value": b"{}", "key": (4711).to_bytes(8), "headers": headers})
    page.goto(f"{url}#/dead-letters?name=bills.dead")
    expect(page.locator("tbody tr")).to_contain_text("x…bills-0@0int644711")
    for button in ("Resend all", "Preview the resend"):
        click(page, button)
    expect(page.get_by_text("cannot read the value of the dead letter 0:0")).to_be_visible()
    click(page, "Resend")
    expect(page.get_by_role("alert")).to_contain_text("Nothing was written")
    assert topics.read("bills") == []
    page.get_by_label(ALLOW).check()
    click(page, "Resend")
    expect(page.get_by_role("heading", name="Resent 1 dead letter")).to_be_visible()


def test_edited_dead_letter_is_the_record_that_failed(page, url, topics):
    topics.create("jobs", 4)
    topics.create("jobs.dead", configs="cleanup.policy=compact")
    headers = [("", b""), ("try", b"1"), *dead_letter_headers("jobs", 7, "E")]
    topics.send("jobs.dead", {"value": b"v", "key": b"jobs-0@7", "headers": headers})
    edit(page, url, "jobs.dead")
    expect(page.get_by_label("Target topic")).to_have_value("jobs")
    page.get_by_label("Content of header 2").fill("2")
    submit(page, "Send")
    assert topics.read("jobs") == [(0, None, "v", [["", ""], ["try", "2"]])]

    edit(page, url, "jobs.dead")
    page.locator("[name=keyAs]").select_option("Text")
    page.locator("[name=key]").fill("c")
    submit(page, "Send")
    topics.send("jobs", {"value": b"v", "key": b"c", "headers": headers[:2]})
    _, rekeyed, produced = topics.read("jobs")
    assert rekeyed == produced
    assert rekeyed[0] != 0


def test_brokers_dead_letters_are_edited_and_resent_from_their_originals(page, url, topics):
    topics.create("videos")
    topics.create("dlq.videos", configs="errors.deadletterqueue.group.enable=true")
    in_other_thread(lambda: asyncio.run(reject_all_videos(topics.bootstrap)))
    rows = topics.console.until(
        lambda found: len(found["rows"]) == 3, "dead-letters", name="dlq.videos"
    )["rows"]
    intro, talk, outro = (
        each["offset"] for each in sorted(rows, key=lambda row: row["origin"]["offset"])
    )
    topics.delete_before("videos", 0, 1)
    edit(page, url, "dlq.videos", intro)
    expect(page.get_by_role("alert")).to_contain_text("has no copy of its original")
    click(page, "Close")
    edit(page, url, "dlq.videos", talk)
    expect(page.locator("[name=value]")).to_have_value("talk")
    page.locator("[name=value]").fill("keynote")
    submit(page, "Send")
    page.goto(f"{url}#/dead-letters?name=dlq.videos")
    page.get_by_label(f"Select 0:{outro}").check()
    for button in ("Resend selected", "Preview the resend", "Resend"):
        click(page, button)
    expect(page.get_by_role("heading", name="Resent 1 dead letter")).to_be_visible()
    codec = [["codec", "av1"]]
    assert topics.read("videos")[2:] == [(0, None, "keynote", codec), (0, None, "outro", codec)]


def test_resend_follows_a_typed_filter_and_ticks_survive_paging(page, url, topics):
    for name in ("mails", "mails.dead"):
        topics.create(name)
    causes = ["Timeout" if offset % 20 else "KeyError" for offset in range(60)]
    letters = [dead_letter_headers("mails", *each) for each in enumerate(causes)]
    topics.send("mails.dead", *({"value": b"v", "headers": each} for each in letters))
    page.goto(f"{url}#/dead-letters?name=mails.dead")
    page.get_by_label("Select 0:1", exact=True).check()
    page.get_by_role("link", name="Next page").click()
    page.get_by_label("Select 0:55").check()
    expect(page.get_by_text("2 selected")).to_be_visible()
    for press in (slow_click, lambda _, name: page.get_by_text(name).dispatch_event("click")):
        page.goto(f"{url}#/dead-letters?name=mails.dead")
        expect(page.locator("tbody tr")).to_have_count(50)
        page.get_by_label("Cause contains").fill("KeyError")
        press(page, "Resend all")
        click(page, "Preview the resend")
        dialog = page.get_by_role("dialog", name="Resend 3 dead letters?")
        expect(dialog).to_contain_text("Cause contains: “KeyError”")
        click(dialog, "Cancel")


def test_export_follows_a_typed_filter_and_reports_deleted_records(page, url, topics):
    topics.create("sales", 2)
    topics.send("sales", *({"value": b'{"id":%d}' % n, "partition": n % 2} for n in range(4)))

    def exported(press) -> list[str]:
        with page.expect_download() as download:
            press(page, "Export this page")
        return [
            json.loads(each)["value"] for each in download.value.path().read_text().splitlines()
        ]

    for press in (slow_click, lambda _, name: page.get_by_text(name).dispatch_event("click")):
        page.goto(f"{url}#/records?name=sales")
        expect(page.locator("td.of-value")).to_have_count(4)
        page.get_by_label("Filter", exact=True).fill("id = 3")
        assert exported(press) == ['{"id":3}']
    page.goto(f"{url}#/records?name=sales")
    expect(page.locator("td.of-value")).to_have_count(4)
    topics.delete_before("sales", 1, 1)
    assert exported(click) == ['{"id":0}', '{"id":2}', '{"id":3}']
    expect(page.get_by_role("dialog")).to_contain_text("The file lacks 1 record")
