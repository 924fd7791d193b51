"""Tests that a group's page explains ordinary consumers by their commits and their members."""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from threading import Event

import pytest
from harness.tools.console import ConsoleClient
from long_runs.console.chromium import click, in_other_thread
from playwright.sync_api import Locator, Page, expect

from minikafka.testing import Cluster, connect
from minikafka_client import Admin, BrokerError, Consumer, Producer, TopicPartition

MANUAL = {"group_protocol": "consumer", "auto_commit_ms": None, "start": "earliest"}


def reasons(page: Page) -> Locator:
    return page.get_by_role("list", name="Why it is behind")


def prepare(cluster: Cluster, name: str, lengths: list[int], commits: dict[int, int]) -> None:
    """Create a topic with logs of the given lengths, and a group of the same name."""

    def work() -> None:
        cluster.create_topic(name, len(lengths))
        with connect(Producer, cluster.bootstrap) as producer:
            for number, length in enumerate(lengths):
                producer.send_many(name, [b"v"] * length, partition=number)
        if commits:
            commit(cluster, name, commits)

    in_other_thread(work)


def commit(cluster: Cluster, name: str, commits: dict[int, int]) -> None:
    with connect(Admin, cluster.bootstrap) as admin:
        admin.alter_group_offsets(name, {TopicPartition(name, n): at for n, at in commits.items()})


@contextmanager
def repeating(step: Callable[[int], object]) -> Iterator[None]:
    """Call `step` with 1, 2, 3 and so on in another thread, a few times per second."""
    done = Event()

    def work() -> None:
        number = 0
        while not done.wait(0.25):
            step(number := number + 1)

    with ThreadPoolExecutor(1) as thread:
        working = thread.submit(work)
        try:
            yield
        finally:
            done.set()
            working.result()


def test_a_consumer_with_assign_is_recognized_and_a_reset_is_refused(page, url, cluster):
    prepare(cluster, "solo", [2000], {0: 0})
    with connect(Consumer, cluster.bootstrap, group="solo", auto_commit_ms=None) as consumer:
        in_other_thread(partial(consumer.assign, [("solo", 0)]))
        with repeating(lambda n: consumer.commit({TopicPartition("solo", 0): n})):
            page.goto(f"{url}#/groups?filter=solo")
            expect(page.locator("tbody .badge.warn")).to_have_text("standalone consumer")
            page.goto(f"{url}#/group?id=solo")
            expect(reasons(page)).to_contain_text("its offsets keep advancing")
            click(page, "Reset offsets")
            click(page, "Preview the reset")
            dialog = page.get_by_role("dialog")
            expect(dialog.locator(".notice.warn")).to_contain_text("its offsets keep advancing")
            previewed = int(dialog.locator("tbody td").nth(1).inner_text())
            ConsoleClient(url).until(
                lambda view: int(view["rows"][0]["committed"]) > previewed, "group", id="solo"
            )
            click(dialog, "Reset")
            expect(dialog.get_by_role("alert")).to_contain_text("nothing was reset")
    expect(reasons(page).locator(".badge")).to_have_text(["no members"])


def test_a_hung_consumer_is_explained_before_and_after_its_removal(page, url, cluster):
    prepare(cluster, "hung", [50], {0: 1})
    with connect(Consumer, cluster.bootstrap, "hung", group="hung", **MANUAL):
        page.goto(f"{url}#/group?id=hung")
        reset = page.get_by_role("button", name="Reset offsets")
        expect(reset).to_be_disabled()
        why = page.get_by_text("Stop the group's members to reset its offsets")
        expect(why).to_be_visible()
        expect(reset).to_have_accessible_description(why.inner_text())
    # The coordinator cannot tell a member that has stopped from one that left for being too slow.
    expect(reasons(page).locator(".badge")).to_have_text(["no members"])
    expect(reasons(page)).to_contain_text("If they are already running, they have left the group")
    expect(reasons(page)).to_contain_text("raise max.poll.interval.ms")
    expect(why).to_have_count(0)


