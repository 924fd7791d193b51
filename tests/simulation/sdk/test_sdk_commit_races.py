"""Commits and transactions stay correct when the consumer changes while they wait for a broker."""

import asyncio
from contextlib import suppress

import pytest
from simulation.sdk_world import intercept, simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatResponse
from minikafka.protocol.messages.heartbeat import HeartbeatResponse
from minikafka.protocol.messages.offset_commit import OffsetCommitResponse
from minikafka.protocol.messages.txn_offset_commit import TxnOffsetCommitResponse
from minikafka_client import (
    Admin,
    Consumer,
    NewTopic,
    NotConnected,
    Producer,
    TopicPartition,
    TransactionAborted,
)
from minikafka_client.cluster import Cluster

pytestmark = pytest.mark.usefixtures("quiet")

INPUT = TopicPartition("in", 0)


async def write(world, *values):
    async with Producer(world.bootstrap) as producer:
        for value in values:
            await producer.send("in", value)


def member(world, topic="in", **options):
    defaults = {"group": "g", "start": "earliest", "auto_commit_ms": None}
    return Consumer(world.bootstrap, topic, **defaults | options)


def before_first(monkeypatch, kind, action, *, is_lost=False):
    """Await `action()` while the first request for a response of type `kind` is on its way."""
    ask, actions = Cluster.ask, [action]

    async def delayed(cluster, node, request, response, *args, **options):
        if actions and response is kind:
            await actions.pop()()
            if is_lost:
                raise NotConnected("the request is lost")
        return await ask(cluster, node, request, response, *args, **options)

    monkeypatch.setattr(Cluster, "ask", delayed)


async def lose_and_regain(consumer, monkeypatch):
    """End the session as an outage of the coordinator does: only the consumer sees it expire."""

    async def fail_heartbeats(cluster, *args, **options):
        response = await ask(cluster, *args, **options)
        is_heartbeat = isinstance(response, HeartbeatResponse | ConsumerGroupHeartbeatResponse)
        if is_heartbeat and cluster is consumer._open.cluster and assigned.get(INPUT) is state:
            response.error_code = ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        return response

    ask, assigned = Cluster.ask, consumer._open.subscriptions.assigned
    state = assigned[INPUT]
    monkeypatch.setattr(Cluster, "ask", fail_heartbeats)
    while assigned.get(INPUT) in (None, state):  # noqa: ASYNC110  # The time is virtual.
        await asyncio.sleep(0.5)
    await consumer.position(INPUT)


async def copy_all(consumer, producer):
    while batch := await consumer.next_batch(5000):
        try:
            async with producer.transaction(consumer):
                await producer.send_many("t", batch.values())
        except TransactionAborted as error:
            if not error.retriable:
                raise


@pytest.mark.parametrize("version", [1, 2])
@pytest.mark.parametrize("protocol", [{"session_timeout_ms": 6000}, {"group_protocol": "consumer"}])
@simulated(1)
async def test_offsets_that_arrive_after_the_session_do_not_commit(
    world, monkeypatch, protocol, version
):
    await world.create([1])
    async with Admin(world.bootstrap) as admin:
        await admin.update_features({"transaction.version": version}, downgrade=True)
    await write(world, b"once")
    # If another member leads the group, a classic member can join again in the same generation.
    async with member(world, "t", **protocol) as leader:
        await leader.next_batch(2000)
        async with (
            Producer(world.bootstrap, transactional_id="x") as producer,
            member(world, **protocol) as consumer,
        ):
            before_first(
                monkeypatch, TxnOffsetCommitResponse, lambda: lose_and_regain(consumer, monkeypatch)
            )
            await copy_all(consumer, producer)
    assert await world.stored() == [b"once"]


@simulated(1)
async def test_aborted_input_is_read_again_in_a_group_that_began_at_the_end(world, monkeypatch):
    await world.create([1])
    await write(world, b"old")
    async with (
        Producer(world.bootstrap, transactional_id="x") as producer,
        member(world, start="latest", session_timeout_ms=6000) as consumer,
    ):
        await write(world, b"1", b"2")
        with suppress(TransactionAborted):
            async with producer.transaction(consumer):
                for _ in range(2):
                    await producer.send_many("t", (await consumer.next_batch()).values())
                await lose_and_regain(consumer, monkeypatch)
        await copy_all(consumer, producer)
    assert await world.stored() == [b"1", b"2"]


@simulated(1)
async def test_auto_commit_does_not_commit_the_input_of_the_first_transaction(world):
    await world.create([1])
    await write(world, b"1")
    async with (
        Producer(world.bootstrap, transactional_id="x") as producer,
        member(world, auto_commit_ms=500) as consumer,
    ):
        with suppress(KeyError):
            async with producer.transaction(consumer):
                assert [record.value async for record in consumer.records(2000)] == [b"1"]
                raise KeyError
        await copy_all(consumer, producer)
    assert await world.stored() == [b"1"]


@simulated(1)
async def test_a_failed_commit_does_not_rewind_under_the_next_transaction(world):
    async def copy_one(topic):
        with suppress(TransactionAborted):
            async with producer.transaction(consumer):
                (record,) = await consumer.next_batch()
                producer.post(topic, record.value)

    await world.create([1])
    async with Admin(world.bootstrap) as admin:
        await admin.create_topic(NewTopic("keyed", configs={"cleanup.policy": "compact"}))
    await write(world, b"1", b"2")
    async with (
        Producer(world.bootstrap, transactional_id="x", linger_ms=10_000) as producer,
        member(world) as consumer,
    ):
        # The first transaction fails when it flushes, because its record has no key.
        await asyncio.gather(copy_one("keyed"), copy_one("t"))
        await copy_all(consumer, producer)
    assert await world.stored() == [b"1", b"2"]


