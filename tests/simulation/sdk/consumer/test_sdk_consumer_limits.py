"""Consumers validate old offsets, and keep within their limits on time and memory."""

import asyncio
from contextlib import suppress
from itertools import pairwise

import pytest
from harness.sdk.consumer_scenario import World, scenario, take
from harness.waiting import eventually
from simulation.sdk.share_workers.scenario import QUEUE_SETTINGS

from minikafka.server.replication.fetch.reading import PartitionReader
from minikafka.server.settings.keys.replication import RACK_AWARE
from minikafka_client import Consumer, Producer, Service, ShareConsumer, ShareService, fetched
from minikafka_client.share import worker

on_one_node = scenario(simulated="1", settings=QUEUE_SETTINGS)
with_unclean_elections = scenario(
    simulated="1+3",
    settings={
        "default.replication.factor": "2",
        "offsets.topic.replication.factor": "3",
        "unclean.leader.election.enable": "true",
        "replica.selector.class": RACK_AWARE,
    },
)
both_consumers = pytest.mark.parametrize("kind", [Consumer, ShareConsumer])


def client(world, kind, *handler, **options):
    return kind(
        *handler, world.bootstrap, world.name, group=world.name, start="earliest", **options
    )


def now():
    return asyncio.get_running_loop().time()


def block(seconds):
    """Advance the client's clock as a blocking call would."""
    asyncio.get_running_loop().machines["client"].wall_offset_s += seconds


def shape_link(world, **properties):
    network, broker = world.nodes[0].loop.network, world.nodes[0].machine.name
    for name, value in properties.items():
        setattr(network.link(broker, "client"), name, value)


async def replicas(world):
    info = (await world.admin.describe_topic(world.name)).partitions[0]
    hosts = {node.node_id: node.host for node in (await world.admin.describe_cluster()).nodes}
    by_host = {node.machine.name: node for node in world.nodes}
    return [by_host[hosts[node_id]] for node_id in info.replicas]


async def fill(world, partitions, count, value, **options):
    await world.create(partitions)
    await write_to_each(world, partitions, count, value, **options)


async def write_to_each(world, partitions, count, value, **options):
    async with Producer(world.bootstrap, **options) as producer:
        for partition in range(partitions):
            await producer.send_many(world.name, [value] * count, partition=partition)


@pytest.mark.parametrize(("read_count", "rack"), [(4, None), (5, None), (4, "near")])
@with_unclean_elections
async def test_a_committed_offset_is_checked_for_truncation(
    world: World, read_count, rack, monkeypatch
):
    read = PartitionReader.read

    def redirect_before_validating(self, fetch, params, *args, **options):  # As Apache Kafka does.
        if params.rack:
            fetch.last_fetched_epoch = -1
        return read(self, fetch, params, *args, **options)

    monkeypatch.setattr(PartitionReader, "read", redirect_before_validating)
    await world.create(records=2)
    consumer = await world.member(auto_commit_ms=None)
    await take(consumer, 2)
    leader, follower = await replicas(world)
    follower.crash(power=False)
    await world.write(2, 3)
    await world.write(4)
    await take(consumer, read_count - 2)
    await consumer.commit({world.first: 4})
    await consumer.close()
    leader.crash(power=False)
    follower.start()
    await world.write(12, 13, 14)
    # The new leader must check the offset before it redirects the consumer to this replica.
    leader.configure({"broker.rack": "near"})
    leader.start()
    await asyncio.sleep(15)
    assert await take(await world.member(client_rack=rack), 3) == [12, 13, 14]


@pytest.mark.parametrize("early_count", [0, 4], ids=["replaced later", "replaced at once"])
@with_unclean_elections
async def test_a_service_does_not_commit_truncated_records(world: World, early_count) -> None:
    await world.create(records=2)
    leader, follower = await replicas(world)
    truncated, replacements = asyncio.Event(), [12, 13, 14, 15]

    async def handle(record):
        await (truncated.wait() if record.offset < 4 else asyncio.sleep(1000))

    async with client(world, Service, handle, order="partition", drain_timeout_ms=0) as service:
        await eventually(lambda: service.lag().get(world.first) == 2)
        follower.crash(power=False)
        await world.write(2, 3, 4)
        await eventually(lambda: service.lag()[world.first] == 5)
        leader.crash(power=False)
        follower.start()
        await world.write(*replacements[:early_count])
        await asyncio.sleep(20)
        truncated.set()
        await asyncio.sleep(2)
    await world.write(*replacements[early_count:])
    assert await take(await world.member(), 4) == replacements