def test_the_partitions_in_which_a_member_is_stuck_are_named(page, url, cluster):
    prepare(cluster, "part", [1, 1, 1], {0: 0, 1: 0, 2: 0})
    with (
        connect(Producer, cluster.bootstrap) as producer,
        connect(Consumer, cluster.bootstrap, "part", group="part", **MANUAL) as member,
    ):

        def step(number: int) -> None:
            for partition in range(3):
                producer.send("part", b"v", partition=partition)
            member.commit({TopicPartition("part", 0): number})

        ConsoleClient(url).until(lambda view: view["rows"][0]["owners"], "group", id="part")
        in_other_thread(member.poll)
        with repeating(step):
            page.goto(f"{url}#/group?id=part")
            expect(reasons(page)).to_contain_text("offsets in part-1, part-2 have not moved")
            expect(reasons(page).locator(".badge")).to_have_text(["no progress"])


def test_a_consumer_that_hangs_before_its_first_commit_is_found(page, url, cluster):
    prepare(cluster, "new-none", [500], {})
    prepare(cluster, "new-some", [2, 2], {0: 1})
    with (
        connect(Consumer, cluster.bootstrap, "new-none", group="new-none", **MANUAL),
        connect(Consumer, cluster.bootstrap, "new-some", group="new-some", **MANUAL),
    ):
        page.goto(f"{url}#/groups?filter=new-&sort=-lag")
        expect(page.locator("tbody td:nth-child(2)")).to_have_text(["up to 500", "at least 1"])
        expect(page.get_by_role("link", name="Find the cause")).to_have_count(2)
        page.get_by_role("link", name="Find the cause").first.click()
        # While the log is quiet, the consumer may also have started at its end.
        expect(reasons(page)).to_contain_text("it may be stuck before its first commit")
        expect(reasons(page).locator(".badge")).to_have_text(["no committed offset"])
        with connect(Producer, cluster.bootstrap) as producer:
            in_other_thread(partial(producer.send, "new-none", b"v"))
        titles = ["no progress", "no committed offset"]
        expect(reasons(page).locator(".badge")).to_have_text(titles)
        expect(page.locator(".facts dd").first).to_have_text("up to 501")
    # The coordinator may already have removed the group.
    with connect(Admin, cluster.bootstrap) as admin, suppress(BrokerError):
        in_other_thread(partial(admin.delete_group, "new-none"))
    expect(page.get_by_role("alert")).to_contain_text("There is no group new-none. A group without")
    expect(page.locator("main")).not_to_contain_text("GROUP_ID_NOT_FOUND")
    expect(reasons(page).locator(".badge")).to_have_text(["unknown"])


@pytest.mark.slow
def test_a_group_between_two_open_transactions_is_not_catching_up(page, url, cluster):
    prepare(cluster, "held", [1], {0: 1})
    writer = partial(connect, Producer, cluster.bootstrap, transaction_timeout_ms=600_000)
    with (
        writer(transactional_id="first") as first,
        writer(transactional_id="second") as second,
        connect(Consumer, cluster.bootstrap, "held", group="held", **MANUAL) as member,
    ):
        for producer in (first, second):
            in_other_thread(producer.begin_transaction)
            in_other_thread(partial(producer.send_many, "held", [b"v"] * 1000))
        page.goto(f"{url}#/group?id=held")
        expect(reasons(page).locator(".badge")).to_have_text(["open transaction"])
        # The console judges a group's speed after 12 seconds.
        ConsoleClient(url).until(
            lambda view: view["lags"][-1][0] - view["lags"][0][0] > 15_000, "group", id="held"
        )
        in_other_thread(first.commit_transaction)
        in_other_thread(partial(member.commit, {TopicPartition("held", 0): 1001}))
        expect(page.locator("td[data-title=Committed]")).to_have_text("1,001")
        expect(reasons(page).locator(".badge").first).to_have_text("open transaction")
        assert reasons(page).locator(".badge").all_inner_texts() == ["open transaction"]
        in_other_thread(second.abort_transaction)
