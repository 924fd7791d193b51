"""An abort repeats no committed work although a replaced coordinator still answers its clients."""

import asyncio
from contextlib import asynccontextmanager, suppress
from uuid import UUID

import pytest
from simulation.sdk_world import SINGLE_COPY, intercept, simulated

from minikafka.protocol.messages.find_coordinator import FindCoordinatorResponse
from minikafka.protocol.topic_names import CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC
from minikafka.server.replication.leader.follower_fetches import FollowerFetches
from minikafka.sim.cluster import topologies
from minikafka_client import Admin, Consumer, NewTopic, Producer, TopicPartition, TransactionAborted
from minikafka_client.cluster import broker_check

pytestmark = pytest.mark.usefixtures("quiet")

INPUT = TopicPartition("in", 0)
SETTINGS = {"broker.session.timeout.ms": "3000", "metadata.max.idle.interval.ms": "0"}
PROTOCOLS = [{"group_protocol": "classic"}, {"group_protocol": "consumer"}]


@pytest.fixture(autouse=True)
def _late_broker_checks(monkeypatch):
    """Keep the periodic check from noticing the isolation first, as it does in some runs."""
    monkeypatch.setattr(broker_check, "_INTERVAL_S", 60)


@pytest.fixture(autouse=True)
def doubts(request, monkeypatch):
    """Unless a test sets this, the old coordinator answers, as in Kafka or in its first seconds."""
    if not (doubts := getattr(request, "param", False)):
        monkeypatch.setattr(FollowerFetches, "may_be_replaced", lambda *_: False)
    return doubts


def consumer_of(world, *topics, **options):
    options |= {"group": "g", "start": "earliest", "auto_commit_ms": None}
    return Consumer(world.bootstrap, *topics, **options)


@asynccontextmanager
async def failed_over(world, **options):
    """Yield a member and a producer after the member's coordinator b1 has been replaced by b2."""
    async with Admin(world.bootstrap) as admin:
        for topic in (CONSUMER_OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC, "in", "t"):
            replicas = [1, 2, 3] if topic == CONSUMER_OFFSETS_TOPIC else [3, 2, 1]
            await admin.create_topic(NewTopic(topic, assignments={0: replicas}))
    async with Producer(world.bootstrap) as source:
        await source.send_many("in", [b"0", b"1", b"2"])
    async with consumer_of(world, "in", **options) as consumer:
        while not consumer.assignment:  # noqa: ASYNC110  # The time is virtual.
            await asyncio.sleep(0.1)
        await consumer.position(INPUT)
        for peer in ("b2", "b3"):
            world.network.cut("b1", peer)
        await asyncio.sleep(12)
        async with Producer(world.nodes[2].address, transactional_id="x") as producer:
            yield consumer, producer


async def copy(consumer, producer):
    (record,) = await consumer.poll(max_records=1)
    async with producer.transaction(consumer) as transaction:
        transaction.post("t", record.value)


async def abort(consumer, producer):
    await consumer.poll(max_records=1)
    with suppress(ConnectionError):
        async with producer.transaction(consumer):
            raise ConnectionError("the database is busy")


async def output(world):
    for peer in ("b2", "b3"):
        world.network.heal("b1", peer)
    await asyncio.sleep(3)
    return await world.stored()


@pytest.mark.parametrize("protocol", PROTOCOLS)
@simulated(3, SETTINGS)
async def test_an_abort_rewinds_to_the_offsets_of_the_new_coordinator(world, protocol):
    async with failed_over(world, **protocol) as clients:
        for step in (copy, abort, copy):
            await step(*clients)
        assert await output(world) == [b"0", b"1"]


@pytest.mark.parametrize(("distant", "latency_s"), [(["b2"], 0.08), (["b2", "b3"], 0.3)])
@simulated(3, SETTINGS)
async def test_a_slow_connection_attempt_does_not_lead_back(world, distant, latency_s):
    async with failed_over(world) as clients:
        for node in distant:
            world.shape(node, latency_s=latency_s)
        for step in (copy, abort, copy):
            await step(*clients)
        for node in distant:
            world.shape(node, latency_s=0.001)
        assert await output(world) == [b"0", b"1"]


@simulated(3, SETTINGS)
async def test_a_request_that_fails_at_the_old_coordinator_does_not_lead_back(world, monkeypatch):
    monkeypatch.setattr(broker_check.BrokerCheck, "check_at", lambda *_: None)  # It may be slow.
    async with failed_over(world) as (consumer, producer):
        world.network.cut("app", "b1")
        await asyncio.sleep(4)  # A heartbeat is now in flight.
        await copy(consumer, producer)
        world.network.heal("app", "b1")
        await abort(consumer, producer)
        await copy(consumer, producer)
        assert await output(world) == [b"0", b"1"]


