"""Scenarios for ISR maintenance: lag, joining, leaving, and the controller's decisions."""

import asyncio

from harness.brokers.replicated import TOPIC, World
from scenarios.replication.replication_scenarios import (
    NONE,
    fetch,
    isr,
    start_cluster,
    wait_until_caught_up,
)

from minikafka.protocol.errors import ErrorCode, KafkaError


async def lagging_follower_leaves_and_rejoins_the_isr(world: World) -> None:
    """`replica.lag.time.max.ms` is 3000 here, as in the trace recorded from Kafka."""
    await start_cluster(world)
    await world.produce(1, b"a")
    await asyncio.sleep(2)
    world.nodes[3].machine.pause()
    stopped = world.loop.now
    assert await world.produce(1, b"b") == (NONE, 1)
    # The follower's fetch was waiting when the record arrived, so it lags from that moment.
    assert 2.4 <= world.loop.now - stopped <= 4.6
    assert world.controller_log == ["orders-0: 1 proposes [1, 2]"]
    await world.until(lambda: isr(world) == [1, 2])
    assert await world.produce(1, b"c") == (NONE, 2)
    world.nodes[3].machine.resume()
    assert await world.until(lambda: isr(world) == [1, 2, 3]) < 1
    assert world.nodes[3].values() == [b"a", b"b", b"c"]
    assert world.controller_log == ["orders-0: 1 proposes [1, 2]", "orders-0: 1 proposes [1, 2, 3]"]


async def idle_follower_with_all_records_stays_in_the_isr(world: World) -> None:
    await start_cluster(world)
    await world.produce(1, b"a")
    await wait_until_caught_up(world)
    world.nodes[3].machine.pause()
    await asyncio.sleep(40)
    assert isr(world) == [1, 2, 3]
    assert world.controller_log == []


async def slightly_lagging_follower_stays_in_the_isr(world: World) -> None:
    # With the default flushing, acks=1 waits for the follower, which then never lags.
    await start_cluster(world, flush_messages="1000")
    world.loop.network.link("b3", "b1").latency_s = 0.2
    until = world.loop.now + 12
    while world.loop.now < until:
        assert (await world.produce(1, b"x", acks=1))[0] == NONE
        await asyncio.sleep(0.05)
    assert isr(world) == [1, 2, 3]
    assert world.controller_log == []


async def nothing_is_committed_below_min_isr(world: World) -> None:
    await start_cluster(world, min_insync_replicas="2")
    for node_id in (2, 3):
        world.nodes[node_id].crash()
        world.fence(node_id)
    world.change(isr=[1])
    await world.until(lambda: len(world.nodes[1].partition().isr) == 1)
    assert await world.produce(1, b"a") == (ErrorCode.NOT_ENOUGH_REPLICAS, -1)
    assert await world.produce(1, b"b", acks=1) == (NONE, 0)
    assert world.nodes[1].partition().high_watermark == 0
    await world.nodes[2].start()
    await world.until(lambda: len(world.nodes[1].partition().isr) == 2)
    assert await world.produce(1, b"c") == (NONE, 1)
    assert world.nodes[2].values() == [b"b", b"c"]


async def fenced_broker_does_not_join_the_isr(world: World) -> None:
    await start_cluster(world)
    world.nodes[3].crash()
    world.change(isr=[1, 2])
    await world.nodes[3].start(fenced=True)
    await wait_until_caught_up(world)
    await asyncio.sleep(5)
    assert isr(world) == [1, 2]
    assert world.controller_log == []
    world.fence(3, fenced=False)
    # The follower's fetches do not change, so only the metadata update can trigger the expansion.
    assert await world.until(lambda: isr(world) == [1, 2, 3]) < 0.2


async def isr_change_is_retried_until_it_is_decided(world: World) -> None:
    await start_cluster(world)
    world.nodes[3].crash()
    world.change(isr=[1, 2])
    world.refusals = [
        KafkaError(ErrorCode.NOT_CONTROLLER),
        KafkaError(ErrorCode.REQUEST_TIMED_OUT),
        ErrorCode.UNKNOWN_SERVER_ERROR,
    ]
    await world.nodes[3].start()
    await world.until(lambda: isr(world) == [1, 2, 3])
    assert [line.partition(": ")[2] for line in world.controller_log] == [
        str(KafkaError(ErrorCode.NOT_CONTROLLER)),
        str(KafkaError(ErrorCode.REQUEST_TIMED_OUT)),
        "1 proposes [1, 2, 3]: UNKNOWN_SERVER_ERROR",
        "1 proposes [1, 2, 3]",
    ]


