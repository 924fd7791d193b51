"""Tests that `consume` keeps unchanged offsets from expiring, without harming its read."""

import asyncio

import pytest
from simulation.sdk_world import intercept, simulated
from simulation.stopped_cluster import until
from simulation.tools.exports import (
    FIRST,
    REPEATED,
    consume,
    fill,
    on_one_broker,
    send,
    start_blocked,
    stop_after,
)

from minikafka.protocol.messages import offset_commit, offset_fetch
from minikafka_client import (
    Admin,
    Consumer,
)
from minikafka_client.group_coordinator import GroupCoordinator

pytestmark = pytest.mark.usefixtures("quiet")


@pytest.mark.parametrize("keeps_running", [False, True])
@simulated(1, {"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000"})
async def test_stored_offsets_of_a_quiet_topic_are_renewed(world, reader, keeps_running):
    await fill(world, numbers=[0])
    await consume(world, REPEATED[1])
    async with Admin(world.bootstrap) as admin:
        live = keeps_running and asyncio.ensure_future(consume(world, "-o stored -X group.id=g"))
        for _ in range(3):
            await asyncio.sleep(35)
            assert await admin.list_group_offsets("g") == {FIRST: 1}
            assert live or await consume(world, REPEATED[1]) == 0
        if live:
            await admin.alter_group_offsets("g", {FIRST: 0})
            await asyncio.sleep(30)
            live.cancel()
            await asyncio.wait([live])
            assert await admin.list_group_offsets("g") == {FIRST: 0}


@pytest.mark.parametrize("ending", ["end", "slow end", "time limit"])
@simulated(1, {"offsets.retention.minutes": "1", "offsets.retention.check.interval.ms": "1000"})
async def test_member_renews_offsets_that_would_expire_during_another_read(world, reader, ending):
    await fill(world, 2, [0])
    await consume(world, REPEATED[0])
    await asyncio.sleep(40)
    await send(world, [2])
    if ending == "time limit":
        await stop_after(world, "-g g", 8)
    else:
        task = await start_blocked(world, reader, REPEATED[0])
        await asyncio.sleep(50 if ending == "slow end" else 0)
        reader.is_paused = False
        await task
    async with Admin(world.bootstrap) as admin, Consumer(world.bootstrap, "other", group="g"):
        await asyncio.sleep(30)
        assert ("t", 1) in await admin.list_group_offsets("g")


@pytest.mark.parametrize("line", ["-g g", "-e -g g"])
@on_one_broker
async def test_slow_renewal_does_not_delay_the_read(world, reader, monkeypatch, line):
    async def wait_for_a_lost_replica(response):
        await asyncio.sleep(5)

    await fill(world, numbers=[0, 1])
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets("g", {FIRST: 1})
        intercept(monkeypatch, offset_commit.OffsetCommitResponse, *[wait_for_a_lost_replica] * 2)
        assert (await stop_after(world, line, 4), reader.numbers) == (None, [1])
        assert await admin.list_group_offsets("g") == {FIRST: 2}


@simulated(3)
async def test_stalled_renewal_does_not_prevent_the_last_commit(world, reader, monkeypatch):
    async def freeze_a_follower(response):
        follower.machine.pause()

    await fill(world, numbers=[0, 1])
    async with Admin(world.bootstrap) as admin:
        await admin.alter_group_offsets("g", {FIRST: 1})
        (offsets,) = (await admin.describe_topics(["__consumer_offsets"])).values()
        coordinator = offsets.partitions[0].leader
        follower = next(each for each in world.nodes[1:] if each.settings.node_id != coordinator)
        for node in world.nodes:
            world.shape(node.host, latency_s=0.05)
        intercept(monkeypatch, offset_fetch.OffsetFetchResponse, freeze_a_follower)
        task = asyncio.ensure_future(consume(world, "-g g"))
        await until(lambda: reader.numbers)
        task.cancel()
        await asyncio.wait([task])
        follower.machine.resume()
        await asyncio.sleep(5)
        assert await admin.list_group_offsets("g") == {FIRST: 2}


@pytest.mark.parametrize("line", REPEATED)
@on_one_broker
async def test_renewal_keeps_the_metadata_of_another_client(world, reader, line):
    await fill(world, numbers=[0])
    partition = offset_commit.OffsetCommitRequestPartition(
        committed_offset=1, committed_metadata="checkpoint"
    )
    topic = offset_commit.OffsetCommitRequestTopic(name="t", partitions=[partition])
    commit = offset_commit.OffsetCommitRequest(group_id="g", topics=[topic])
    fetch = offset_fetch.OffsetFetchRequest(group_id="g", topics=None)
    async with Consumer(world.bootstrap, group="g") as other:
        await other.committed([FIRST])  # This waits for the coordinator.
        ask = GroupCoordinator(cluster := other._open.cluster, "g").ask
        await ask(commit, offset_commit.OffsetCommitResponse, cluster.deadline(), 7)
        await consume(world, line)
        answer = await ask(fetch, offset_fetch.OffsetFetchResponse, cluster.deadline(), 7)
    assert answer.topics[0].partitions[0].metadata == "checkpoint"
