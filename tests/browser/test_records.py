"""Tests the record browser's controls in Chromium."""

import json
import re
from collections.abc import Iterator
from functools import partial

import pytest
from harness.schemas.protobuf_schemas import add_shop_schema
from harness.schemas.registry_stand_in import framed, standing_in_thread
from harness.tools.console import ConsoleClient
from long_runs.console.chromium import PHONE, click, in_other_thread, window
from playwright.sync_api import Locator, Page, Route, expect

from minikafka.console import ConsoleOptions, ConsoleThread
from minikafka.testing import Cluster, connect
from minikafka_client import Producer

BIG = 9007199254740993


def send(cluster: Cluster, topic: str, *values: bytes | None) -> None:
    with connect(Producer, cluster.bootstrap) as producer:
        in_other_thread(partial(producer.send_many, topic, values))


def order(number: int) -> bytes:
    customer = {"id": number % 60, "name": "Müller"}
    return json.dumps({"id": BIG + number, "customer": customer, "paid": False}).encode()


@pytest.fixture(scope="module")
def sales(cluster: Cluster, url: str) -> str:
    """Return the URL of a topic with 120 orders."""
    cluster.create_topic("sales", 1)
    send(cluster, "sales", *map(order, range(120)))
    return f"{url}#/records?name=sales"


def offsets(page: Page) -> Locator:
    return page.locator("td.at-offset")


def enter(page: Page, label: str, text: str) -> None:
    page.get_by_label(label, exact=True).fill(text)
    page.keyboard.press("Enter")


def copied(page: Page, what: str) -> str:
    button = page.get_by_role("button", name=f"Copy {what}")
    button.click()
    expect(button).to_have_text("Copied")
    return page.evaluate("navigator.clipboard.readText()")


def test_order_is_found_by_a_field_copied_corrected_and_resent(page, url, cluster):
    cluster.create_topic("fixes", 1)
    send(cluster, "fixes", order(4))
    with connect(Producer, cluster.bootstrap) as producer:
        headers = [("a", b"\xfe"), ("a", b"2")]
        in_other_thread(lambda: producer.send("fixes", order(5), key=b"k\r\n", headers=headers))
    page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page.goto(f"{url}#/topics")
    page.get_by_role("link", name="fixes").click()
    enter(page, "Filter", "customer.id =")
    expect(page.get_by_role("alert")).to_contain_text("Expected a value")
    enter(page, "Filter", "customer.id = 5")
    expect(offsets(page)).to_have_text(["1"])
    page.locator("td.of-value").click()
    value = page.get_by_role("region", name="Value")
    expect(value.locator(".numeral")).to_have_text([str(BIG + 5), "5"])
    value.get_by_text('"customer"').click()
    expect(value.get_by_text('"Müller"')).to_be_hidden()
    assert json.loads(copied(page, "value")) == json.loads(order(5))
    assert copied(page, "headers") == '{\n  "a": {"hex": "fe"},\n  "a": "2"\n}'
    assert copied(page, "link") == f"{url}#/record?name=fixes&partition=0&offset=1"
    with page.expect_download() as download:
        click(page, "Download the value's bytes")
    assert download.value.path().read_bytes() == order(5)

    click(page, "Edit and resend")
    editor = page.locator("[name=value]")
    editor.fill(editor.input_value().replace("false", "true"))
    click(page, "Remove header 2")
    click(page, "Add a header")
    page.get_by_label("Name of header 2").fill("fixed")
    page.get_by_label("Format of header 2").select_option("Null")
    click(page, "Send")
    expect(page).to_have_url(re.compile("partition=0&offset=2$"))
    resent = json.loads(copied(page, "record"))
    assert json.loads(resent["value"]) == json.loads(order(5)) | {"paid": True}
    assert (resent["key"], resent["headers"]) == (
        "k\r\n",
        [["a", {"base64": "/g=="}], ["fixed", None]],
    )
    # Browsers have no clipboard API on a plain HTTP address of another machine.
    page.evaluate("""() => {
        window.clipboard = navigator.clipboard;
        Object.defineProperty(navigator, "clipboard", { value: undefined });
    }""")
    click(page, "Copy key")
    expect(page.get_by_role("button", name="Copy key")).to_have_text("Copied")
    assert page.evaluate("clipboard.readText()") == "k\r\n"


