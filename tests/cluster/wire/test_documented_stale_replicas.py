"""Causes what guarantees.md says about aiokafka at an isolated node, and follows each remedy.

The SDK leaves such a node by itself, so it cannot show these rows in the simulation.
"""

import asyncio
from contextlib import AsyncExitStack
from functools import partial

import pytest
from aiokafka import TopicPartition
from aiokafka.errors import OffsetOutOfRangeError
from harness.promises import shows
from harness.third_party.aio_consumer import AioConsumer
from harness.waiting import TIMEOUT_S, eventually

from minikafka.testing import Cluster
from minikafka_client import Admin, Producer

FIRST = TopicPartition("t", 0)
SHORT_SESSION = {"broker.session.timeout.ms": 3000, "broker.heartbeat.interval.ms": 300}
LONG_SESSION = {"broker.session.timeout.ms": 600_000}


class Scene:
    """Three nodes, of which `old` leads a partition with the offsets 0 and 1."""

    def __init__(self, kafka, stack):
        self.kafka, self.faults, self._stack = kafka, kafka.aio.faults, stack
        self.old = kafka.leader("t")
        self.others = sorted({1, 2, 3} - {self.old})

    async def write(self, count):
        async with Producer(self.kafka.addresses[self.others[0]]) as producer:
            await producer.send_many("t", [b"value"] * count)

    async def consumer(self, **options):
        """Return a consumer that fetches nothing more until it has read or left offset 1."""
        consumer = AioConsumer(bootstrap_servers=self.kafka.bootstrap, **options)
        await self._stack.enter_async_context(consumer)
        consumer.assign([FIRST])
        consumer.seek(FIRST, 0)
        assert await next_offset(consumer) == 0
        return consumer

    async def isolate(self, is_early=True):
        """Cut the old leader off. It is replaced early, before it doubts itself, or in time."""
        await self.faults.cut(self.old, peers=self.others)
        if is_early:
            async with Admin(self.kafka.addresses[self.others[0]]) as admin:
                await admin.unregister_broker(self.old)
        for node in self.others:
            async with Admin(self.kafka.addresses[node]) as admin:
                await eventually(
                    partial(admin.describe_topic, "t"),
                    lambda topic: topic.partitions[0].leader in self.others,
                )


@pytest.fixture
async def scene(request):
    config = getattr(request, "param", LONG_SESSION)
    async with Cluster(3, config=config, topics=["t"]) as kafka, AsyncExitStack() as stack:
        if kafka.leader("t") == kafka.controller():  # The others must be able to act at once.
            await kafka.aio.faults.move_leader("t")
        scene = Scene(kafka, stack)
        await scene.write(2)
        yield scene


async def next_offset(consumer):
    async with asyncio.timeout(TIMEOUT_S):
        return (await consumer.getone()).offset


@shows(
    "A leader that is isolated or paused",
    "Use `auto.offset.reset=earliest`, which only repeats, or `none`.",
)
@pytest.mark.parametrize("vanishes", [False, pytest.param(True, marks=pytest.mark.slow)])
async def test_a_deposed_leader_resets_a_position_that_is_in_the_log(scene, vanishes):
    """The consumer skips if the old leader answers the fetch, and the new one the reset."""
    latest, earliest, none = consumers = [
        await scene.consumer(auto_offset_reset=each) for each in ("latest", "earliest", "none")
    ]
    await scene.isolate()
    await scene.write(8)
    held = await scene.faults.delay_response("ListOffsets", TIMEOUT_S, node=scene.old)
    for consumer in consumers:
        consumer.seek(FIRST, 5)
    with pytest.raises(OffsetOutOfRangeError):
        await next_offset(none)
    await asyncio.to_thread(held.wait, 2)
    if vanishes:
        await scene.faults.kill(scene.old)
    else:
        await asyncio.to_thread(held.end)
    async with asyncio.timeout(TIMEOUT_S):
        assert await latest.position(FIRST) == (10 if vanishes else 2)
    assert await next_offset(earliest) == 0


@pytest.mark.parametrize("scene", [SHORT_SESSION], indirect=True)
async def test_a_leader_whose_session_has_expired_resets_nothing(scene):
    consumer = await scene.consumer(auto_offset_reset="none")
    await scene.isolate(is_early=False)
    await scene.write(8)
    consumer.seek(FIRST, 5)
    assert await next_offset(consumer) == 5


@shows("A leader that is isolated or paused", "Stop an isolated node.")
@pytest.mark.slow
async def test_a_deposed_leader_that_is_stopped_resets_nothing(scene):
    consumer = await scene.consumer()
    await scene.isolate()
    await scene.write(8)
    await scene.faults.kill(scene.old)
    consumer.seek(FIRST, 5)
    assert await next_offset(consumer) == 5


@shows(
    "Consumers at an isolated follower",
    "Stop the isolated node.",
    "and so does aiokafka with a low `metadata_max_age_ms`.",
)
async def test_a_consumer_waits_at_an_isolated_follower(scene):
    """The consumers are there because it used to lead the partition."""
    waiting = await scene.consumer(client_id="waiting", fetch_max_wait_ms=100)
    refreshing = await scene.consumer(metadata_max_age_ms=1000)
    await scene.faults.move_leader("t")
    await scene.isolate()
    await scene.write(1)
    fetches = await scene.faults.observe("Fetch", client="waiting", node=scene.old)
    assert await next_offset(waiting) == 1
    receiving = asyncio.ensure_future(next_offset(waiting))
    await asyncio.to_thread(fetches.wait, 5)
    assert not receiving.done()
    assert [await next_offset(refreshing), await next_offset(refreshing)] == [1, 2]
    await scene.faults.kill(scene.old)
    assert await receiving == 2