@pytest.mark.parametrize("group", [None, "g"])
@scenario(
    simulated="1+3",
    settings={"offsets.topic.replication.factor": "2", "default.replication.factor": "1"},
)
async def test_latest_skips_nothing_in_a_partition_that_was_offline(world: World, group) -> None:
    await world.create(records=2)
    (leader,) = await replicas(world)
    leader.crash(power=False)
    await asyncio.sleep(2)
    consumer = await world.consumer(
        start="latest", group=group, retry_backoff_ms=8000, retry_backoff_max_ms=8000
    )
    leader.start()
    await world.write(7)
    assert await take(consumer, 1) == [7]


@scenario(simulated="1", settings={"group.initial.rebalance.delay.ms": "3000"})
async def test_joining_does_not_look_like_an_empty_topic(world: World, caplog) -> None:
    await world.create(records=2)
    async with client(world, Consumer) as consumer:
        assert await consumer.next_batch(500) is None
    assert "before the group had assigned partitions" in caplog.text
    async with client(world, Consumer) as consumer:
        assert [record.offset async for record in consumer.records(1000)] == [0, 1]


@pytest.mark.parametrize("method", [Consumer.records, Consumer.batches, ShareConsumer.records])
@on_one_node
async def test_an_iterator_survives_cancelled_reads_and_ends_when_idle(world: World, method):
    await world.create()
    async with client(
        world, ShareConsumer if method is ShareConsumer.records else Consumer
    ) as each:
        items = method(each, 5000)
        for value in range(2):
            for timeout_s in (0, 1):
                with pytest.raises(TimeoutError):
                    await asyncio.wait_for(anext(items), timeout_s)
            await world.write(value)
            assert await asyncio.wait_for(anext(items), 3)
        began, item = now(), True
        while item:
            with suppress(TimeoutError):
                item = await asyncio.wait_for(anext(items, None), 0.3)
        assert now() - began == pytest.approx(5, abs=0.1)


@both_consumers
@on_one_node
async def test_slow_records_after_fast_ones_yield_to_the_loop(world: World, kind) -> None:
    await world.create(records=1200)
    times = []
    async with client(world, kind) as consumer:
        async for record in consumer.records(2000):
            if record.offset >= 1100:
                block(0.05)
                times.append(now())
    assert len(set(times)) == 100


@pytest.mark.parametrize("kind", [Service, ShareService])
@on_one_node
async def test_blocking_async_handlers_leave_time_for_requests(world: World, kind) -> None:
    await world.create(records=64)
    times = []

    async def handle(_):
        block(0.1)
        times.append(now())

    async with client(world, kind, handle, dead_letter_topic=None):
        await eventually(lambda: len(times) == 64)
    assert min(later - earlier for earlier, later in pairwise(times)) > 0.002


@both_consumers
@on_one_node
async def test_a_large_batch_is_decoded_off_the_loop(world: World, kind, monkeypatch) -> None:
    monkeypatch.setattr(fetched, "_SMALL", fetched._SMALL._replace(bytes=1000))
    await fill(world, 2, 5, bytes(2000), compression="gzip")
    async with client(world, kind) as consumer:
        assert [record.value async for record in consumer.records(2000)] == [bytes(2000)] * 10


@scenario()
async def test_buffers_have_a_total_limit_and_paused_ones_stop_nobody(world: World) -> None:
    await fill(world, 30, 10, bytes(1000))
    consumer = await world.consumer(max_buffered_bytes=40_000)
    await asyncio.sleep(3)
    assert 0 < consumer.metrics()["fetch-buffer-bytes"] <= 40_000
    assert not consumer.stalls()
    seen = []
    async for record in consumer.records(2000):
        seen.append(record[1:3])
        consumer.pause(record[:2])
    assert len(seen) == 30
    assert sum(bool(each.records) for each in consumer._open.subscriptions.assigned.values()) <= 4
    consumer.resume()
    seen += [record[1:3] async for record in consumer.records(2000)]
    assert sorted(seen) == [(partition, offset) for partition in range(30) for offset in range(10)]