def test_fields_become_columns_and_filters_and_columns_sort(page, sales):
    page.goto(sales)
    enter(page, "From offset", "117")
    expect(offsets(page)).to_have_text(["117", "118", "119"])
    enter(page, "Columns", "id")
    for _ in range(2):
        page.get_by_role("button", name="id", exact=True).click()
    expect(page.locator("td.chosen")).to_have_text([str(BIG + n) for n in (119, 118, 117)])
    page.get_by_role("button", name="Details of partition 0, offset 118").press("Enter")
    line = page.locator(".line", has_text='"id": 58')
    line.hover()
    click(line, "Show customer.id as a column")
    expect(page.locator("th.chosen")).to_have_text(["id", "customer.id"])
    line.hover()
    click(line, "Filter by customer.id")
    expect(offsets(page)).to_have_text(["118"])
    page.goto(sales)
    enter(page, "Search", "customer.id = 7")
    page.get_by_role("link", name="Use it as a filter").click()
    expect(offsets(page)).to_have_text(["67", "7"])


def test_options_choose_partitions_order_and_formats_and_a_copy_goes_elsewhere(page, url, cluster):
    for name in ("left", "right"):
        cluster.create_topic(name, 2)
    with connect(Producer, cluster.bootstrap) as producer:
        for value, partition in ((b"a", 0), (b"b", 1), (b"c", 1)):
            in_other_thread(partial(producer.send, "left", value, key=b"k", partition=partition))
    page.goto(f"{url}#/records?name=left")
    values = page.locator("td.of-value")
    enter(page, "Partitions", "1")
    expect(values).to_have_text(["c", "b"])
    page.get_by_label("Order").select_option("Oldest first")
    expect(values).to_have_text(["b", "c"])
    for label in ("Key as", "Value as"):
        page.get_by_label(label).select_option("Hex")
    expect(values).to_have_text(["hex62", "hex63"])
    expect(page.locator("td.of-key").first).to_have_text("hex6b")
    values.first.click()
    click(page, "Edit and resend")
    dialog = page.get_by_role("dialog")
    dialog.get_by_label("Target topic").fill("right")
    dialog.get_by_role("spinbutton").fill("1")
    click(dialog, "Send")
    expect(page).to_have_url(re.compile("name=right&partition=1&offset=0$"))


def test_reload_and_back_keep_the_position_while_records_arrive(page, url, cluster):
    cluster.create_topic("moving", 1)
    send(cluster, "moving", *map(order, range(120)))
    page.goto(f"{url}#/records?name=moving")
    row = page.get_by_role("button", name="Details of partition 0, offset 80")
    row.click()
    value = page.get_by_role("region", name="Value")
    expect(value).to_be_visible()
    top = page.evaluate("scrollY")
    assert top > 0
    send(cluster, "moving", *map(order, range(3)))

    def expect_same_position() -> None:
        expect(offsets(page).first).to_have_text("119")
        expect(value).to_contain_text(str(BIG + 80))
        expect(row).to_be_in_viewport()
        expect(page.get_by_text("3 newer offsets")).to_be_attached()

    page.reload()
    expect_same_position()
    page.get_by_role("link", name="80", exact=True).click()
    expect(page.get_by_role("heading", name="Partition 0, offset 80")).to_be_visible()
    # On a busy machine, the timer of this page's last scrolling ends before the list is drawn.
    page.evaluate("""() => {
        const queue = queueMicrotask;
        addEventListener("popstate", () => {
            queueMicrotask = (draw) => setTimeout(() => (queueMicrotask = queue)(draw), 400);
        }, { once: true });
        dispatchEvent(new Event("scroll"));
        history.back();
    }""")
    expect_same_position()
    for link, first in (("Next page", "69"), ("Next page", "19"), ("Previous page", "69")):
        page.get_by_role("link", name=link).click()
        expect(offsets(page).first).to_have_text(first)
    page.get_by_role("link", name="Previous page").click()
    expect(offsets(page).first).to_have_text("119")
    click(page, "Refresh")
    expect(offsets(page).first).to_have_text("122")


def test_search_shows_its_progress_and_can_be_stopped_and_continued(page, sales):
    held: list[Route] = []

    def in_two_steps(route: Route) -> None:
        if "cursor" in route.request.url:
            held.append(route)
        else:
            first = route.fetch(url=route.request.url + "&after=0:60").json()
            route.fulfill(json=first | {"next": "0:60", "left": "60"})

    page.route("**/api/records?*", in_two_steps)
    with page.expect_request(re.compile("cursor")):
        page.goto(f"{sales}&filter=customer.id=7")
    expect(page.locator(".status")).to_contain_text("1 matchSearched 60 of 120 offsets")
    expect(page.get_by_role("progressbar")).to_have_attribute("value", "60")
    click(page, "Stop")
    click(page, "Continue")
    held[0].continue_()
    expect(offsets(page)).to_have_text(["67", "7"])
    expect(page.get_by_role("progressbar")).to_have_count(0)


