"""Tests the doctor's findings about settings, retention, clocks and groups on a single broker."""

import asyncio
import random
import time
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack
from pathlib import Path

import pytest
from harness.brokers.broker import RunningBroker
from harness.protocol.peer import Peer
from harness.tools.examinations import codes, examine, found, until_found

from minikafka.doctor import Report, examine_cluster
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.streams_group_heartbeat import (
    StreamsGroupHeartbeatRequest,
    Subtopology,
    Topology,
)
from minikafka.runtime.clock import WALL_TIME_NS
from minikafka_client import (
    Admin,
    Consumer,
    NewTopic,
    Producer,
    ShareConsumer,
    TopicPartition,
    blocking,
)

HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS
WEEK = {"retention.ms": 7 * DAY_MS}
WATCH_S = 6.5


def now_ms() -> int:
    return time.time_ns() // 1_000_000


@pytest.fixture(scope="module")
def broker(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RunningBroker]:
    settings = {"log.initial.task.delay.ms": "3600000", "transaction.state.log.num.partitions": "1"}
    with RunningBroker(tmp_path_factory.mktemp("doctor"), settings) as running:
        yield running


@pytest.fixture
async def admin(broker: RunningBroker) -> AsyncIterator[Admin]:
    """Yield an admin client, and delete all topics after the test."""
    async with Admin(broker.bootstrap) as client:
        yield client
        for name in await client.list_topics():
            await client.delete_topic(name)


async def write(broker: RunningBroker, topic: str, *times_ms: int, size: int = 1) -> None:
    async with Producer(broker.bootstrap) as producer:
        for number, time_ms in enumerate(times_ms):
            partitions = await producer.partitions(topic)
            value, partition = random.randbytes(size), number % len(partitions)
            await producer.send(topic, value, key=b"", partition=partition, timestamp_ms=time_ms)


async def test_internal_topics_with_too_many_replicas_are_reported(tmp_path: Path) -> None:
    keys = ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"]
    settings = {f"{key}.replication.factor": "3" for key in keys}
    with RunningBroker(tmp_path, settings) as alone:
        report = await examine(alone.bootstrap)
    assert [each.subjects for each in report.findings] == [(key,) for key in settings]
    assert "offsets.topic.replication.factor=1" in report.findings[0].remedy
    assert report.summary.endswith("consumer groups do not work (and 2 more problems).")


