"""The consumer adapts when its topics are created, extended, deleted or truncated."""

import asyncio
import re
from typing import Any

import pytest
from harness.sdk.consumer_scenario import World, every_protocol, scenario, take
from harness.waiting import eventually
from simulation.sdk_world import intercept

from minikafka.protocol.messages.offset_fetch import OffsetFetchResponse
from minikafka_client import (
    BrokerError,
    Consumer,
    NoOffsetForPartition,
    OffsetOutOfRange,
    TopicPartition,
)

alone_and_in_groups = pytest.mark.parametrize("protocol", [None, "cooperative", "consumer"])


async def reader(world: World, protocol: str | None, **options: Any) -> Consumer:
    return await (world.member(protocol, **options) if protocol else world.consumer(**options))


@alone_and_in_groups
@scenario()
async def test_latest_reads_everything_written_after_start(
    world: World, protocol: str | None
) -> None:
    await world.create(records=3)
    consumer = await reader(world, protocol, start="latest")
    await world.write(3)
    assert await take(consumer, 1) == [3]
    await world.admin.create_partitions(world.name, 2)
    await world.write(4, partitions=[1])
    assert await take(consumer, 1) == [4]


@alone_and_in_groups
@scenario()
async def test_a_recreated_topic_is_read_from_its_start(world: World, protocol: str | None) -> None:
    await world.create(records=3)
    consumer = await reader(world, protocol)
    await take(consumer, 3)
    consumer.pause()
    await world.admin.delete_topic(world.name)
    await world.create()
    await world.write(*range(10, 15))
    if protocol:
        await consumer.commit()
        assert (await world.committed()).get(0, 0) == 0
    consumer.resume()
    assert await take(consumer, 5) == list(range(10, 15))


@scenario()
async def test_a_recreated_topic_that_is_assigned_again_needs_no_start(world: World) -> None:
    await world.create(records=1)
    await world.admin.alter_group_offsets(world.name, {world.first: 0})
    consumer = await world.member("consumer", start="none")
    await take(consumer, 1)
    await world.admin.delete_topic(world.name)
    await eventually(lambda: not consumer.assignment)
    await world.create(records=2)
    assert await take(consumer, 2) == [0, 1]


@every_protocol
@scenario(simulated="1")
async def test_lost_offsets_of_a_recreated_topic_raise(world: World, protocol: str) -> None:
    await world.create()
    await world.admin.alter_group_offsets(world.name, {world.first: 0})
    consumer = await world.member(protocol, start="none", auto_commit_ms=None)
    await eventually(lambda: consumer.assignment)
    await consumer.position(world.first)
    await world.admin.delete_topic(world.name)
    await world.create(records=1)
    await asyncio.sleep(6)
    assert await take(consumer, 1) == [0]
    await world.cut_off(10)  # The member joins again, and its group has no offset.
    with pytest.raises(NoOffsetForPartition):
        await take(consumer, 1)


@alone_and_in_groups
@scenario()
async def test_pattern_follows_created_and_deleted_topics(
    world: World, protocol: str | None
) -> None:
    pattern = re.compile(f"{world.name}-.|__.*")
    consumer = await reader(
        world, protocol, pattern=pattern, start="latest", metadata_max_age_ms=500
    )
    for suffix in ("a", "b", "other"):
        await world.create(records=1, topic=f"{world.name}-{suffix}")
    assert await take(consumer, 2) == [0, 0]
    await world.admin.delete_topic(f"{world.name}-a")
    await eventually(lambda: consumer.assignment == [(f"{world.name}-b", 0)])
    assert f"{world.name}-a" not in await world.admin.list_topics()


@every_protocol
@scenario()
async def test_subscribed_topic_is_created_and_deleted_later(world: World, protocol: str) -> None:
    late = f"{world.name}-late"
    await world.create()
    consumer = await world.member(
        protocol,
        topics=[world.name, late],
        allow_auto_create_topics=False,
        retry_backoff_ms=1000,
        auto_commit_ms=None,
    )
    await eventually(lambda: consumer.assignment)
    await world.create(records=2, topic=late)
    assert await take(consumer, 2) == [0, 1]
    await world.admin.delete_topic(late)
    # The commit is still retrying when the partition is revoked.
    await consumer.commit(timeout_ms=20_000)
    await eventually(lambda: consumer.assignment == [world.first])