@pytest.fixture
def with_registry(cluster: Cluster) -> Iterator[tuple[str, dict]]:
    with standing_in_thread() as registry:
        options = ConsoleOptions(cluster.bootstrap, schema_registry=registry.url)
        with ConsoleThread(options) as console:
            yield console.url, add_shop_schema(registry, "lines-value")


def test_form_writes_with_the_topics_schema_and_warns_without_it(page, cluster, with_registry):
    url, schema = with_registry
    cluster.create_topic("lines", 1)
    page.goto(f"{url}#/records?name=lines")
    click(page, "Write a record")
    subject = page.get_by_label("Value subject or schema id")
    for name, hint in (
        ("nothing", "The registry has no schema nothing"),
        ("lines-value", "Protobuf"),
    ):
        subject.fill(name)
        subject.blur()
        expect(page.get_by_role("dialog")).to_contain_text(hint)
    page.get_by_label("Value message type").select_option("shop.Order.Line")
    editor = page.locator("[name=value]")
    expect(editor).to_have_value(re.compile('"unit_price": {.*"state": "NEW"', re.DOTALL))
    editor.fill('{"state": "PAID"}')
    click(page, "Write")
    expect(page.get_by_role("region", name="Value")).to_contain_text('"state": "PAID"')
    stored = ConsoleClient(url).download(
        "record/part", name="lines", partition=0, offset=0, part="value"
    )
    assert stored == framed(schema, b"\x04\x02\x00\x10\x01")
    click(page, "Edit and resend")
    page.locator("[name=valueAs]").select_option("JSON")
    expect(page.get_by_role("dialog")).to_contain_text("The topic has a schema for its value")
    page.get_by_label("Allow data without a schema").check()
    click(page, "Send")
    expect(page).to_have_url(re.compile("offset=1$"))


def test_phone_shows_keys_and_awkward_values_within_its_width(browser, url, cluster):
    cluster.create_topic("awkward", 1)
    huge = json.dumps({"rows": list(range(30_000))}).encode()
    send(cluster, "awkward", b"[" * 500 + b"]" * 500, huge, b"\xff" * 900, None, order(1))
    with window(browser, **PHONE, permissions=["clipboard-read", "clipboard-write"]) as page:
        page.goto(f"{url}#/records?name=awkward")
        for cell in ("td.of-key", "td.of-value"):
            expect(page.locator(cell).first).to_be_in_viewport(ratio=1)
        expect(page.get_by_label("Columns")).to_be_hidden()
        click(page, "Options")
        expect(page.get_by_label("Columns")).to_be_visible()
        for offset in (0, 2, 3, 1):
            toggle = page.get_by_role("button", name=f"Details of partition 0, offset {offset}")
            toggle.click()
            expect(page.locator(".record")).to_be_visible()
            assert page.evaluate("document.documentElement.scrollWidth") <= 390
            if offset != 1:
                toggle.click()
        assert json.loads(copied(page, "value")) == json.loads(huge)


def test_warning_about_a_decoded_record_is_shown(page, cluster, with_registry):
    url, schema = with_registry
    cluster.create_topic("warned", 1)
    send(cluster, "warned", framed(schema, b"\4\2\0\x10\1\x1a\7\x08\xff\xff\xff\xff\xff\x7f"))
    for view in ("record?partition=0&offset=0&", "records?"):
        page.goto(f"{url}#/{view}name=warned")
        expect(page.locator(".note")).to_contain_text("shop.Order.Line.at is not decoded")
        expect(page.locator(".content").last).to_contain_text("PAID")


def test_long_partitions_are_compared_and_paged_by_keyboard(page, url, cluster):
    cluster.create_topic("long", 2)
    with connect(Producer, cluster.bootstrap) as producer:
        for number, count in enumerate((1200, 300)):
            in_other_thread(partial(producer.send_many, "long", [b"a"] * count, partition=number))
    page.goto(f"{url}#/topic?name=long")
    expect(page.locator(".partition").first).to_contain_text("zoomed in from offset 1,152")
    expect(page.locator(".partition .meter").last).to_have_css("--share", "25%")
    page.goto(f"{url}#/records?name=long&partitions=0")
    enter(page, "From offset", "1,000")
    expect(offsets(page).first).to_have_text("1,000")
    page.get_by_label("Search", exact=True).focus()
    for key in ("Tab", "Tab", "Enter"):
        page.keyboard.press(key)
    expect(page.get_by_label("Details of partition 0, offset 1000")).to_be_focused()
    page.get_by_role("link", name="Next page").press("Enter")
    expect(offsets(page).first).to_have_text("1,050")
    expect(page.get_by_role("link", name="Next page")).to_be_focused()
