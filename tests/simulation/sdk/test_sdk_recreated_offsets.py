"""A recreated topic gets no offset of its predecessor, and no commit of a former owner."""

import asyncio

import pytest
from harness.promises import shows
from simulation.sdk.test_sdk_commit_races import INPUT, member
from simulation.sdk.test_sdk_transaction_owners import producing
from simulation.sdk_world import simulated

from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatResponse
from minikafka.protocol.messages.offset_commit import OffsetCommitResponse
from minikafka_client import (
    Admin,
    BrokerError,
    NewTopic,
    Producer,
    TopicPartition,
    TransactionAborted,
)
from minikafka_client.cluster import Cluster

pytestmark = pytest.mark.usefixtures("quiet")

PROTOCOLS = ["classic", "consumer"]
NOTICED_S = 12
"""The time in which a member notices a change of its topic, and its group has rebalanced."""


async def create(world, value, count, partitions=1):
    """Replace the topic `in` by one that has `count` records in each partition."""
    async with Admin(world.bootstrap) as admin, Producer(world.bootstrap) as producer:
        await admin.delete_topic("in", if_exists=True)
        await admin.create_topic(NewTopic("in", partitions))
        for partition in range(partitions):
            await producer.send_many("in", [value] * count, partition=partition)


async def committed(world):
    async with Admin(world.bootstrap) as admin:
        return await admin.list_group_offsets("g")


async def read(consumer, count):
    records = await consumer.poll(max_records=count, fill=True, timeout_ms=30_000)
    return [each.value for each in records]


async def assert_refused(consumer, offsets):
    with pytest.raises(BrokerError, match="was deleted after the consumer had read") as raised:
        await consumer.commit(offsets)
    assert (raised.value.code, raised.value.retriable) == (ErrorCode.UNKNOWN_TOPIC_ID, False)


@pytest.mark.parametrize("history", ["recreated", "twice", "revoked", "rewound"])
@pytest.mark.parametrize("protocol", PROTOCOLS)
@simulated(1)
async def test_an_old_records_offset_is_refused(world, protocol, history):
    await create(world, b"old", 5)
    options = {"group_protocol": protocol, "drain_timeout_ms": 0}
    async with member(world, **options) as consumer, Admin(world.bootstrap) as admin:
        assert await read(consumer, 5) == [b"old"] * 5
        if history == "twice":
            await create(world, b"unread", 1)
            await asyncio.sleep(NOTICED_S)
        elif history != "recreated":
            await admin.delete_topic("in")
            if history == "rewound":
                await consumer._open.cluster.refresh(["in"], 5, create=False)
                consumer.seek_to_committed()
            await asyncio.sleep(NOTICED_S)
            assert not consumer.assignment
        await create(world, b"new", 10)
        await asyncio.sleep(NOTICED_S)
        await consumer.commit({INPUT: 0})  # This says nothing about the records in progress.
        for _ in range(2):
            await assert_refused(consumer, {INPUT: 5})
    async with member(world, group_protocol=protocol) as successor:
        assert await read(successor, 10) == [b"new"] * 10


@simulated(1)
async def test_an_old_offset_of_an_unassigned_partition_is_refused(world):
    other = TopicPartition("in", 1)
    await create(world, b"old", 5, partitions=2)
    async with member(world, []) as consumer:
        consumer.assign([INPUT])
        await read(consumer, 5)
        consumer.assign([other])
        await create(world, b"new", 10, partitions=2)
        await asyncio.sleep(NOTICED_S)
        assert await read(consumer, 2) == [b"new"] * 2
        await assert_refused(consumer, {INPUT: 5, other: 2})
    assert await committed(world) == {other: 2}


@pytest.mark.parametrize("protocol", PROTOCOLS)
@simulated(1)
async def test_new_records_are_committed_even_after_a_later_seek(world, protocol):
    await create(world, b"old", 20)
    async with member(world, group_protocol=protocol) as consumer:
        await read(consumer, 20)
        await create(world, b"new", 10)
        assert await read(consumer, 3) == [b"new"] * 3
        await consumer.commit({INPUT: 3})
        assert await read(consumer, 7) == [b"new"] * 7
        consumer.seek_to_committed()  # A later record has failed, but a worker finishes these.
        await consumer.commit({INPUT: 10})
    assert await committed(world) == {INPUT: 10}


