"""Tests that the console's verdicts have evidence, and that its previews say what will happen.

With MINIKAFKA_INTEROP_TARGET=kafka, the tests that use `admin` run against Apache Kafka.
"""

from collections.abc import Iterator
from functools import partial

import pytest
from harness.brokers.broker import RunningBroker
from harness.tools.console import ConsoleClient, Refused
from long_runs.console.chromium import PATIENT, click, in_other_thread
from playwright.sync_api import expect

from minikafka.console import ConsoleOptions, ConsoleThread, open_console
from minikafka.testing import BlockingAdmin, Cluster, connect
from minikafka_client import Admin, Consumer, NewTopic, Producer, ResourceType, TopicPartition


@pytest.fixture(scope="module")
def url(broker: RunningBroker) -> Iterator[str]:
    with ConsoleThread(ConsoleOptions(broker.bootstrap)) as console:
        yield console.url


@pytest.fixture(scope="module")
def admin(broker: RunningBroker) -> Iterator[BlockingAdmin]:
    with connect(Admin, broker.bootstrap) as connected:
        yield connected


def create(admin: BlockingAdmin, url: str, name: str, count: int = 1, **configs: object) -> None:
    dotted = {key.replace("_", "."): value for key, value in configs.items()}
    in_other_thread(partial(admin.create_topic, NewTopic(name, count, configs=dotted)))
    ConsoleClient(url).until(bool, "topic/configs", name=name)


def test_markers_are_no_backlog_and_a_hung_consumer_is_not_green(page, url, broker, admin):
    create(admin, url, "paid")
    options = {"group": "hung", "group_protocol": "consumer", "auto_commit_ms": None}
    with connect(Producer, broker.bootstrap, transactional_id="payer") as producer:

        def pay(end) -> None:
            producer.begin_transaction()
            producer.send("paid", b"v")
            end()

        in_other_thread(partial(pay, producer.commit_transaction))
        in_other_thread(partial(pay, producer.abort_transaction))
        in_other_thread(partial(admin.alter_group_offsets, "hung", {("paid", 0): 1}))
        with connect(Consumer, broker.bootstrap, "paid", **options):
            page.goto(f"{url}#/group?id=hung")
            reasons = page.get_by_role("list", name="Why it is behind")
            expect(page.locator(".facts dd").first).to_have_text("3")
            expect(reasons).to_contain_text("transaction markers and aborted records")
            expect(reasons.locator(".badge")).to_have_text(["keeping up"])
            in_other_thread(partial(pay, producer.commit_transaction))
            expect(page.locator(".facts dd").first).to_have_text("5")
            assert reasons.locator(".badge.good").count() == 0
            expect(reasons.locator(".badge")).to_have_text(["no progress"])


def test_a_reset_to_1970_rereads_and_deleted_offsets_leave_no_lag(page, url, broker, admin):
    create(admin, url, "early")
    with connect(Producer, broker.bootstrap) as producer:
        in_other_thread(partial(producer.send_many, "early", [b"v"] * 3))
    in_other_thread(partial(admin.alter_group_offsets, "early", {TopicPartition("early", 0): 1}))
    page.goto(f"{url}#/group?id=early")
    for day in ("1970-03-01", "1969-07-20"):
        click(page, "Reset offsets")
        page.get_by_label("Reset to").select_option("Date and time")
        page.get_by_label("Time in").fill(f"{day}T12:00")
        click(page, "Preview the reset")
        expect(page.get_by_role("dialog")).to_contain_text("rereads 1")
        click(page, "Cancel")
    expect(page.locator(".chart strong")).to_have_text("2")
    click(page, "Delete offsets")
    click(page, "Delete the offsets")
    expect(page.locator(".chart strong")).to_have_text("none")


def test_every_blocked_partition_can_be_reached(page, url, broker, admin):
    create(admin, url, "wide", 51)
    patient = {"transactional_id": "wide", "transaction_timeout_ms": 600_000}
    with connect(Producer, broker.bootstrap, **patient) as producer:

        def block() -> None:
            producer.begin_transaction()
            for number in range(51):
                producer.post("wide", b"v", partition=number)
            producer.flush()

        in_other_thread(block)
        page.goto(f"{url}#/transactions")
        blocked = page.locator(".card", has_text="Blocked partitions")
        expect(blocked.locator("header")).to_contain_text("51 partitions")
        page.get_by_role("link", name="Next").click()
        expect(blocked.locator("tbody td:first-child")).to_have_text(["wide-50"])
        in_other_thread(producer.abort_transaction)