@on_one_node
async def test_a_service_limits_its_decompressed_records(world: World) -> None:
    await fill(world, 20, 30, bytes(10_000), compression="gzip")
    handled, held = [], []

    async def handle(record):
        states = service._feed.consumer._open.subscriptions.assigned.values()
        pending = sum(len(window.jobs) for window in service._feed.windows.values())
        held.append(pending + sum(len(state.records) for state in states))
        await asyncio.sleep(1000 if record.partition < 4 else 0.01)
        handled.append(record[1:3])

    options = {"max_buffered_bytes": 500_000, "order": "partition", "drain_timeout_ms": 0}
    async with client(world, Service, handle, **options) as service:
        await eventually(lambda: len(handled) == 16 * 30)
    assert len(set(handled)) == len(handled)
    assert max(held) <= 150


@on_one_node
async def test_a_share_consumer_limits_its_decompressed_records(world: World, monkeypatch) -> None:
    monkeypatch.setattr(worker, "MAX_BUFFERED_BYTES", 50_000)
    await world.create(10)
    async with client(world, ShareConsumer) as consumer:
        # A group's first fetch returns only the partitions whose state the broker has loaded.
        assert await consumer.next_batch(1000) == []
        await asyncio.sleep(1)
        await write_to_each(world, 10, 3, bytes(10_000), compression="gzip")
        first, second = [await consumer.next_batch() for _ in range(2)]
        assert (len(first), len(second), consumer.metrics()["records-held"]) == (6, 3, 30)
        assert not any(held.record.value for held in consumer._open.worker.holdings._waiting)
        for record in first + second:
            consumer.accept(record)
        records = first + second + [record async for record in consumer.records(2000)]
        await consumer.commit()
        assert consumer.metrics()["records-accepted-total"] == 30
        await world.write(1, partitions=range(10))
        assert len(await consumer.next_batch()) == 10
    assert len({record[:3] for record in records}) == len(records) == 30
    assert {(record.value, record.delivery_count) for record in records} == {(bytes(10_000), 1)}


@on_one_node
async def test_an_idle_partition_does_not_slow_a_service_down(world: World) -> None:
    await world.create(2)
    for _ in range(20):
        await world.write(*range(20))
    times = []

    async def handle(_):
        await asyncio.sleep(0.01)
        times.append(now())

    async with client(world, Service, handle, max_pending=10, partition_max_bytes=300):
        await eventually(lambda: len(times) == 400)
    assert times[-1] - times[0] < 1


@scenario(
    simulated="1",
    settings={"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000"},
)
async def test_the_offset_of_an_idle_assignment_does_not_expire(world: World) -> None:
    await world.create(records=2)
    consumer = await world.member(topics=[], fetch_max_wait_ms=5000)
    consumer.assign([world.first])
    assert len([record async for record in consumer.records(75_000)]) == 2
    assert await world.committed() == {0: 2}
    await world.admin.alter_group_offsets(world.name, {world.first: 1})
    await asyncio.sleep(25)
    assert await world.committed() == {0: 1}


@on_one_node
async def test_a_backlog_flows_steadily_over_a_slow_link(world: World) -> None:
    await fill(world, 15, 100, bytes(10_000))
    shape_link(world, bandwidth=160_000)
    lost = []
    async with client(world, Consumer, on_lost=lost.extend) as consumer:
        assert len([record.offset async for record in consumer.records(15_000)]) == 1500
    assert not lost
    assert sum((await world.committed()).values()) == 1500


@on_one_node
async def test_latest_skips_nothing_after_a_slow_start(world: World) -> None:
    await world.create(records=2)
    async with Producer(world.bootstrap) as producer:
        await producer.send(world.name, b"2")
        shape_link(world, latency_s=2.2)
        consumer = await world.consumer(group=world.name, start="latest")
        shape_link(world, latency_s=0.001)
        await producer.send(world.name, b"7", timestamp_ms=1)
    assert await take(consumer, 1) == [7]


@on_one_node
async def test_a_service_with_many_partitions_does_not_fetch_records_repeatedly(world: World):
    await fill(world, 100, 30, bytes(1000))
    options = {"max_pending": 4, "max_buffered_bytes": 64 * 30_000}
    async with client(world, Service, lambda _: asyncio.sleep(0.01), **options) as service:
        await eventually(lambda: service.metrics()["records-handled-total"] == 3000)
    assert service.metrics()["records-consumed-total"] == 3000