@scenario()
async def test_lasting_error_is_raised_again_and_other_partitions_continue(world: World) -> None:
    await world.create(2, 1)
    consumer = await world.consumer(topics=[], on_out_of_range="error")
    consumer.assign({world.first: 50, TopicPartition(world.name, 1): 0})
    values, errors = [], []
    while len(errors) < 3:
        try:
            values += await take(consumer, 1)
        except OffsetOutOfRange as error:
            errors.append(error.where)
    assert (values, set(errors)) == ([0], {f"{world.name}-0 at 50"})
    member = await world.member(topics=["not a name"])
    for _ in range(2):
        with pytest.raises(BrokerError, match="INVALID_TOPIC"):
            await take(member, 1)


@scenario(simulated="1")
async def test_an_idle_partition_does_not_slow_a_busy_one(world: World) -> None:
    now = asyncio.get_running_loop().time
    await world.create(2)
    for value in range(10):
        await world.write(value)
    consumer = await world.consumer(partition_max_bytes=1)
    began = now()
    for _ in range(10):
        await take(consumer, 1)
        await asyncio.sleep(0.01)
    assert now() - began < 0.5


@scenario()
async def test_small_fetches_do_not_starve_a_partition(world: World) -> None:
    await world.create(2)
    for _ in range(5):
        await world.write(0)
    await world.write(1, partitions=[1])
    assert 1 in await take(await world.consumer(fetch_max_bytes=1), 3)


@scenario(
    simulated="1+3",
    settings={"default.replication.factor": "2", "unclean.leader.election.enable": "true"},
)
async def test_a_truncated_log_is_read_from_where_it_diverged(world: World) -> None:
    await world.create(records=2)
    (info,) = (await world.admin.describe_topic(world.name)).partitions.values()
    hosts = {node.node_id: node.host for node in (await world.admin.describe_cluster()).nodes}
    by_host = {node.machine.name: node for node in world.nodes}
    leader, follower = (by_host[hosts[node_id]] for node_id in info.replicas)
    follower.crash(power=False)
    await world.write(2, 3)
    consumer = await world.consumer()
    assert await take(consumer, 4) == [0, 1, 2, 3]
    consumer.pause()
    leader.crash(power=False)
    follower.start()
    await world.write(12, 13, 14)
    consumer.resume()
    assert await take(consumer, 3) == [12, 13, 14]


@scenario(simulated="1+3", settings={"default.replication.factor": "3"})
async def test_hanging_leader_is_replaced_before_the_request_timeout(world: World) -> None:
    await world.create(3, 1)
    consumer = await world.consumer(request_timeout_ms=100_000)
    await take(consumer, 3)
    world.nodes[-1].machine.pause()
    await asyncio.sleep(12)
    await world.write(1, partitions=range(3))
    assert await take(consumer, 3) == [1, 1, 1]


@scenario()
async def test_offset_lookup_does_not_wait_for_a_long_poll(world: World) -> None:
    await world.create(records=1)
    consumer = await world.consumer(fetch_max_wait_ms=60_000)
    await take(consumer, 1)
    assert await consumer.next_batch(100) is None
    assert await consumer.end_offsets([world.first], 10_000) == {world.first: 1}


@scenario(simulated="1")
async def test_a_topic_is_recreated_with_fewer_partitions_and_grows_again(world: World) -> None:
    await world.create(2, 1)
    consumer = await world.consumer(start="latest")
    await world.admin.delete_topic(world.name)
    await world.create(records=2)
    assert await take(consumer, 2) == [0, 1]
    assert consumer.assignment == [world.first]
    await world.admin.create_partitions(world.name, 2)
    await world.write(2, 3, partitions=[1])
    assert await take(consumer, 2) == [2, 3]


@pytest.mark.parametrize("offset", [2, 3])
@scenario(simulated="1")
async def test_a_committed_offset_is_valid_if_only_its_epoch_is_missing(world, monkeypatch, offset):
    async def use_an_epoch_without_records(response):
        response.groups[0].topics[0].partitions[0].committed_leader_epoch = 1

    await world.create(records=3)
    (node,) = world.nodes
    for _ in range(2):
        node.stop()
        await node.down.wait()
        node.start()
        await eventually(lambda: node.is_serving)
    await world.write(3)
    consumer = await world.consumer(topics=[], group=world.name, on_out_of_range="error")
    await consumer.commit({world.first: offset})
    intercept(monkeypatch, OffsetFetchResponse, use_an_epoch_without_records)
    consumer.assign([world.first])
    assert [each.offset async for each in consumer.records(500)] == list(range(offset, 4))
