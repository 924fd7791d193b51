"""What acks=1 waits for, and what a change of leader can still cost it.

See docs/design/replication.md#acknowledging-acks1.
"""

import asyncio
from contextlib import closing

import pytest
from harness.promises import shows
from simulation.replication.test_documented_losses import (
    OLD,
    SAFE,
    WITH_AND_WITHOUT_FLUSHING,
    begin,
    cut_followers,
    restart_with,
    until_in_sync,
    write,
)
from simulation.replication.test_flushing import hang, now_s
from simulation.sdk_world import simulated
from simulation.stopped_cluster import until
from simulation.tools.test_moving_replicas import run
from simulation.tools.test_unclean_elections import kill, partition

from minikafka.channel.connector import open_channel
from minikafka.protocol.errors import ErrorCode
from minikafka.protocol.messages import produce
from minikafka.records.builder import build_batch
from minikafka.sim.node import PORT
from minikafka_client import Admin, TopicPartition

pytestmark = pytest.mark.usefixtures("quiet")

PATIENT = SAFE | {"replica.lag.time.max.ms": "30000", "broker.session.timeout.ms": "9000"}
OK, REFUSED = ErrorCode.NONE, ErrorCode.NOT_LEADER_OR_FOLLOWER


def first_broker(world):
    return next(node for node in world.nodes if node.host == "b1")


async def send(world, value=b"new", *, acks=1, timeout_ms=30_000):
    """Send a record once to broker 1, and return the error code and the seconds that it took."""
    batch = build_batch([(first_broker(world).machine.wall_ms(), None, value, ())])
    data = [produce.PartitionProduceData(index=0, records=batch)]
    topics = [produce.TopicProduceData(name="t", partition_data=data)]
    request = produce.ProduceRequest(acks=acks, timeout_ms=timeout_ms, topic_data=topics)
    with closing(await open_channel("b1", PORT, client_id="test", timeout_s=5)) as channel:
        began_s = now_s()
        response = await channel.call_version(request, produce.ProduceResponse, 9, 60)
    return response.responses[0].partition_responses[0].error_code, now_s() - began_s


def about(seconds):
    return pytest.approx(seconds, abs=0.05)


@WITH_AND_WITHOUT_FLUSHING
@pytest.mark.parametrize("change", ["restart", "reassignment", "election"])
@simulated("1+3", PATIENT)
async def test_a_planned_change_of_leader_loses_nothing_by_default(world, change, weakened):
    await restart_with(world, weakened)
    await begin(world)
    await reassign(world, [2, 1, 3])  # Broker 1 still leads, but is no longer preferred.
    cut_followers(world, lambda *ends: world.network.cut(*ends, lose=True))
    sending = asyncio.ensure_future(send(world))
    await asyncio.sleep(0.1)
    if change == "restart":
        first_broker(world).stop()
    elif change == "reassignment":
        await reassign(world, [2, 3])
    else:
        await run(world, "partitions elect t")
    assert (await sending)[0] == (OK if weakened else REFUSED)
    await until(lambda: partition(world).leader != 1)
    assert await world.stored() == OLD


async def reassign(world, replicas):
    async with Admin(world.bootstrap) as admin:
        await admin.alter_partition_reassignments({TopicPartition("t", 0): replicas})


@simulated("1+3", PATIENT | {"controlled.shutdown.enable": "false"})
async def test_a_shutdown_does_not_cut_the_wait_for_the_followers_short(world):
    await begin(world)
    cut_followers(world, world.network.cut)
    sending = asyncio.ensure_future(send(world))
    await asyncio.sleep(0.1)
    first_broker(world).stop()
    assert (await sending)[0] == REFUSED


@simulated("1+3", PATIENT)
async def test_a_slow_controlled_shutdown_does_not_give_up_on_the_followers(world):
    await begin(world)
    for peer in "c1", "b2", "b3":
        world.network.cut("b1", peer)
    sending = asyncio.ensure_future(send(world))
    await asyncio.sleep(0.1)
    first_broker(world).stop()
    assert await sending == (REFUSED, about(1))