@simulated(3, SETTINGS)
async def test_an_earlier_lookup_does_not_lead_back(world, monkeypatch):
    async def hold(response):
        (found,) = response.coordinators
        found.node_id, found.host = 1, "b1"  # This is the answer that b1 gives.
        is_held.set()
        await has_committed.wait()

    monkeypatch.setattr(broker_check.BrokerCheck, "check_at", lambda *_: None)  # It may be slow.
    is_held, has_committed = asyncio.Event(), asyncio.Event()
    async with failed_over(world) as (consumer, producer):
        intercept(monkeypatch, FindCoordinatorResponse, hold)
        world.network.cut("app", "b1")
        await asyncio.sleep(4)  # A heartbeat is now in flight.
        world.network.reset("app", "b1")
        world.network.heal("app", "b1")
        await is_held.wait()
        await copy(consumer, producer)
        has_committed.set()
        await asyncio.sleep(0.01)
        await abort(consumer, producer)
        await copy(consumer, producer)
        assert await output(world) == [b"0", b"1"]


@simulated(3, SETTINGS)
async def test_a_lookup_after_a_lost_connection_avoids_the_old_coordinator(world):
    async with failed_over(world) as (consumer, producer):
        await copy(consumer, producer)
        await asyncio.sleep(4)  # A heartbeat opens the connection.
        world.network.cut("app", "b2")
        await abort(consumer, producer)
        await asyncio.sleep(0.1)  # The request for the offsets is now in flight.
        world.network.reset("app", "b2")
        world.network.heal("app", "b2")
        await copy(consumer, producer)
        assert await output(world) == [b"0", b"1"]


async def refused(step):
    with pytest.raises(TransactionAborted, match="before the committed offset") as raised:
        await step
    assert raised.value.retriable


@pytest.mark.parametrize("protocol", [None, *PROTOCOLS])
@simulated(3, SETTINGS)
async def test_a_restarted_consumer_repeats_nothing(world, protocol):
    async with failed_over(world) as (consumer, producer):
        await copy(consumer, producer)
        await consumer.close()
        async with consumer_of(world, *["in"] * bool(protocol), **protocol or {}) as restarted:
            if protocol is None:
                restarted.assign([INPUT])
                await refused(copy(restarted, producer))
            await copy(restarted, producer)
        assert await output(world) == [b"0", b"1"]


@simulated(3, SETTINGS)
async def test_losing_the_new_coordinator_repeats_nothing(world):
    async with failed_over(world) as (consumer, producer):
        await copy(consumer, producer)
        await asyncio.sleep(1)
        for node in ("b2", "b3"):
            world.network.cut("app", node, lose=True)
        await abort(consumer, producer)
        await asyncio.sleep(20)
        for node in ("b2", "b3"):
            world.network.heal("app", node)
        await refused(copy(consumer, producer))
        await copy(consumer, producer)
        assert await output(world) == [b"0", b"1"]


@pytest.mark.parametrize("doubts", [True], indirect=True)
@simulated(3, SETTINGS)
async def test_a_coordinator_in_doubt_misleads_no_consumer_with_assign(world):
    async with failed_over(world) as (consumer, producer):
        await copy(consumer, producer)
        await consumer.close()
        async with consumer_of(world) as restarted:
            restarted.assign([INPUT])
            copying = asyncio.ensure_future(copy(restarted, producer))
            await asyncio.sleep(8)
            for peer in ("b2", "b3"):
                world.network.heal("b1", peer)
            await copying
        assert await world.stored() == [b"0", b"1"]


@simulated(1)
async def test_the_consumer_ignores_the_coordinator_of_another_cluster(world, monkeypatch):
    loop, plan = asyncio.get_running_loop(), topologies.NodePlan(7, "b7", True, True)
    settings = SINGLE_COPY | {"offsets.topic.num.partitions": "1"}
    # The simulation would draw the same cluster id again.
    monkeypatch.setattr(topologies, "random_uuid", lambda _: UUID(int=1 << 100))
    (target,) = topologies.make_nodes(loop, (plan,), settings, dynamic_voters=False)
    target.start()
    await asyncio.sleep(3)
    for bootstrap in (world.bootstrap, target.address):
        async with Admin(bootstrap) as admin:
            await admin.create_topic(NewTopic("in", 1))
    async with (
        consumer_of(world) as consumer,
        Producer(target.address, transactional_id="x") as producer,
    ):
        await consumer.committed([INPUT])
        async with producer.transaction():
            await producer.send_offsets(consumer, {INPUT: 1})
        began_s = loop.time()
        await consumer.committed([INPUT])
        assert loop.time() - began_s < 0.05  # A retry would take longer, in virtual time.