@simulated(1)
async def test_a_commit_ahead_needs_a_seek_only_after_a_recreation(world):
    await create(world, b"old", 5)
    async with member(world) as consumer:
        await read(consumer, 2)
        await consumer.unsubscribe()
        await consumer.subscribe("in")
        await asyncio.sleep(NOTICED_S)
        await consumer.commit({INPUT: 4})
        await create(world, b"new", 10)
        await asyncio.sleep(NOTICED_S)
        await assert_refused(consumer, {INPUT: 8})
        consumer.seek(INPUT, 8)
        await consumer.commit({INPUT: 8})
    assert await committed(world) == {INPUT: 8}


async def send_offsets(producer, consumer, offset):
    async with producer.transaction() as transaction:
        await transaction.send_offsets(consumer, {INPUT: offset})


@pytest.mark.parametrize("is_recreated", [False, True])
@pytest.mark.parametrize("protocol", PROTOCOLS)
@simulated(1)
async def test_a_transaction_refuses_an_old_records_offset(world, protocol, is_recreated):
    await create(world, b"old", 5)
    options = {"group_protocol": protocol, "drain_timeout_ms": 0}
    async with member(world, **options) as consumer, producing(world) as producer:
        await read(consumer, 5)
        await send_offsets(producer, consumer, 2)
        async with Admin(world.bootstrap) as admin:
            await admin.delete_topic("in")
        if is_recreated:
            await create(world, b"new", 10)
        await asyncio.sleep(NOTICED_S)
        assert bool(consumer.assignment) == is_recreated
        with pytest.raises(TransactionAborted, match="was deleted") as raised:
            await send_offsets(producer, consumer, 5)
        assert (raised.value.retriable, await committed(world)) == (True, {})
        consumer.seek_to_committed()
        if is_recreated:
            assert await read(consumer, 5) == [b"new"] * 5
            await send_offsets(producer, consumer, 5)
            assert await committed(world) == {INPUT: 5}


@shows(
    "The SDK does not recognize an explicit offset",
    "Commit without explicit offsets, or stop the consumers before you recreate a topic.",
)
@pytest.mark.parametrize("way", ["explicit", "later", "implicit", "stopped"])
@simulated(1)
async def test_an_old_offset_can_pass_for_a_new_one(world, way):
    await create(world, b"old", 5)
    async with member(world) as consumer:
        await read(consumer, 5)
        if way == "stopped":
            await consumer.commit({INPUT: 5})
            await consumer.close()
        await create(world, b"new", 10)
        await asyncio.sleep(NOTICED_S)
        if way == "explicit":
            await read(consumer, 10)  # These are passed to a worker, which never finishes them.
            await consumer.commit({INPUT: 5})
        elif way == "later":
            await read(consumer, 1)
            await consumer.commit({INPUT: 1})
            await consumer.commit({INPUT: 5})
        elif way == "implicit":
            await consumer.commit()
    async with member(world) as successor:
        assert len(await read(successor, 10)) == (10 if way in ("implicit", "stopped") else 5)


@pytest.mark.parametrize("action", ["read", "commit", "explicit", "send_offsets", "renew"])
@simulated(1)
async def test_a_former_owner_leaves_the_new_topic_alone(world, monkeypatch, action):
    """The coordinator assigns the new topic while a member still owns the old one's partitions."""

    async def watched(cluster, *args, **options):
        response = await ask(cluster, *args, **options)
        if cluster is old._open.cluster:
            if isinstance(response, OffsetCommitResponse):
                commits.append(response)
            elif isinstance(response, ConsumerGroupHeartbeatResponse):
                await may_notice.wait()
        return response

    ask, may_notice, commits = Cluster.ask, asyncio.Event(), []
    await create(world, b"old", 1, partitions=2)
    async with member(world, group_protocol="consumer") as old, producing(world) as producer:
        await read(old, 2)
        monkeypatch.setattr(Cluster, "ask", watched)
        await create(world, b"new", 10, partitions=2)
        await asyncio.sleep(2)
        async with member(world, group_protocol="consumer") as new:
            assert await read(new, 10) == [b"new"] * 10
            await new.commit()
            (taken,) = new.assignment
            assert taken in old.assignment
            if action == "read":
                assert not await old.poll(timeout_ms=2000)
            elif action == "commit":
                await old.commit()
            elif action == "explicit":
                await assert_refused(old, {taken: 0})
            elif action == "renew":
                await old._open.committer.renew(old._deadline(None))
            else:
                old.seek_to_committed()
                with pytest.raises(TransactionAborted, match="was deleted"):
                    async with producer.transaction():
                        await producer.send_offsets(old, {tuple(taken): 0})
            assert (commits, await committed(world)) == ([], {taken: 10})
            may_notice.set()
            assert await read(old, 10) == [b"new"] * 10
            assert (taken in old.assignment, new.assignment) == (False, [taken])