@simulated("1+3", PATIENT)
async def test_a_shutdown_waits_again_for_followers_that_were_overdue(world):
    await begin(world)
    for peer in "c1", "b2", "b3":
        world.network.cut("b1", peer)
    assert await send(world) == (OK, about(1))
    first_broker(world).stop()
    await asyncio.sleep(0.1)
    assert await send(world) == (REFUSED, about(1))


@pytest.mark.parametrize(("timeout_ms", "wait_s"), [(30_000, 1), (500, 0.25), (0, 0)])
@simulated("1+3", PATIENT)
async def test_a_silent_follower_delays_one_request_until_it_has_caught_up(
    world, timeout_ms, wait_s
):
    await begin(world)
    for _ in range(2):
        assert await send(world) == (OK, about(0))
        world.network.cut("b1", "b2")
        assert await send(world, timeout_ms=timeout_ms) == (OK, about(wait_s))
        assert [await send(world) for _ in range(3)] == [(OK, about(0))] * 3
        world.network.heal("b1", "b2")
        await asyncio.sleep(3)


@simulated("1+3", PATIENT)
async def test_the_first_overdue_request_releases_the_later_ones(world):
    await begin(world)
    world.network.cut("b1", "b2")
    first = asyncio.ensure_future(send(world))
    await asyncio.sleep(0.7)
    assert await send(world) == (OK, about(0.3))
    assert await first == (OK, about(1))


@simulated("1+3", SAFE)
async def test_nothing_waits_for_followers_below_the_minimum_isr(world):
    await begin(world)
    await kill(world, 2, 3)
    await until(lambda: list(partition(world).isr) == [1])
    await asyncio.sleep(1)
    assert await send(world) == (OK, about(0))


@simulated("1+3", PATIENT)
async def test_a_lost_controller_alone_refuses_nothing(world):
    await begin(world)
    world.nodes[0].crash(power=False)
    await asyncio.sleep(20)
    assert await send(world) == (OK, about(0))


@shows("With `acks=0`, a failover", "Use `acks=all`")
@WITH_AND_WITHOUT_FLUSHING
@simulated("1+3", PATIENT)
async def test_an_isolated_leader_loses_only_the_first_half_session_by_default(world, weakened):
    await restart_with(world, weakened)
    await begin(world)
    for peer in "c1", "b2", "b3":
        world.network.cut("b1", peer)
    assert (await send(world))[0] == OK
    assert (await send(world, acks=-1, timeout_ms=100))[0] == ErrorCode.REQUEST_TIMED_OUT
    await asyncio.sleep(4)
    segments = list(first_broker(world).segments("t-0"))
    assert (await send(world))[0] == (OK if weakened else REFUSED)
    assert (list(first_broker(world).segments("t-0")) == segments) == (not weakened)
    await until(lambda: partition(world).leader != 1, 60)
    for peer in "c1", "b2", "b3":
        world.network.heal("b1", peer)
    await until_in_sync(world)
    assert await world.stored() == OLD


@simulated(3, PATIENT)
async def test_one_of_three_nodes_refuses_unless_the_topic_flushes_less_often(world):
    await begin(world)
    for config, code in ("flush.messages=1", REFUSED), ("flush.messages=2", OK):
        await run(world, f"configs alter topic t --set {config}")
        await asyncio.sleep(1)
        assert partition(world).leader == 1
        for node in world.nodes[1:]:
            node.crash(power=False)
        await asyncio.sleep(10)
        assert (await send(world))[0] == code
        for node in world.nodes[1:]:
            node.start()
        await asyncio.sleep(10)
        await until_in_sync(world)
        await run(world, "partitions elect t")


@pytest.mark.parametrize(
    ("replicas", "acks", "code", "wait_s"),
    [
        ([1], 1, OK, 4),
        ([1], -1, OK, 4),
        ([1, 2, 3], 1, OK, 4),
        ([1, 2, 3], -1, ErrorCode.REQUEST_TIMED_OUT, 0.5),
    ],
)
@simulated("1+3", PATIENT)
async def test_a_request_that_lacks_only_the_leaders_flush_does_not_time_out(
    world, replicas, acks, code, wait_s
):
    await begin(world, replicas)
    hang(first_broker(world), "", 4)  # This stalls every file of the log directory.
    assert await send(world, acks=acks, timeout_ms=500) == (code, about(wait_s))
    await write(world, [b"last"])
    assert await world.stored() == [*OLD, b"new", b"last"]
