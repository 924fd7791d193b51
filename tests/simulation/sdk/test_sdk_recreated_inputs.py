"""Transactions copy each record once although their input topic is deleted or recreated."""

import asyncio

import pytest
from harness.promises import shows
from simulation.sdk.test_sdk_commit_races import INPUT, before_first, copy_all, member, write
from simulation.sdk.test_sdk_transaction_owners import producing
from simulation.sdk_world import simulated

from minikafka.protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatResponse
from minikafka.protocol.messages.txn_offset_commit import TxnOffsetCommitResponse
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC
from minikafka_client import Admin, NewTopic, Producer, TransactionAborted
from minikafka_client.cluster import Cluster
from minikafka_client.consumer.topics import TopicTracker

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize(
    ("noticed", "version"), [("before", 1), ("during", 1), ("during", 2), ("after", 2)]
)
@simulated(1)
async def test_recreating_the_input_aborts_the_transaction(world, monkeypatch, noticed, version):
    async def recreate():
        await admin.delete_topic("in")
        await write(world, b"new 1", b"new 2")
        await asyncio.sleep(7)

    await write(world, b"old")
    async with Admin(world.bootstrap) as admin:
        await admin.update_features({"transaction.version": version}, downgrade=True)
        async with producing(world) as producer, member(world, []) as consumer:
            consumer.assign([INPUT])
            batch = await consumer.next_batch()
            if noticed == "after":
                monkeypatch.setattr(TopicTracker, "update", lambda _: None)
            if noticed == "before":
                await recreate()
            else:
                before_first(monkeypatch, TxnOffsetCommitResponse, recreate)
            with pytest.raises(TransactionAborted, match="was deleted") as raised:
                async with producer.transaction(consumer):
                    await producer.send_many("t", batch.values())
            assert raised.value.retriable
            monkeypatch.undo()
            consumer._open.subscriber.update()
            await copy_all(consumer, producer)
    assert await world.stored() == [b"new 1", b"new 2"]


@simulated(1)
async def test_a_recreated_input_is_copied_once_when_it_changes_owners(world, monkeypatch):
    """The coordinator assigns the new topic while a member still owns the old one's partitions."""

    async def delayed(cluster, *args, **options):
        response = await ask(cluster, *args, **options)
        if isinstance(response, ConsumerGroupHeartbeatResponse) and cluster is old._open.cluster:
            await asyncio.sleep(12)
        return response

    async def write_both(value):
        async with Producer(world.bootstrap) as plain:
            for partition in range(2):
                await plain.send("in", value, partition=partition)

    async def copy(consumer, producer):
        async with producer.transaction(consumer):
            for record in await consumer.poll(timeout_ms=2000):
                producer.post("t", record.value)

    ask = Cluster.ask
    async with Admin(world.bootstrap) as admin, producing(world) as producer:
        await admin.create_topic(NewTopic("in", 2))
        await write_both(b"old")
        async with member(world, group_protocol="consumer") as old:
            await old.poll(max_records=2, fill=True)
            monkeypatch.setattr(Cluster, "ask", delayed)
            await admin.delete_topic("in")
            await admin.create_topic(NewTopic("in", 2))
            await asyncio.sleep(2)
            async with member(world, group_protocol="consumer") as new:
                await write_both(b"new")
                with pytest.raises(TransactionAborted, match="was deleted"):
                    await copy(old, producer)
                records = await new.poll()
                await copy(old, producer)
                assert await admin.list_group_offsets("g") == {}
                monkeypatch.undo()
                async with producer.transaction(new):
                    await producer.send_many("t", [each.value for each in records])
                await asyncio.sleep(30)
                await copy(old, producer)
    assert await world.stored() == [b"new", b"new"]


@pytest.mark.parametrize("has_transacted", [False, True])
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@simulated(1)
async def test_an_idle_member_copies_a_recreated_input_once(world, protocol, has_transacted):
    async def copy_next():
        batch = await consumer.next_batch(11_000)
        async with producer.transaction(consumer):
            await producer.send_many("t", batch.values())

    async with Admin(world.bootstrap) as admin, producing(world) as producer:
        await admin.create_topic(NewTopic("in", 1))
        async with member(world, group_protocol=protocol) as consumer:
            if has_transacted:
                await write(world, b"old")
                await copy_next()
            await asyncio.sleep(2)
            await admin.delete_topic("in")
            await write(world, b"new")
            await copy_next()
            assert await consumer.next_batch(20_000) is None
    assert await world.stored() == [b"old"] * has_transacted + [b"new"]


@simulated(1)
async def test_deleting_one_input_aborts_one_transaction(world):
    await write(world, b"kept")
    async with Producer(world.bootstrap) as plain:
        await plain.send("doomed", b"deleted")
    async with producing(world) as producer, member(world, []) as consumer:
        consumer.assign([INPUT, ("doomed", 0)])
        records = await consumer.poll(max_records=2, fill=True)
        async with Admin(world.bootstrap) as admin:
            await admin.delete_topic("doomed")
        async with asyncio.timeout(20):
            with pytest.raises(TransactionAborted, match=r"doomed.*was deleted"):
                async with producer.transaction(consumer):
                    await producer.send_many("t", [each.value for each in records])
            await copy_all(consumer, producer)
    assert await world.stored() == [b"kept"]


@shows(
    "A topic is recreated while a node is isolated",
    "Recreate a topic only while no node is isolated.",
)
@pytest.mark.parametrize(
    ("is_isolated", "version", "copies"), [(True, 1, 2), (False, 1, 1), (True, 2, 1)]
)
@simulated(3)
async def test_an_isolated_node_repeats_only_without_topic_ids(world, is_isolated, version, copies):
    *peers, third = (node.machine.name for node in world.nodes)
    connected = ",".join(node.address for node in world.nodes[:2])
    compact = {"cleanup.policy": "compact"}

    async def create(topic, configs=None):
        await admin.create_topic(NewTopic(topic, assignments={0: [1, 2]}, configs=configs or {}))

    async def copy():
        async with Producer(connected, transactional_id="x") as producer, member(world) as consumer:
            while True:
                await copy_all(consumer, producer)

    async with Admin(connected) as admin, asyncio.TaskGroup() as tasks:
        await admin.update_features({"transaction.version": version}, downgrade=True)
        await create(CONSUMER_OFFSETS_TOPIC, compact)
        await create(TRANSACTION_STATE_TOPIC, compact)
        await create("in")
        await create("t")
        copier = tasks.create_task(copy())
        await asyncio.sleep(8)
        for peer in peers if is_isolated else ():
            world.network.cut(third, peer)
        await admin.delete_topic("in")
        await create("in")
        async with Producer(connected) as plain:
            await plain.send("in", b"new")
        await asyncio.sleep(2)
        for peer in peers:  # The consumer must ask the third node.
            world.network.cut("app", peer)
            world.network.reset("app", peer)
        await asyncio.sleep(3)
        for peer in peers:
            world.network.heal("app", peer)
            world.network.heal(third, peer)
        await asyncio.sleep(30)
        copier.cancel()
    assert await world.stored() == [b"new"] * copies