def test_previews_fit_the_topic(page, url, admin):
    create(admin, url, "kept", 3, cleanup_policy="compact")
    create(admin, url, "archive", retention_ms=-1)
    create(admin, url, "both", cleanup_policy="compact,delete")
    assert ConsoleClient(url).get("topic/outline", name="both")["whyNotEmptied"] is None
    dialog = page.get_by_role("dialog")
    page.goto(f"{url}#/configs?name=kept")
    click(page, "Change retention.ms")
    dialog.get_by_role("textbox").fill("1000")
    expect(dialog).to_contain_text("which is 1 s. Other configs are not affected. If the topic")
    expect(dialog).to_contain_text("Records with a key are not affected.")
    click(page, "Cancel")
    click(page, "Change retention.bytes")
    dialog.get_by_role("textbox").fill("1000")
    expect(dialog).to_contain_text("This has no effect and deletes nothing")
    click(page, "Cancel")
    click(page, "Empty")
    expect(dialog).to_contain_text("does not include delete")
    expect(dialog.get_by_role("button")).to_have_text(["Close"])
    click(page, "Close")
    click(page, "Add partitions")
    dialog.get_by_role("spinbutton").fill("5")
    expect(dialog).to_contain_text("The topic has 3 partitions. This adds 2.")
    click(page, "Cancel")

    page.goto(f"{url}#/configs?name=archive")
    expect(page.locator("tbody tr").first).to_contain_text("unlimited")
    click(page, "Reset to default")
    expect(dialog.locator(".notice.warn")).to_contain_text("from -1 to 604800000, which is 7 days")
    # The default that a preview shows is the value that a topic without the config has.
    client = ConsoleClient(url)
    inherited = in_other_thread(partial(admin.describe_configs, ResourceType.TOPIC, "archive"))
    del inherited["retention.ms"]
    shown = {key: client.get("topic/preview", name="archive", key=key) for key in inherited}
    assert {key: each["value"] for key, each in shown.items()} == {
        key: each.value for key, each in inherited.items()
    }


def test_a_wrong_token_does_not_replace_the_right_one(page, broker):
    with ConsoleThread(ConsoleOptions(broker.bootstrap, token="right")) as console:
        root = console.url.partition("#")[0]
        page.goto(f"{root}#/what-if")
        expect(page.get_by_role("alert")).to_contain_text("requires a token")
        page.goto(f"{root}#/what-if?token=right")
        expect(page.locator("main")).to_contain_text("needs a disposable test cluster")
        page.goto(f"{root}#/topics?token=wrong")
        expect(page.locator(".heading")).to_contain_text(" topic")
        assert page.evaluate("localStorage.getItem('token')") == "right"


def test_a_user_without_permissions_is_not_told_that_there_are_no_groups(page):
    security = {"kind": "plain", "users": {"ann": "secret"}, "rights": {"ann": []}}
    with Cluster(1, config=PATIENT, security=security) as cluster:
        client = cluster.client_settings("sdk", user="ann")
        with ConsoleThread(ConsoleOptions(cluster.bootstrap, client)) as console:
            page.goto(f"{console.url}#/groups")
            expect(page.locator("main")).to_contain_text("lacks the Describe permission")
            expect(page.locator("main")).not_to_contain_text("No groups")


def test_a_scene_says_that_it_draws_only_some_partitions(page):
    with Cluster(1, config=PATIENT) as cluster, open_console(cluster) as console:
        page.goto(f"{console.url}#/what-if?name=free-play")
        click(page, "Start")
        expect(page.locator(".partition").first).to_contain_text("1 of 1 in sync")
        ConsoleClient(console.url).post("topic/grow", name="what-if", partitions=13)
        expect(page.locator(".picture")).to_contain_text("12 of 13 partitions")


def test_a_scene_is_announced_and_protected_and_dead_brokers_are_not_up(page):
    with Cluster(1, config=PATIENT) as cluster, open_console(cluster) as console:
        client = ConsoleClient(console.url)
        page.goto(f"{console.url}#/what-if?name=free-play")
        click(page, "Start")
        expect(page.locator(".partition").first).to_contain_text("1 of 1 in sync")
        with pytest.raises(Refused, match="is running"):
            client.post("what-if/begin", name="keys")
        overview = page.context.new_page()
        overview.goto(console.url)
        expect(overview.locator(".broker .badge")).to_have_text("up")
        click(page, "Kill broker 1")
        expect(overview.locator(".running")).to_contain_text("Broker 1 is killed.")
        for each in (overview, page):
            expect(each.locator(".broker .badge")).to_have_text("unknown")
        expect(page.locator(".picture")).to_contain_text("out of date")
        expect(page.locator(".picture")).not_to_contain_text("in sync")
        click(page, "Restore")
        expect(page.locator(".broker .badge")).to_have_text("up")
        overview.goto(f"{console.url}#/what-if?name=keys")
        click(overview, "End that scene and start")
        expect(overview.locator(".story")).to_contain_text("Step 1 of 5")
