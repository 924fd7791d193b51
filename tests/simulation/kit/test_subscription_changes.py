"""Consumers change their subscription without losing records, and can refuse to reset offsets."""

import asyncio
from contextlib import suppress

import pytest

from minikafka.testing.simulation import simulate
from minikafka_client import (
    Admin,
    ConfigError,
    Consumer,
    NoOffsetForPartition,
    OffsetOutOfRange,
    Producer,
    ShareConsumer,
    Timeout,
)

A, B = ("a", 0), ("b", 0)
GROUPS = {
    "cooperative": {"group": "g"},
    "eager": {"group": "g", "assignors": ["range"]},
    "modern": {"group": "g", "group_protocol": "consumer"},
}


def run(scenario):
    async def with_topics(sim):
        async with Producer(sim.bootstrap) as producer:
            for topic in "ab":
                await sim.create_topic(topic, 1)
                await producer.send_many(topic, [b"x"] * 3)
            await scenario(sim, producer)

    simulate(with_topics, seed=1)


async def read(consumer, timeout_ms=1500):
    return sorted([f"{each.topic}{each.offset}" async for each in consumer.records(timeout_ms)])


@pytest.mark.parametrize("kind", GROUPS)
def test_another_member_continues_a_removed_topic(kind):
    async def scenario(sim, producer):
        options = {"start": "earliest", "auto_commit_ms": 1e6, **GROUPS[kind]}
        async with (
            Consumer(sim.bootstrap, "a", consumer_timeout_ms=1500, **options) as first,
            Consumer(sim.bootstrap, **options) as second,
        ):
            seen = []
            async for record in first:
                seen.append(f"{record.topic}{record.offset}")
                await second.subscribe("a")
                await first.subscribe(["b"])
            assert seen == ["a0", "b0", "b1", "b2"]
            assert await read(second, 8000) == ["a1", "a2"]
            assert (first.subscription, first.assignment) == (["b"], [B])

    run(scenario)


@pytest.mark.parametrize("kind", [*GROUPS, "no group"])
def test_latest_means_the_time_of_subscribing(kind):
    async def scenario(sim, producer):
        async with Consumer(sim.bootstrap, "a", start="latest", **GROUPS.get(kind, {})) as consumer:
            await producer.send("a", b"x")
            await producer.send("b", b"too early")
            await consumer.subscribe("a", "b")
            await producer.send("b", b"x")
            assert await read(consumer, 6000) == ["a3", "b4"]
            await consumer.subscribe(pattern="[bc]")
            await sim.create_topic("c", 1)
            for topic in "abc":
                await producer.send(topic, b"x")
            assert await read(consumer, 12_000) == ["b5", "c0"]

    run(scenario)


@pytest.mark.parametrize("kind", ["cooperative", "modern"])
def test_unsubscribe_commits_only_finished_records_and_leaves(kind):
    async def scenario(sim, producer):
        revoked = []
        options = {"start": "earliest", "on_revoked": revoked.extend, **GROUPS[kind]}
        async with (
            Consumer(sim.bootstrap, "a", **options) as consumer,
            Admin(sim.bootstrap) as admin,
        ):
            async for record in consumer:
                if record.offset == 1:
                    break
            await consumer.unsubscribe()
            assert (revoked, consumer.assignment, consumer.subscription) == ([A], [], [])
            assert (await admin.describe_group("g")).state == "Empty"
            consumer.assign([B])
            assert await read(consumer) == ["b0", "b1", "b2"]
            with pytest.raises(ConfigError, match="unsubscribe"):
                await consumer.subscribe("a")
            with suppress(TimeoutError):
                async with asyncio.timeout(1e-6):
                    await consumer.unsubscribe()
            await consumer.subscribe("a", "b")
            assert await read(consumer, 6000) == ["a1", "a2"]

    run(scenario)


def test_a_failed_subscribe_changes_nothing():
    async def scenario(sim, producer):
        options = {"start": "earliest", "allow_auto_create_topics": False}
        async with Consumer(sim.bootstrap, "a", **options) as consumer:
            with pytest.raises(Timeout):
                await consumer.subscribe("missing", timeout_ms=500)
            assert await read(consumer) == ["a0", "a1", "a2"]

    run(scenario)


def test_a_share_consumer_releases_the_records_of_a_removed_topic():
    async def scenario(sim, producer):
        async with ShareConsumer(sim.bootstrap, group="g", start="earliest") as consumer:
            assert await read(consumer) == []
            await consumer.subscribe("a")
            seen = []
            async for record in consumer.records(2000):
                seen.append(f"{record.topic}{record.offset}")
                await consumer.subscribe("b")
            assert seen == ["a0", "b0", "b1", "b2"]
            await consumer.unsubscribe()
            await producer.send("b", b"x")
            assert await read(consumer) == []
            async with Admin(sim.bootstrap) as admin:
                assert not (await admin.describe_share_group("g")).members
            await consumer.subscribe("a", "b")
            assert await read(consumer, 3000) == ["a1", "a2", "b3"]

    run(scenario)


def test_the_reset_policy_none_raises_until_the_application_seeks():
    async def scenario(sim, producer):
        async with Consumer(sim.bootstrap, group="g", start="none") as consumer:
            await consumer.commit({A: 3})
            await consumer.subscribe("a", "b")
            for call in (read, read, lambda each: each.position(B)):
                with pytest.raises(NoOffsetForPartition) as raised:
                    await call(consumer)
                assert raised.value.partitions == [B]
            await asyncio.sleep(1)
            consumer.seek_to_start(B)
            assert await read(consumer) == ["b0", "b1", "b2"]
            consumer.seek(A, 99)
            with pytest.raises(OffsetOutOfRange):
                await read(consumer)

    run(scenario)