async def follower_proposed_for_the_isr_holds_back_commits(world: World) -> None:
    """A follower that is joining the ISR may be elected before the leader learns that it joined."""
    await start_cluster(world)
    world.nodes[3].crash()
    world.change(isr=[1, 2])
    await world.produce(1, b"a")
    world.controller_delay_s = 2.0
    await world.nodes[3].start()
    leader = world.nodes[1].partition()
    await world.until(lambda: leader.pending_isr is not None)
    assert leader.maximal_isr == {1, 2, 3}
    world.loop.network.cut("b1", "b3")
    waiting = asyncio.ensure_future(world.produce(1, b"b"))
    await asyncio.sleep(1)
    assert not waiting.done()
    assert leader.high_watermark == 1
    world.loop.network.heal("b1", "b3")
    assert (await waiting)[0] == NONE


async def follower_proposed_for_removal_still_holds_back_commits(world: World) -> None:
    await start_cluster(world)
    world.controller_delay_s = 5.0
    world.nodes[3].machine.pause()
    waiting = asyncio.ensure_future(world.produce(1, b"a"))
    leader = world.nodes[1].partition()
    await world.until(lambda: leader.pending_isr == {1, 2})
    await world.produce(1, b"b", acks=1)
    await asyncio.sleep(3)
    assert not waiting.done()
    assert await waiting == (NONE, 0)
    assert isr(world) == [1, 2]


async def removed_replica_no_longer_holds_back_commits(world: World) -> None:
    await start_cluster(world)
    world.nodes[3].machine.pause()
    waiting = asyncio.ensure_future(world.produce(1, b"a"))
    await asyncio.sleep(0.1)
    world.change(replicas=[1, 2], isr=[1, 2])
    began = world.loop.now
    assert await waiting == (NONE, 0)
    assert world.loop.now - began < 0.1
    world.nodes[3].machine.resume()
    await asyncio.sleep(1)
    assert world.nodes[3].replicas.log_manager.directory_of(TOPIC, 0) is None
    # A removed replica can no longer fetch as a follower.
    answer = await fetch(world, 1, 0, replica={"replica_id": 3, "replica_epoch": -1})
    assert answer.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


async def a_reassigned_replica_catches_up_and_leads(world: World) -> None:
    await start_cluster(world, 1, 2)
    for number in range(5):
        await world.produce(1, b"v%d" % number)
    world.change(replicas=[3, 2, 1], adding_replicas=[3], removing_replicas=[1])
    await world.until(lambda: isr(world) == [1, 2, 3])
    world.change(replicas=[3, 2], isr=[2, 3], leader=3, adding_replicas=[], removing_replicas=[])
    await world.until(lambda: world.nodes[3].partition().is_leader)
    assert await world.produce(3, b"v5") == (NONE, 5)
    assert world.nodes[2].values() == world.nodes[3].values() == [b"v%d" % n for n in range(6)]
    assert world.nodes[1].replicas.log_manager.directory_of(TOPIC, 0) is None


async def fetch_with_stale_broker_epoch_is_rejected(world: World) -> None:
    await start_cluster(world)
    await world.produce(1, b"a")
    old = world.nodes[3].broker_epoch
    world.nodes[3].crash()
    world.register(world.nodes[3])
    await asyncio.sleep(0.1)
    zombie = {"replica_id": 3, "replica_epoch": old}
    answer = await fetch(world, 1, 1, replica=zombie, current_leader_epoch=0)
    assert answer.error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER


async def fetch_that_precedes_the_topic_metadata_is_counted(world: World) -> None:
    """The leader learns about a topic while its followers' fetches for that topic are waiting."""
    await start_cluster(world)
    world.nodes[1].metadata_delay_s = 0.6
    topics = [f"late-{number}" for number in range(5)]
    for topic in topics:
        world.create(1, 2, 3, topic=topic)
        await asyncio.sleep(0.17)
    await asyncio.sleep(10)
    for topic in topics:
        followers = world.nodes[1].partition(topic=topic).followers.values()
        assert [follower.log_end_offset for follower in followers] == [0, 0]
    assert world.controller_log == []


SCENARIOS = [
    lagging_follower_leaves_and_rejoins_the_isr,
    idle_follower_with_all_records_stays_in_the_isr,
    slightly_lagging_follower_stays_in_the_isr,
    nothing_is_committed_below_min_isr,
    fenced_broker_does_not_join_the_isr,
    isr_change_is_retried_until_it_is_decided,
    follower_proposed_for_the_isr_holds_back_commits,
    follower_proposed_for_removal_still_holds_back_commits,
    removed_replica_no_longer_holds_back_commits,
    a_reassigned_replica_catches_up_and_leads,
    fetch_with_stale_broker_epoch_is_rejected,
    fetch_that_precedes_the_topic_metadata_is_counted,
]