@pytest.mark.parametrize("assignments", [[], [[]], [[], [INPUT]]])
@simulated(1)
async def test_a_queued_auto_commit_does_not_lower_an_offset(world, monkeypatch, assignments):
    async def during_commit(_):
        await asyncio.sleep(2)
        for partitions in assignments:
            consumer.assign(partitions)

    await write(world, b"1")
    async with member(world, [], auto_commit_ms=2000) as consumer:
        consumer.assign([INPUT])
        await consumer.next_batch()
        await consumer.next_batch(0)
        await write(world, *[b"2"] * 9)  # An offset beyond the log would be replaced.
        intercept(monkeypatch, OffsetCommitResponse, during_commit)
        await consumer.commit({INPUT: 10})
        await asyncio.sleep(3)
        assert await consumer.committed([INPUT]) == {INPUT: 10}


@pytest.mark.parametrize("loses_partition", [False, True])
@simulated(1)
async def test_a_retried_auto_commit_does_not_lower_an_offset(world, monkeypatch, loses_partition):
    async def transact():
        async with producer.transaction():
            await producer.send_offsets(other if loses_partition else consumer, {INPUT: 10})

    async def overtake():
        if loses_partition:
            await lose_and_regain(consumer, monkeypatch)
        # The consumer's own transaction waits for this attempt, but not for the retry.
        await asyncio.wait([asyncio.create_task(transact())], timeout=3)

    await write(world, b"1")
    async with (
        Producer(world.bootstrap, transactional_id="x") as producer,
        member(world, auto_commit_ms=2000, session_timeout_ms=6000) as consumer,
        member(world, []) as other,
    ):
        before_first(monkeypatch, OffsetCommitResponse, overtake, is_lost=True)
        await consumer.next_batch()
        await consumer.next_batch(0)
        await asyncio.sleep(15)
        assert await consumer.committed([INPUT]) == {INPUT: 10}


@pytest.mark.parametrize("offsets", [None, {INPUT: 2}])
@pytest.mark.parametrize("meanwhile", [1, 10])
@simulated(1)
async def test_a_retried_commit_keeps_the_progress_of_an_owner_in_between(
    world, monkeypatch, offsets, meanwhile
):
    async def overtake():
        await lose_and_regain(consumer, monkeypatch)
        async with producer.transaction():
            await producer.send_offsets(other, {INPUT: meanwhile})

    await write(world, b"1", b"2")
    async with (
        Producer(world.bootstrap, transactional_id="x") as producer,
        member(world, session_timeout_ms=6000) as consumer,
        member(world, []) as other,
    ):
        before_first(monkeypatch, OffsetCommitResponse, overtake, is_lost=True)
        assert len(await consumer.poll()) == 2
        await consumer.commit(offsets)
        assert await consumer.committed([INPUT]) == {INPUT: max(2, meanwhile)}


def delay_next_commit(monkeypatch):
    """Delay the next OffsetCommit response. Return an event that is set when it is on its way."""

    async def delay(_):
        is_stored.set()
        await asyncio.sleep(1)

    is_stored = asyncio.Event()
    intercept(monkeypatch, OffsetCommitResponse, delay)
    return is_stored


@pytest.mark.parametrize(("final", "in_flight"), [(4, 2), (2, 4)])
@simulated(1)
async def test_a_commit_in_flight_does_not_outlast_a_seek(world, monkeypatch, final, in_flight):
    await write(world, b"0", b"1", b"2", b"3", b"4")
    async with member(world, auto_commit_ms=100) as consumer:
        await consumer.poll(max_records=final, fill=True)
        await consumer.commit()
        consumer.seek(INPUT, in_flight)
        await delay_next_commit(monkeypatch).wait()
        consumer.seek(INPUT, final)
    async with member(world, []) as other:
        assert await other.committed([INPUT]) == {INPUT: final}


@simulated(1)
async def test_a_commit_in_flight_does_not_cover_records_that_are_given_back(world, monkeypatch):
    await write(world, b"0", b"1", b"2", b"3", b"4")
    async with member(world, auto_commit_ms=100) as consumer:
        await consumer.poll(max_records=2, fill=True)
        await consumer.poll(max_records=3, fill=True)
        await delay_next_commit(monkeypatch).wait()
        consumer.give_back()
    async with member(world, []) as other:
        assert await other.committed([INPUT]) == {INPUT: 2}


@simulated(1)
async def test_giving_back_undoes_a_commit_whose_outcome_is_unknown(world, monkeypatch):
    await write(world, b"0", b"1", b"2", b"3", b"4")
    async with member(world, auto_commit_ms=60_000) as consumer:
        await consumer.poll(max_records=2, fill=True)
        await consumer.commit()
        await consumer.poll(max_records=3, fill=True)
        committing = asyncio.ensure_future(consumer.commit())
        await delay_next_commit(monkeypatch).wait()
        committing.cancel()
        consumer.give_back()
    async with member(world, []) as other:
        assert await other.committed([INPUT]) == {INPUT: 2}