@pytest.mark.parametrize(
    ("configs", "times", "code", "words"),
    [
        ({}, lambda now: [now + 40 * DAY_MS], "future-timestamps", "40 days in the future"),
        ({}, lambda now: [now * 1000], "future-timestamps", "looks like microseconds"),
        (WEEK, lambda now: [now - 30 * DAY_MS], None, ""),
        (
            {"cleanup.policy": "compact,delete"},
            lambda now: [now - 30 * DAY_MS],
            "expired-timestamps",
            "30 days old",
        ),
        ({}, lambda now: [now // 1000], "expired-timestamps", "looks like seconds"),
        (
            {"retention.ms": HOUR_MS},
            lambda now: [now - DAY_MS, now],
            "open-segment-stays",
            "segment.ms",
        ),
        ({"retention.ms": -1}, lambda now: [now - 30 * DAY_MS, now * 1000], None, ""),
        ({"cleanup.policy": "delete"}, lambda now: [now - 10 * DAY_MS, now], None, ""),
    ],
)
async def test_timestamps_that_break_retention_are_reported(
    broker, admin, configs, times, code, words
) -> None:
    configs = configs | {"message.timestamp.after.max.ms": 2**63 - 1}
    topic = f"events-{random.getrandbits(32)}"
    await admin.create_topic(NewTopic(topic, 1, configs=configs))
    await write(broker, topic, *times(now_ms()))
    report = await examine_cluster(admin, timeout_s=30)
    assert codes(report) == ([code] if code else [])
    assert words in report.summary


@pytest.mark.parametrize("emulates", [False, True])
async def test_an_import_is_only_a_note_if_the_brokers_keep_it(tmp_path, emulates) -> None:
    settings = {"log.initial.task.delay.ms": "3600000"}
    settings |= {"minikafka.emulate.kafka": "true"} if emulates else {}
    with RunningBroker(tmp_path, settings) as node:
        await write(node, "imported", now_ms() - 30 * DAY_MS)
        report = await examine(node.bootstrap)
    assert codes(report) == ["expired-timestamps"] * emulates
    fate = "within minutes" if emulates else "7 days after"
    assert fate in found(report, "expired-timestamps").problem


async def test_size_limits_that_break_retention_are_reported(
    broker: RunningBroker, admin: Admin
) -> None:
    ((directory),) = await admin.describe_log_dirs(broker.node_id)
    await admin.create_topic(NewTopic("spread", 4, configs={"retention.bytes": 100_000}))
    await write(broker, "spread", *[now_ms()] * 4, size=90_000)
    report = await examine(broker.bootstrap)
    assert not report.findings
    assert "4 × 97.7 KiB" in found(report, "retention-bytes-per-partition").problem

    await admin.create_topic(NewTopic("open", 1, configs={"retention.bytes": 100_000}))
    await write(broker, "open", *[now_ms()] * 3, size=90_000)
    half = {"retention.bytes": directory.total_bytes // 2}
    await admin.create_topic(NewTopic("large", 3, configs=half))
    report = await examine(broker.bootstrap)
    assert {each.code: each.subjects for each in report.findings} == {
        "retention-bytes-per-partition": ("large",),
        "open-segment-stays": ("open",),
    }


async def test_topic_whose_records_were_all_deleted_is_noted(
    broker: RunningBroker, admin: Admin
) -> None:
    await admin.create_topic(NewTopic("gone", 1))
    await write(broker, "gone", now_ms())
    await admin.delete_records({TopicPartition("gone", 0): -1})
    report = await examine(broker.bootstrap)
    assert not report.findings
    assert found(report, "all-records-deleted").subjects == ("gone",)


@pytest.mark.parametrize(
    ("ahead_ms", "words"), [(-2 * HOUR_MS, "2 hours behind"), (30 * DAY_MS, "30 days ahead")]
)
async def test_clock_skew_is_reported(broker: RunningBroker, ahead_ms: int, words: str) -> None:
    WALL_TIME_NS.set(lambda: time.time_ns() - ahead_ms * 1_000_000)  # This task only.
    report = await examine(broker.bootstrap)
    assert codes(report) == ["clock"]
    assert words in report.summary


def too_slow(consumer: blocking.Consumer) -> None:
    """Take longer than the consumer's max.poll.interval.ms for each record, until it is stopped.

    aiokafka does not fit here. If it is stopped while it leaves its group for being slow, its
    `stop` raises CancelledError and leaves its connections open.
    """
    with consumer:
        for _ in consumer:
            time.sleep(1.5)


async def keep_reading(consumer: Consumer) -> None:
    async for _ in consumer:
        pass


async def keep_writing(producer: Producer, topic: str) -> None:
    while True:
        async with producer.transaction():
            producer.post(topic, b"new")
            await asyncio.sleep(0.2)


@pytest.mark.slow
async def test_stalled_groups_are_reported_and_a_healthy_group_is_not(
    broker: RunningBroker, admin: Admin
) -> None:
    at = broker.bootstrap
    for topic in ("old", "held", "busy"):
        await admin.create_topic(NewTopic(topic, 1))
    await write(broker, "old", *[now_ms() - HOUR_MS] * 50)
    for group in ("stuck $(x)", "idle"):
        await admin.alter_group_offsets(group, {TopicPartition("old", 0): 1})
    async with AsyncExitStack() as stack:

        def spawn(work) -> None:
            task = asyncio.create_task(work)
            stack.push_async_callback(asyncio.wait, [task])
            stack.callback(task.cancel)

        enter, committed = stack.enter_async_context, {"isolation_level": "read_committed"}
        await enter(Consumer(at, "old", group="stuck $(x)"))
        forgetful = await enter(
            Producer(at, transactional_id="forgetful", transaction_timeout_ms=600_000)
        )
        await forgetful.begin_transaction()
        await forgetful.send_many("held", [b"open"] * 5)
        for topic in ("held", "busy"):
            consumer = Consumer(
                at, topic, group=topic, start="earliest", auto_commit_ms=200, **committed
            )
            spawn(keep_reading(await enter(consumer)))
        spawn(keep_writing(await enter(Producer(at, transactional_id="busy")), "busy"))
        slow = blocking.Consumer(
            at,
            "old",
            group="slow",
            start="earliest",
            auto_commit_ms=None,
            max_poll_interval_ms=1000,
        )
        reading = asyncio.create_task(asyncio.to_thread(too_slow, slow))
        stack.push_async_callback(asyncio.gather, reading)
        stack.callback(slow.stop)

        async def consult() -> Report:
            return await examine(at, watch_s=WATCH_S)

        report = await until_found(consult, "open-transaction", "rebalancing", "group-stands")
    assert len(report.findings) == 3
    assert "forgetful blocks consumers with read_committed (group held)" in report.summary
    assert found(report, "rebalancing").subjects == ("slow",)
    assert "max.poll.interval.ms" in found(report, "rebalancing").remedy
    assert "`minikafka groups describe 'stuck $(x)'`" in found(report, "group-stands").remedy
    assert "idle" in found(report, "no-members").subjects


@pytest.mark.slow
async def test_stalled_share_group_and_unready_streams_group_are_reported(
    broker: RunningBroker, admin: Admin
) -> None:
    await admin.create_topic(NewTopic("jobs", 1))
    await write(broker, "jobs", *[now_ms() - HOUR_MS] * 20)
    join = StreamsGroupHeartbeatRequest(
        group_id="counting",
        member_id="thread-1",
        process_id="process-1",
        rebalance_timeout_ms=60_000,
        topology=Topology(
            subtopologies=[Subtopology(subtopology_id="0", source_topics=["absent"])]
        ),
        active_tasks=[],
        standby_tasks=[],
        warmup_tasks=[],
    )
    async with ShareConsumer(broker.bootstrap, "jobs", group="workers", start="earliest") as worker:
        await anext(aiter(worker))  # The record is never acknowledged.

        async def consult() -> Report:
            with Peer(broker.host, broker.port, 30) as peer:
                assert peer.call(join, 0).error_code == ErrorCode.NONE
            return await examine(broker.bootstrap, watch_s=WATCH_S)

        report = await until_found(consult, "queue-stands", "streams-group-not-ready")
    assert (
        "workers has members and a backlog of 20 records" in found(report, "queue-stands").problem
    )
    assert found(report, "streams-group-not-ready").subjects == ("counting",)


async def test_aborted_records_at_the_end_of_a_log_are_no_lag(
    broker: RunningBroker, admin: Admin
) -> None:
    at = broker.bootstrap
    await admin.create_topic(NewTopic("tail", 1))
    async with Producer(at, transactional_id="aborts") as producer:
        for end in (producer.abort_transaction, producer.commit_transaction) * 2:
            await producer.begin_transaction()
            await producer.send("tail", b"x")
            await end()
        await producer.begin_transaction()
        await producer.send_many("tail", [b"x"] * 5)
        await producer.abort_transaction()
    for group, offset in {"running": 7, "finished": 7, "behind": 3}.items():
        await admin.alter_group_offsets(group, {TopicPartition("tail", 0): offset})
    options = {"auto_commit_ms": None, "isolation_level": "read_uncommitted"}
    async with Consumer(at, "tail", group="running", **options) as member:
        await anext(aiter(member))
        report = await examine(at, watch_s=0.1)
    assert found(report, "no-members").subjects == ("behind",)
    assert all(each.code != "group-stands" for each in (*report.findings, *report.notes))
