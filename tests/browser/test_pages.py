"""Tests the console's web page in Chromium.

The `window` helper fails a test on any JavaScript exception or Content Security Policy violation.
"""

import json
import re
from collections.abc import Iterator
from functools import partial
from urllib.parse import urlencode

import pytest
from harness.tools.console import ConsoleClient
from long_runs.console.chromium import PATIENT, PHONE, click, in_other_thread, window
from long_runs.console.pictures import SHOP_PAGES, visit
from long_runs.console.shop import shop
from playwright.sync_api import Page, Route, expect

from minikafka.console import ConsoleOptions, ConsoleThread
from minikafka.testing import Cluster, connect
from minikafka_client import Admin, Consumer, Producer, TopicPartition

MARKUP = '<img src=x onerror="document.title=1">/#&'


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(1, config=PATIENT) as started, shop(started):
        yield started


def submit(page: Page, action: str) -> None:
    dialog = page.get_by_role("dialog")
    dialog.get_by_role("button", name=action, exact=True).click()
    expect(dialog.get_by_role("button", name=action, exact=True)).to_have_count(0)


def test_every_page_loads_and_fits_a_phone_screen(browser, url):
    with window(browser, **PHONE) as page:
        for name in SHOP_PAGES:
            visit(page, url, name)
            assert page.evaluate("document.documentElement.scrollWidth") <= 390, name
            expect(page.get_by_role("alert")).to_have_count(0)


def test_live_updates_keep_focus_selection_and_scroll(page, url):
    page.set_viewport_size({"width": 1200, "height": 400})
    visit(page, url, "topic")
    page.get_by_role("heading", name="Partition 1").select_text()
    state = "[document.activeElement.textContent, String(getSelection()), scrollY > 0]"
    page.get_by_role("link", name="billing").focus()
    page.mouse.wheel(0, 100)
    mark = page.locator(".mark.high").first
    for _ in range(2):
        expect(mark).not_to_have_text(mark.text_content())
    assert page.evaluate(state) == ["billing", "Partition 1", True]


def test_focus_is_kept_when_a_notice_appears_and_disappears(page, url):
    for name, link in (("topics", "orders"), ("topic", "billing"), ("group", "orders-0")):
        visit(page, url, name)
        page.get_by_role("link", name=link, exact=True).focus()
        page.route("**/api/**", lambda route: route.abort())
        expect(page.get_by_role("alert")).to_contain_text("The console server is not responding")
        assert page.evaluate("document.activeElement.textContent") == link
        page.unroute_all(behavior="wait")
        expect(page.get_by_role("alert")).to_have_count(0)
        assert page.evaluate("document.activeElement.textContent") == link


def test_hidden_page_stops_polling_until_it_is_visible(page, url):
    # A headless browser never hides a page, so the test simulates that.
    hide = """hidden => {
        Object.defineProperty(document, "hidden", { value: hidden, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"));
    }"""
    count = """() => {
        const fetchIt = fetch;
        window.asked = 0;
        window.fetch = (...words) => (window.asked++, fetchIt(...words));
    }"""
    page.clock.install()
    visit(page, url, "transactions")
    page.evaluate(count)
    page.evaluate(hide, True)
    with page.expect_request("**/api/transactions"):
        page.clock.fast_forward("01:00")
    page.clock.fast_forward("15:00")
    asked = page.evaluate("asked")
    for _ in range(5):
        page.clock.fast_forward("01:00")
    assert page.evaluate("asked") == asked
    with page.expect_request("**/api/transactions"):
        page.evaluate(hide, False)
        page.clock.fast_forward("01:00")


def test_topic_is_created_configured_and_deleted_by_keyboard(page, url, cluster):
    page.goto(f"{url}#/topics")
    page.get_by_role("button", name="New topic").press("Enter")
    page.keyboard.type("typed")
    page.keyboard.press("Tab")
    page.keyboard.type("2\n")
    expect(page.get_by_role("heading", name="Partition 1")).to_be_visible()
    page.get_by_role("link", name="Configs").press("Enter")
    expect(page.get_by_role("searchbox")).to_be_visible()
    page.keyboard.press("/")
    page.keyboard.type("segment.ms")
    expect(page.locator("tbody tr")).to_have_count(1)
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    page.get_by_label("Value").fill("60001")
    expect(page.get_by_role("dialog")).to_contain_text("from 604800000 to 60001")
    page.keyboard.press("Enter")
    expect(page.locator("tbody")).to_contain_text("60001this topic")
    page.get_by_role("button", name="Delete").press("Enter")
    page.keyboard.type("typo\n")
    expect(page.get_by_role("alert")).to_contain_text("does not match the topic's name")
    assert "typed" in cluster.topics()
    page.get_by_label("Type the topic's name").fill("typed")
    page.keyboard.press("Enter")
    expect(page.get_by_role("heading", name="Topics")).to_be_visible()
    assert "typed" not in cluster.topics()


