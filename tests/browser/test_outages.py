"""Tests what the console's pages and routes say while brokers are dead."""

import re
from collections.abc import Iterator

import pytest
from harness.tools.console import ConsoleClient
from long_runs.console.chromium import PATIENT, in_other_thread
from playwright.sync_api import expect

from minikafka.testing import Cluster, connect
from minikafka_client import Admin, NewTopic, Producer, TopicPartition

PAGES = (
    "cluster",
    "topics",
    "records?name=t",
    "configs?name=t",
    "record?name=t&partition=0&offset=0",
    "dead-letters?name=t",
    "broker?id=1",
    "schemas",
    "groups",
    "group?id=g",
    "transactions",
    "access",
    "what-if",
    "topic?name=t",
)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(3, config=PATIENT) as started:
        yield started


def test_every_page_is_red_and_unknown_is_not_zero_until_the_cluster_recovers(page, url, cluster):
    def prepare() -> tuple[int, int]:
        first = cluster.controller()
        second, survivor = (node for node in cluster.addresses if node != first)
        with connect(Admin, cluster.bootstrap) as admin:
            admin.create_topic(NewTopic("t", assignments={0: [second, first, survivor]}))
            admin.create_topic(NewTopic("unread", assignments={0: [survivor, first, second]}))
            admin.alter_group_offsets("g", {TopicPartition("t", 0): 1})
        with connect(Producer, cluster.bootstrap) as producer:
            producer.send_many("t", [b"v"] * 3)
        return first, second

    first, second = in_other_thread(prepare)
    banner, client = page.locator(".outage .notice.bad"), ConsoleClient(url)
    page.goto(f"{url}#/topic?name=t")
    expect(page.locator(".mark.high")).to_have_text("high watermark3")
    expect(banner).to_have_count(0)

    # The second failure ends the quorum, so the partition's leader is never replaced.
    with cluster.faults.kill(first), cluster.faults.kill(second):
        for address in PAGES:
            page.goto(f"{url}#/{address}")
            expect(banner).to_contain_text("The metadata quorum has no active controller.")
            expect(banner).to_contain_text("Clients cannot write to or read from t-0.")
        expect(page.locator(".marks")).to_contain_text("high watermarkunknown")
        expect(page.locator(".lane.down")).to_have_count(2)
        expect(page.locator(".track .undetermined")).to_have_count(3)
        expect(page.locator(".track .written")).to_have_count(0)
        expect(page.locator(".chart strong")).to_have_text("unknown")
        for address, unknown, wrong in (
            ("groups?filter=x", "number of groups unknown", "No group"),
            ("topic?name=unread", "number of groups unknown", "No group"),
            ("topics?filter=unread", "1 unable to commit", "under-replicated"),
            ("topics", "1 without a leader", "under-replicated"),
            ("records?name=t", "Number of records unknown", "0 records"),
            ("transactions", "number of transactions unknown", "No partition is blocked"),
        ):
            page.goto(f"{url}#/{address}")
            expect(page.locator("main")).to_contain_text(unknown)
            expect(page.locator("main")).not_to_contain_text(wrong)
        page.goto(f"{url}#/cluster")
        # One pattern compares the banner with the badge, because both can change between two reads.
        counts = r"No leader for (\d+) partitions, including \d+ of internal.*\D\1 without a leader"
        expect(page.locator("body")).to_contain_text(re.compile(counts, re.DOTALL))
        client.until(lambda view: view["isOutage"] and "controller" in view["summary"], "health")
        client.until(lambda view: view["missing"], "groups")
        client.until(lambda lags: dict(lags).get("g") is None, "groups/lags")
    expect(banner).to_have_count(0)


def test_the_broker_that_waits_for_a_frozen_controller_is_not_blamed(page, url, cluster):
    controller = in_other_thread(cluster.controller)
    voter, healthy = (node for node in cluster.addresses if node != controller)
    page.goto(f"{url}#/cluster")
    expect(page.locator(".broker .badge")).to_have_text(["up"] * 3)
    # With a second voter frozen, no election ends the wait.
    with cluster.faults.pause(controller), cluster.faults.pause(voter):
        notice = page.locator(".notice.warn", has_text="The quorum could not be described")
        expect(notice).to_contain_text("the controller is not responding")
        expect(notice).not_to_contain_text(cluster.addresses[healthy])
        expect(
            page.locator(".broker", has_text=f"Broker {healthy}").locator(".badge")
        ).to_have_text("up")
