"""Causes the losses of guarantees.md that need a late request, and follows each remedy.

The tests of late requests in a transaction are in `test_late_transaction_requests.py`.
"""

import asyncio

import pytest
from harness.promises import shows
from simulation.groups.test_documented_queue_losses import QUEUES, work
from simulation.sdk_world import simulated

from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC, SHARE_GROUP_STATE_TOPIC
from minikafka_client import Admin, Consumer, NewTopic, Producer, Timeout, TopicPartition

pytestmark = pytest.mark.usefixtures("quiet")

FIRST = TopicPartition("t", 0)


async def overtake(world, operation):
    """Run an operation, whose first request arrives only after the client has repeated it."""
    world.network.cut("app", "b1", both=False)
    running = asyncio.ensure_future(operation)
    await asyncio.sleep(0.1)
    for flow in world.network.link("app", "b1").flows:  # TCP's backoff outlasts the outage.
        flow.resumes_at = asyncio.get_running_loop().time() + 20
    world.network.heal("app", "b1", both=False)
    await running


@shows("A producer without idempotence", "Enable idempotence, except in kafkajs.")
@pytest.mark.parametrize("is_idempotent", [False, True])
@simulated(1)
async def test_a_late_batch_is_stored_again_without_idempotence(world, is_idempotent):
    await world.create([1])
    options = {"enable_idempotence": is_idempotent, "request_timeout_ms": 2000}
    async with Producer(world.bootstrap, **options) as producer:
        await producer.send("t", b"a")
        await overtake(world, producer.send("t", b"b"))
        await producer.send("t", b"c")
    await asyncio.sleep(20)
    assert await world.stored() == [b"a", b"b", b"c"] + [b"b"] * (not is_idempotent)


@shows("A late OffsetCommit")
@simulated(1)
async def test_a_late_commit_makes_the_next_member_repeat_a_record(world):
    await world.create([1])
    async with Producer(world.bootstrap) as producer:
        await producer.send_many("t", [b"a", b"b", b"c"])
    async with Consumer(world.bootstrap, "t", group="g", request_timeout_ms=2000) as consumer:
        assert len(await consumer.poll(timeout_ms=5000)) == 3
        await consumer.commit({FIRST: 1})
        await overtake(world, consumer.commit({FIRST: 2}))
        await consumer.commit({FIRST: 3})
        await asyncio.sleep(20)
    async with Consumer(world.bootstrap, "t", group="g") as consumer:
        assert [each.value async for each in consumer.records(5000)] == [b"c"]


@shows("A coordinator is cut off", "Start the workers a minute after such a command.")
@pytest.mark.parametrize("waits", [False, True])
@pytest.mark.parametrize("command", ["reset", "deletion"])
@simulated("1+3", QUEUES)
async def test_a_cut_off_coordinator_changes_the_state_of_a_running_queue(world, command, waits):
    """Broker 1 coordinates the group until broker 2 takes over, and broker 3 has its state."""
    await world.create([3])
    async with Admin(world.bootstrap) as admin, Producer(world.bootstrap) as producer:
        compacted = {"cleanup.policy": "compact"}
        await admin.create_topic(
            NewTopic(CONSUMER_OFFSETS_TOPIC, assignments={0: [1, 2]}, configs=compacted)
        )
        await admin.create_topic(NewTopic(SHARE_GROUP_STATE_TOPIC, assignments={0: [3]}))
        await producer.send("t", b"old")
        assert await work(world) == [b"old"]

        world.network.cut("b1", "b3", both=False)
        if command == "reset":
            change = admin.alter_share_group_offsets("g", {FIRST: 1}, timeout_ms=1000)
        else:
            change = admin.delete_share_group_offsets("g", ["t"], timeout_ms=1000)
        with pytest.raises(Timeout):
            await change
        await admin.alter_partition_reassignments({TopicPartition(CONSUMER_OFFSETS_TOPIC, 0): [2]})
        await asyncio.sleep(60 if waits else 2)
        await producer.send("t", b"new")
        assert await work(world) == [b"new"]

        world.network.heal("b1", "b3", both=False)
        await asyncio.sleep(1)
        await producer.send("t", b"newest")
        late = {"reset": [b"new", b"newest"], "deletion": []}[command]
        assert await work(world) == ([b"newest"] if waits else late)
        await admin.alter_share_group_offsets("g", {FIRST: 2})
        assert await work(world) == [b"newest"]