def test_markup_is_shown_as_text_and_offsets_are_reset_after_a_preview(page, url, cluster):
    cluster.create_topic("markup", 1)
    with connect(Producer, cluster.bootstrap) as producer:
        data = MARKUP.encode()
        in_other_thread(lambda: producer.send("markup", data, key=data, headers=[(MARKUP, b"<b>")]))
    page.goto(f"{url}#/record?name=markup&partition=0&offset=0")
    expect(page.get_by_text(MARKUP, exact=True)).to_have_count(2)
    expect(page.get_by_text(f'{json.dumps(MARKUP)}: "<b>"')).to_be_visible()
    assert page.locator("main img").count() == 0
    options = {"group": MARKUP, "client_id": MARKUP, "start": "earliest"}
    with connect(Consumer, cluster.bootstrap, "markup", **options) as consumer:
        in_other_thread(lambda: (next(iter(consumer)), consumer.commit()))
        page.goto(f"{url}#/groups")
        page.get_by_role("link", name=MARKUP).click()
        expect(page.get_by_text(MARKUP, exact=True)).to_have_count(2)
        expect(page.get_by_role("button", name="Reset offsets")).to_be_disabled()
    expect(page.locator(".timeline")).to_contain_text(f"Left: {MARKUP}")
    assert page.locator("main img").count() == 0
    page.get_by_role("button", name="Reset offsets").click()
    submit(page, "Preview the reset")
    expect(page.get_by_role("dialog")).to_contain_text("rereads 1")
    with connect(Admin, cluster.bootstrap) as admin:
        stored = partial(admin.list_group_offsets, MARKUP)
        assert in_other_thread(stored) == {TopicPartition("markup", 0): 1}
        submit(page, "Reset")
        assert in_other_thread(stored) == {TopicPartition("markup", 0): 0}


def test_record_is_followed_written_resent_and_exported(page, url, cluster):
    cluster.create_topic("notes", 1)
    follower = page.context.new_page()
    follower.goto(f"{url}#/records?name=notes&order=follow")
    expect(follower.locator("main")).to_contain_text("There are no records in this range.")
    page.goto(f"{url}#/topic?name=notes")
    page.get_by_role("button", name="Write a record").click()
    page.get_by_label("Key as").select_option("Null")
    page.locator("[name=value]").fill('{"n":9007199254740993}')
    submit(page, "Write")
    expect(page.get_by_role("region", name="Value")).to_contain_text('"n": 9007199254740993')
    page.get_by_role("button", name="Resend").click()
    submit(page, "Send")
    expect(page).to_have_url(re.compile("partition=0&offset=1$"))
    expect(follower.locator("tbody tr")).to_have_count(2)
    with follower.expect_download() as download:
        follower.get_by_role("button", name="Export this page").click()
    lines = map(json.loads, download.value.path().read_text().splitlines())
    assert [(each["offset"], each["key"]) for each in lines] == [(0, None), (1, None)]


def test_times_are_entered_in_the_displayed_time_zone(page, url, cluster):
    cluster.create_topic("times", 1, config={"retention.ms": -1})
    with connect(Producer, cluster.bootstrap) as producer:
        for hour in range(3):
            at_ms = 1_767_225_600_000 + hour * 3_600_000
            in_other_thread(partial(producer.send, "times", b"v", timestamp_ms=at_ms))
    page.goto(f"{url}#/records?name=times&order=oldest")
    page.get_by_label(re.compile(r"From time \(Asia/")).fill("2026-01-01T06:30")
    expect(page.locator("tbody time")).to_have_text(
        ["2026-01-01 06:30:00.000 GMT+5:30", "2026-01-01 07:30:00.000 GMT+5:30"]
    )


def test_page_works_behind_a_proxy_path_with_a_token_and_read_only(page, cluster):
    options = ConsoleOptions(cluster.bootstrap, token="s3 ü&", read_only=True)
    with ConsoleThread(options) as console:
        client = ConsoleClient(console.url)
        root = f"http://127.0.0.1:{client.port}/tools/kafka/"

        def proxy(route: Route) -> None:
            request = route.request
            assert request.url.startswith(root)
            reply = client.request("GET", request.url[len(root) - 1 :], request.headers)
            route.fulfill(status=reply.status, headers=dict(reply.headers), body=reply.body)

        page.route("**", proxy)
        page.goto(f"{root}#/topics")
        expect(page.get_by_role("alert")).to_contain_text("requires a token")
        page.goto(f"{root}#/topics?{urlencode({'token': options.token})}")
        expect(page.get_by_role("link", name="orders")).to_be_visible()
        expect(page.get_by_text("read-only")).to_be_visible()
        expect(page.get_by_role("button", name="New topic")).to_have_count(0)
        assert page.url == f"{root}#/topics"
        page.unroute_all(behavior="wait")


def test_export_says_which_records_it_leaves_out(page, url):
    page.goto(f"{url}#/records?name=payments")
    expect(page.get_by_text("not yet stable")).to_have_count(2)
    click(page, "Export this page")
    expect(page.get_by_role("dialog")).to_contain_text("leaves out 4 records")
    with page.expect_download() as download:
        click(page, "Export")
    assert len(download.value.path().read_text().splitlines()) == 2
    page.goto(f"{url}#/records?name=__consumer_offsets&search=billing")
    expect(page.locator("td.of-key").first).to_contain_text("billing")
    expect(page.get_by_role("button", name="Delete")).to_have_count(0)
    click(page, "Export all matches")
    expect(page.get_by_role("dialog")).to_contain_text("read_committed --search billing")


def test_quota_is_readable(page, url):
    page.goto(f"{url}#/access?kind=quotas")
    expect(page.locator("tbody")).to_contain_text("consumer_byte_rate5 MB/s5,000,000")
